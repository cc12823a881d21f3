# What the scripts that measure share; to be sourced by one of them, in its own folder.
#
# BENCH_DATA_DIR   folder on the disk to measure (default: the system's folder for temporary files)
# BENCH_RESULTS    where results go (default: target/measurements)
# BENCH_NAME       the name of the result (default: the date and the measurement)
# BENCH_ONEFOLD    the product's program, if it is not to be built here
# BENCH_EXTRA      further arguments for the one program that is named
# BENCH_BUSY       on a machine that is not idle: "mark" the result (default), or "refuse" to measure
# BENCH_ETCD_VERSION   the etcd to build from Go's module proxy (default: v3.7.5), "none" for the system's
root=$(cd ../.. && pwd)
results=${BENCH_RESULTS:-$root/target/measurements}
data=${BENCH_DATA_DIR:-${TMPDIR:-/tmp}}
extra=${BENCH_EXTRA:-}
cache=${XDG_CACHE_HOME:-$HOME/.cache}/onefold-bench
mkdir -p "$results"

# What a reader must know to compare: machine, kernel, versions, commit, load at the start.
header() {
  echo "program: $1"
  echo "date: $(date -u +%Y-%m-%dT%H:%MZ)"
  echo "commit: $(git -C "$root" rev-parse --short=12 HEAD)$(git -C "$root" diff --quiet HEAD -- cores storage net systems gateways recovery cluster testing crates bench ':!bench/results' ':!bench/*.md' || echo ' with changes')"
  [ -z "${BENCH_ONEFOLD:-}" ] || echo "measured: $("$BENCH_ONEFOLD" --version)"
  echo "kernel: $(uname -srm); cores: $(nproc); $(awk -F: '/model name/ {print $2; exit}' /proc/cpuinfo | xargs)"
  echo "memory: $(awk '/MemTotal/ {printf "%.0f GiB", $2 / 1048576}' /proc/meminfo); data on: $(stat -f -c %T "$data")"
  echo "rustc: $(rustc --version); release profile"
  echo "load average at the start: $(cut -d' ' -f1-3 /proc/loadavg)"
}

# Hundredths of a core that programs take now. The kernel's time is left out, since it may still be
# cleaning up after the last measurement.
busy_percent() {
  local before
  before=$(awk '/^cpu / {print $2 + $3}' /proc/stat)
  sleep 1
  echo $(($(awk '/^cpu / {print $2 + $3}' /proc/stat) - before))
}

# Says so if the machine is not idle in any of so many seconds. The report looks for this line.
busy_line() {
  local moment=$1 seconds=$2 percent
  while ((seconds-- > 0)); do
    percent=$(busy_percent)
    [ "$percent" -gt 10 ] || return 0
  done
  echo "NOT IDLE: other programs took $percent % of a core at the $moment"
}

# Whether the arguments for the program turn TLS off.
is_plain() { [[ " $extra " == *" --plain "* ]]; }

# Runs one program with its header into a file, and shows it. A run that fails replaces no earlier result.
record() {
  local name=$1
  shift
  local file busy
  if [ "${BENCH_BUSY:-mark}" = refuse ]; then
    busy=$(busy_line start 60)
    [ -z "$busy" ] || { echo "$busy; end them, or set BENCH_BUSY=mark" >&2; return 1; }
  else
    busy=$(busy_line start 2)
  fi
  file="$results/${BENCH_NAME:-$(date -u +%Y-%m-%d-%H%M)-$name}.txt"
  {
    header "$name"
    [ -z "$busy" ] || echo "$busy"
    [ -z "${note:-}" ] || echo "$note"
    printf 'command: %s\n\n' "$*"
    "$@" && busy_line end 2
  } |
    sed -u "s#$root/##g; s#$(target)#target#g; s#$cache/##g; /^command:/s# /[^ ]*/bin/# #g" | tee "$file.partial"
  mv "$file.partial" "$file"
  echo "kept in $file"
}

# All at once: the same features, so the same builds, whichever program is asked for.
build() { cargo build --release --quiet --workspace; }
target() { cargo metadata --format-version 1 --no-deps | grep -o '"target_directory":"[^"]*"' | cut -d'"' -f4; }

# The product's program, built unless one is named.
onefold_program() {
  if [ -z "${BENCH_ONEFOLD:-}" ]; then
    (cd "$root" && cargo build --release --quiet -p onefold-cli)
    BENCH_ONEFOLD=$(cd "$root" && target)/release/onefold
  fi
  echo "$BENCH_ONEFOLD"
}

# Installs a package of the system where that may be done without asking.
install_package() {
  if [ "$(id -u)" = 0 ] && command -v apt-get >/dev/null; then
    { apt-get update -qq && DEBIAN_FRONTEND=noninteractive apt-get install -y -qq "$1"; } >&2 || true
  fi
}

# etcd from the system's packages; nothing where there is none.
etcd_program() {
  command -v etcd >/dev/null || install_package etcd-server
  command -v etcd || true
}

# A program of a Go package at a version, built once into the cache; nothing where it cannot be. A module
# of its own is made around it, since `go install` refuses modules with replacements.
go_program() {
  local name=$1 package=$2 version=$3
  local program=$cache/$name-$version
  if [ "$version" != none ] && [ ! -x "$program" ]; then
    local module
    module=$(mktemp -d)
    (
      cd "$module" &&
        go mod init onefold/bench &&
        go get "$package@$version" &&
        mkdir -p "$cache" &&
        go build -trimpath -ldflags '-s -w' -o "$program" "$package"
    ) >&2 || echo "$name $version cannot be built; it is left out" >&2
    rm -r "$module"
  fi
  [ ! -x "$program" ] || echo "$program"
}

# A current etcd, or else the system's.
current_etcd() {
  local program
  program=$(go_program etcd go.etcd.io/etcd/server/v3 "${BENCH_ETCD_VERSION:-v3.7.5}")
  echo "${program:-$(etcd_program)}"
}

# SeaweedFS has no versions that Go knows, so this names a commit.
seaweedfs_program() {
  local version=${BENCH_SEAWEEDFS_VERSION:-v0.0.0-20261109003541-7506e5f91cd6}
  echo "${BENCH_SEAWEEDFS:-$(go_program seaweedfs github.com/seaweedfs/seaweedfs/weed "$version")}"
}
