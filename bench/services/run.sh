#!/usr/bin/env bash
# Measures what it costs that a service survives its machine: beside the same service without a backup, and
# beside Redis with a replica. Builds and installs what is needed, runs the named programs (all by default)
# one after the other, and keeps what they print in target/measurements/.
#
#   bench/services/run.sh [ledger|pinned|failover|python|transfer|log|idle|redis|all]...
#
# BENCH_BASE_PORT   the first of a thousand ports that nobody uses (default: 27000)
# BENCH_PYTHON      the Python example as a component, if it is not to be built here
# BENCH_FIRST       a command that runs the servers and the load, such as "nice -n -10"
#
# The other settings are those of bench/common/record.sh.
set -euo pipefail
cd "$(dirname "$0")"
. ../common/record.sh
base_port=${BENCH_BASE_PORT:-27000}
read -ra first <<<"${BENCH_FIRST:-}"

# The examples of services, compiled.
modules() {
  (
    cd "$root"
    rustup target add wasm32-unknown-unknown >/dev/null 2>&1 || true
    cargo build --release --quiet --target wasm32-unknown-unknown -p onefold-service --example bank --example redis
    echo "$(target)/wasm32-unknown-unknown/release/examples"
  )
}

# Runs one program under a name.
measure() {
  local name=$1
  shift
  record "services-$name" "${first[@]}" "$(target)/release/onefold-bench-services" "$@" \
    --onefold "$onefold" --data-dir "$data" --base-port "$base_port" $extra
}

programs=(ledger pinned failover python transfer log idle redis)
[ $# -gt 0 ] || set -- all
for name; do
  case " ${programs[*]} all " in
    *" $name "*) ;;
    *) echo "unknown: $name; one of ${programs[*]}, all" >&2; exit 2 ;;
  esac
done
command -v redis-server >/dev/null || install_package redis-server
build
onefold=$(onefold_program)
examples=${BENCH_MODULES:-$(modules)}
[ "$*" != all ] || set -- "${programs[@]}"
for name; do
  case $name in
    ledger) measure ledger ledger --module "$examples/bank.wasm" ;;
    pinned) measure pinned ledger --pin --clients 64 --only alone,pair --module "$examples/bank.wasm" ;;
    failover | log) measure "$name" "$name" --module "$examples/bank.wasm" ;;
    python)
      [ -n "${BENCH_PYTHON:-}" ] || bash "$root/examples/services/build.sh" python
      measure python failover --python-mib 256 --module "${BENCH_PYTHON:-$root/target/services/python.wasm}"
      ;;
    transfer | redis) measure "$name" "$name" --module "$examples/redis.wasm" ;;
    idle) measure idle idle --module "$root/crates/cli/tests/cluster/modules/counter.wat" ;;
  esac
done
