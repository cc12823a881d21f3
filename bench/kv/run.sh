#!/usr/bin/env bash
# Measures the key-value service beside etcd and ZooKeeper: builds and installs what is needed, runs
# the named programs (all by default) one after the other, and keeps what they print in
# target/measurements/.
#
#   bench/kv/run.sh [puts|updates|costs|applying|ranges|mixed|offered|keyspaces|watch|relayed|lease|lists|memory|kubernetes|all]...
#
# All connections have TLS. With --plain in BENCH_EXTRA none has, and ZooKeeper is measured too.
#
# BENCH_APISERVER   a kube-apiserver, for `kubernetes` (default: the one on the path)
#
# The other settings are those of bench/common/record.sh.
set -euo pipefail
cd "$(dirname "$0")"
. ../common/record.sh
# Thousands of connections, at the servers as well.
ulimit -n "$(ulimit -Hn)"

# ZooKeeper from the system's packages; nothing where there is none.
zookeeper_jar() {
  local jar=/usr/share/java/zookeeper.jar
  [ -e "$jar" ] && command -v java >/dev/null || install_package zookeeper
  [ ! -e "$jar" ] || ! command -v java >/dev/null || echo "$jar"
}

# Runs one program on all servers that are there.
measure() {
  local name=$1 servers=() program jar
  if [ "$name" = kubernetes ]; then
    program=${BENCH_APISERVER:-$(command -v kube-apiserver)} || { echo "no kube-apiserver; it is left out" >&2; return; }
    PYTHONPATH=../common record kv-kubernetes python3 -B kubernetes.py --apiserver "$program" --onefold "$(onefold_program)" \
      --etcd "$(current_etcd)" --data-dir "$data" $extra
    return
  fi
  build
  servers=(--onefold "$(onefold_program)")
  program=$(current_etcd)
  [ -z "$program" ] || servers+=(--etcd "$program")
  if is_plain; then
    jar=$(zookeeper_jar)
    [ -z "$jar" ] || servers+=(--zookeeper "$jar")
  fi
  record "kv-$name" "$(target)/release/onefold-bench-kv" "$name" --data-dir "$data" \
    "${servers[@]}" $extra
}

programs=(puts updates costs applying ranges mixed offered keyspaces watch relayed lease lists memory kubernetes)
[ $# -gt 0 ] || set -- all
for name; do
  case " ${programs[*]} all " in
    *" $name "*) ;;
    *) echo "unknown: $name; one of ${programs[*]}, all" >&2; exit 2 ;;
  esac
  if [ "$name" = all ]; then
    for each in "${programs[@]}"; do measure "$each"; done
  else
    measure "$name"
  fi
done
