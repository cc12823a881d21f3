#!/usr/bin/env bash
# Measures files as section 6 of the GFS paper does: so many clients that read, write and append at once,
# and the time until a killed chunkserver's data has all its copies again. `small` does small operations
# beside MooseFS, in turns; that takes root, for it is mounted. Keeps what it prints in target/measurements/.
#
#   bench/files/run.sh [clients|recovery|small|all]...
#
# BENCH_CLIENTS   numbers of clients, separated by spaces (default: 1 2 4 8 16)
# BENCH_SECONDS   how long each measurement takes (default: 5)
# BENCH_ROUNDS    turns of `small` (default: 3)
# BENCH_GIB       data on the cluster whose node is killed (default: 2)
#
# The other settings are those of bench/common/record.sh.
set -euo pipefail
cd "$(dirname "$0")"
. ../common/record.sh

clients=${BENCH_CLIENTS:-1 2 4 8 16}
seconds=${BENCH_SECONDS:-5}
gib=${BENCH_GIB:-2}
base_port=${BENCH_BASE_PORT:-27000}

# Starts a cluster of so many nodes in a folder of its own, and stops it when the script ends.
cluster() {
  folder=$(mktemp -d "$data/onefold-bench.XXXXXX")
  "$onefold" dev --nodes "$1" --data-dir "$folder" --base-port "$base_port" >"$folder.log" 2>&1 &
  dev=$!
  trap 'kill $dev 2>/dev/null; wait $dev 2>/dev/null; rm -rf "$folder" "$folder.log"' EXIT
  until grep -qs Ctrl-C "$folder.log"; do
    kill -0 $dev || { cat "$folder.log" >&2; exit 1; }
    sleep 0.2
  done
  export ONEFOLD_ENDPOINT=127.0.0.1:$base_port,127.0.0.1:$((base_port + 10))
}

stop_cluster() {
  kill $dev; wait $dev || true
  rm -rf "$folder" "$folder.log"
  trap - EXIT
}

# Milliseconds of CPU time, user and system, that the nodes have used.
cpu_ms() {
  local pid sum=0 tick
  tick=$(getconf CLK_TCK)
  for pid in $(pgrep -P $dev); do
    sum=$((sum + $(awk '{print $14 + $15}' "/proc/$pid/stat")))
  done
  echo $((sum * 1000 / tick))
}

field() { grep -o "\"$1\": [0-9.]*" | head -1 | cut -d' ' -f2; }

# What the disk gives to one writer: large writes with one sync at the end, and small ones with a sync
# each.
limits() {
  local file=$data/onefold-bench-limit large small
  large=$(LC_ALL=C dd if=/dev/urandom of="$file" bs=4M count=128 conv=fdatasync 2>&1 | tail -1 | cut -d, -f3,4)
  small=$(LC_ALL=C dd if=/dev/zero of="$file" bs=4k count=500 oflag=dsync 2>&1 | tail -1 | cut -d, -f3)
  rm -f "$file"
  echo "limit: 512 MiB written and synced:$large; 500 writes of 4 KiB synced one by one:$small"
}

measure_clients() {
  local workload count before json rate bytes
  limits
  cluster 3
  printf '%-11s %8s %10s %10s %9s %9s %16s\n' what clients per_s MiB_per_s p50_ms p99_ms server_CPU
  for workload in write read append append-one create get; do
    for count in $clients; do
      before=$(cpu_ms)
      json=$("$onefold" --output json bench fs $workload --clients "$count" --seconds "$seconds")
      rate=$(field per_second <<<"$json")
      bytes=$(field bytes_per_second <<<"$json")
      # Large transfers cost by the byte, small operations by the call.
      awk -v what=$workload -v count="$count" -v rate="$rate" -v bytes="$bytes" \
        -v p50="$(field p50_ms <<<"$json")" -v p99="$(field p99_ms <<<"$json")" \
        -v cpu=$(($(cpu_ms) - before)) -v seconds="$seconds" 'BEGIN {
          if (what == "write" || what == "read")
            cost = sprintf("%.2f s/GiB", cpu / 1000 / (bytes * seconds / 2^30))
          else
            cost = sprintf("%.0f us each", cpu * 1000 / (rate * seconds))
          printf "%-11s %8d %10.0f %10.1f %9.2f %9.2f %16s\n", what, count, rate, bytes / 2^20, p50, p99, cost
        }'
    done
  done
  stop_cluster
}

measure_recovery() {
  local number began
  cluster 4
  "$onefold" fs mkdir /data
  for number in $(seq $((gib * 8))); do
    head -c 128M /dev/urandom | "$onefold" fs put - "/data/$number"
  done
  "$onefold" fs df
  "$onefold" dev node kill 4 --data-dir "$folder"
  began=$(date +%s%N)
  # It is taken for dead only after a while: until then nothing is short of copies.
  until [ "$("$onefold" --output json fs df | field chunks_under_replicated)" != 0 ]; do sleep 0.1; done
  echo "short of copies after $((($(date +%s%N) - began) / 1000000)) ms"
  until [ "$("$onefold" --output json fs df | field chunks_under_replicated)" = 0 ]; do sleep 0.1; done
  echo "$gib GiB have three copies again after $((($(date +%s%N) - began) / 1000000)) ms"
  "$onefold" fs df
  stop_cluster
}

# MooseFS with three copies, which syncs before it answers wherever it can: one master and three
# chunkservers, mounted at $moose/mount. Chunkservers do not talk to a master on a loopback address.
start_moosefs() {
  local package number address
  for package in moosefs-master moosefs-chunkserver moosefs-client; do
    dpkg -s "$package" >/dev/null 2>&1 || install_package "$package"
  done
  command -v mfsmaster mfschunkserver mfsmount >/dev/null && [ -e /dev/fuse ] || return 1
  address=$(hostname -I | cut -d' ' -f1)
  moose=$(mktemp -d "$data/moosefs-bench.XXXXXX")
  mkdir -p "$moose/master" "$moose/mount"
  cp /var/lib/mfs/metadata.mfs.empty "$moose/master/metadata.mfs" 2>/dev/null ||
    printf 'MFSM NEW' >"$moose/master/metadata.mfs"
  echo '* / rw,alldirs,maproot=0:0' >"$moose/exports"
  : >"$moose/topology"
  local common="WORKING_USER = root
WORKING_GROUP = root"
  cat >"$moose/master.cfg" <<END
$common
DATA_PATH = $moose/master
EXPORTS_FILENAME = $moose/exports
TOPOLOGY_FILENAME = $moose/topology
MATOML_LISTEN_PORT = $((base_port + 101))
MATOCS_LISTEN_PORT = $((base_port + 102))
MATOCL_LISTEN_PORT = $((base_port + 103))
CHANGELOG_SAVE_MODE = 2
END
  mfsmaster -c "$moose/master.cfg" start >/dev/null 2>&1
  for number in 1 2 3; do
    mkdir -p "$moose/server$number" "$moose/disk$number"
    echo "$moose/disk$number" >"$moose/disks$number"
    cat >"$moose/server$number.cfg" <<END
$common
DATA_PATH = $moose/server$number
HDD_CONF_FILENAME = $moose/disks$number
MASTER_HOST = $address
MASTER_PORT = $((base_port + 102))
CSSERV_LISTEN_PORT = $((base_port + 110 + number))
HDD_FSYNC_BEFORE_CLOSE = 1
HDD_LEAVE_SPACE_DEFAULT = 1GiB
END
    mfschunkserver -c "$moose/server$number.cfg" start >/dev/null 2>&1
  done
  sleep 5
  mfsmount "$moose/mount" -H "$address" -P $((base_port + 103)) >/dev/null 2>&1 &&
    mfssetgoal -r 3 "$moose/mount" >/dev/null
}

stop_moosefs() {
  [ -n "${moose:-}" ] || return 0
  umount "$moose/mount" 2>/dev/null || true
  for config in "$moose"/server?.cfg; do mfschunkserver -c "$config" stop >/dev/null 2>&1 || true; done
  mfsmaster -c "$moose/master.cfg" stop >/dev/null 2>&1 || true
  rm -rf "$moose"
}

# The median of the numbers on standard input, with their range.
median() { sort -n | awk '{ all[NR] = $1 } END { printf "%d (%d-%d)", all[int((NR + 1) / 2)], all[1], all[NR] }'; }

measure_small() {
  local workload count line name rates
  build
  limits
  # MooseFS has files' names on one disk when it answers, and one process that knows them: one node is
  # its equal there, three survive the loss of one. With leases leaders answer reads alone, too.
  local -A endpoints
  local systems=(three_nodes and_leases one_node)
  folders=() nodes=()
  for name in "${systems[@]}"; do
    export ONEFOLD_LEASE_READS=true
    count=3
    [ "$name" != three_nodes ] || ONEFOLD_LEASE_READS=false
    [ "$name" != one_node ] || count=1
    cluster $count
    endpoints[$name]=$ONEFOLD_ENDPOINT folders+=("$folder" "$folder.log") nodes+=("$dev")
    base_port=$((base_port + 50))
  done
  trap 'kill "${nodes[@]}" 2>/dev/null; wait; stop_moosefs; rm -rf "${folders[@]}"' EXIT
  start_moosefs || { echo "MooseFS cannot be had here; it is left out" >&2; moose=; }
  printf '%-8s %8s  %-22s %-22s %-22s %-22s\n' what clients "${systems[@]}" MooseFS
  for workload in create get stat mkdir rename; do
    for count in ${BENCH_CLIENTS:-1 16 64}; do
      rates=$(mktemp -d)
      for _ in $(seq "${BENCH_ROUNDS:-3}"); do
        for name in "${systems[@]}"; do
          ONEFOLD_ENDPOINT=${endpoints[$name]} "$onefold" --output json bench fs $workload \
            --clients "$count" --seconds "$seconds" | field per_second >>"$rates/$name"
        done
        [ -n "$moose" ] || continue
        mkdir "$moose/mount/turn"
        "$(target)/release/onefold-bench-files" $workload --folder "$moose/mount/turn" \
          --clients "$count" --seconds "$seconds" | field per_second >>"$rates/moose"
        rm -r "$moose/mount/turn"
      done
      line=$(printf '%-8s %8d' $workload "$count")
      for name in "${systems[@]}" moose; do
        [ ! -s "$rates/$name" ] || line+=$(printf '  %-22s' "$(median <"$rates/$name")")
      done
      echo "$line"
      rm -r "$rates"
    done
  done
}

[ $# -gt 0 ] || set -- all
onefold=$(onefold_program)
for name; do
  case $name in
    clients | all) record files-clients measure_clients ;;&
    recovery | all) record files-recovery measure_recovery ;;&
    small | all) record files-small measure_small ;;&
    clients | recovery | small | all) ;;
    *) echo "unknown: $name; one of clients, recovery, small, all" >&2; exit 2 ;;
  esac
done
