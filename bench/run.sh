#!/usr/bin/env bash
# Measures every figure of README.md with one build, and rewrites that page's tables and chart.
#
#   bench/run.sh [NAME]...   by default all; NAME is that of a file in results/, without its ending
#
# It needs root, Go, and on the path: minio, weed, kube-apiserver and rclone. It installs the other peers.
# It takes one to two hours for each round, and 60 GB of disk. BENCH_ROUNDS sets the rounds, by default 3.
# It refuses to measure while other programs are at work;
# with BENCH_BUSY=mark it measures and says so in the result, which the page then refuses. Further settings: common/record.sh.
set -euo pipefail
cd "$(dirname "$0")/common"
export BENCH_RESULTS=${PWD%/*}/results
export BENCH_BUSY=${BENCH_BUSY:-refuse}
. record.sh
cd ..

rounds="--rounds ${BENCH_ROUNDS:-3}"
turns="$rounds --seconds 10"
moderate="$turns --nodes 3,12 --moderate --loads put-1k,get-1k,get-1k-one,get-4m"

# Calls a function for each measurement, with: its name, the folder and argument of its script, further flags.
for_each() {
  $1 kv-puts kv puts "$turns --keys 20000 --clients 1,256"
  $1 kv-ranges kv ranges "$turns --keys 20000 --clients 256"
  $1 kv-watch kv watch "$turns --watchers 10000 --puts-under-way 1"
  $1 kv-lists kv lists "$turns"
  $1 kv-kubernetes kv kubernetes "$rounds --nodes 1000 --pods 100 --maps 4000"
  $1 s3-small s3 small "$turns --clients 16 --objects 2000 --actions put,get,delete"
  $1 s3-packed s3 small "$turns --clients 16 --objects 100 --actions put --storage packed"
  $1 s3-listing s3 listing "$turns --keys 5000"
  # With TLS, SeaweedFS 4.18 has failed the puts of these two.
  BENCH_SEAWEEDFS="" BENCH_SEAWEEDFS_VERSION=none $1 s3-medium s3 small \
    "$turns --storage 2+1 --clients 16 --objects 2000 --actions put,get --bytes 131072"
  BENCH_SEAWEEDFS="" BENCH_SEAWEEDFS_VERSION=none $1 s3-large s3 large \
    "$turns --storage 2+1 --mib 64 --loads put,get,get-degraded-again"
  $1 import import "" "$rounds --small 10000 --large 24 --large-mib 64"
  $1 mount mount "" "--systems onefold,exclusive,moosefs --scale 0.3"
  $1 mount-cache mount cache "--scale 0.375"
  $1 mount-copy mount copy ""
  $1 mapreduce-jobs mapreduce jobs "--works words sort --megabytes 300 --without spark"
  $1 mapreduce-tables mapreduce tables "--megabytes 200"
  $1 mapreduce-python mapreduce python "--works words --megabytes 30 --without mrjob cluster"
  $1 services-ledger services ledger "$turns --only pair,durable,redis,redis-memory"
  $1 zones-requests zones beside-etcd ""
  $1 security security encryption "$turns"
  $1 security-small security small "$turns"
  $1 tenants tenants "" "$turns --requests 2000 --loads listers=64 writers=256"
  # In fewer rounds, each of which has a new cluster, these uploads would fill the disk.
  $1 tenants-large tenants "" "--rounds 4 --seconds 10 --requests 2000 --loads large=16"
  $1 scale-moderate scale cpu "$moderate"
  $1 scale-separate scale separate "$moderate"
  $1 scale-notifications scale notifications "--puts 2000"
  $1 scale-increments scale increments "--snapshots --names 100000,1000000 --base-port 25000"
  $1 scale-names scale names "--millions 1 10 --requests 40000"
}

fail() { echo "bench/run.sh: $1" >&2; exit 2; }
print_name() { echo "$1"; }

measure() {
  [[ " ${wanted[*]} " == *" $1 "* ]] || return 0
  printf '\n== %s (after %s s)\n' "$1" "$SECONDS"
  sync
  BENCH_NAME=$1 BENCH_EXTRA=$4 bash "$2/run.sh" ${3:+"$3"} || failed+=("$1")
}

mapfile -t all < <(for_each print_name)
wanted=("${@:-${all[@]}}")
for name in "${wanted[@]}"; do
  [[ " ${all[*]} " == *" $name "* ]] || fail "there is no measurement $name; choose from: ${all[*]}"
done
[ "$(id -u)" = 0 ] || fail "some measurements mount file systems; run this as root"
for program in go minio weed kube-apiserver rclone; do
  command -v $program >/dev/null || fail "$program is not on the path; conda-forge has it"
done

BENCH_ONEFOLD=$(onefold_program)
BENCH_MINIO=$(command -v minio)
BENCH_SEAWEEDFS=$(command -v weed)
export BENCH_ONEFOLD BENCH_MINIO BENCH_SEAWEEDFS
failed=()
for_each measure
[ ${#failed[@]} = 0 ] || fail "some measurements failed; repeat them with: bench/run.sh ${failed[*]}"
PYTHONPATH=common python3 -B report/page.py
