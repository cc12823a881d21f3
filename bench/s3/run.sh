#!/usr/bin/env bash
# Measures the S3 API beside Ceph, MinIO and SeaweedFS: builds and installs what is needed, runs the named
# programs (all by default) one after the other, and keeps what they print in target/measurements/.
#
#   bench/s3/run.sh [small|listing|large|downloads|all]...
#
# All connections have TLS. With --plain in BENCH_EXTRA none has, and Ceph is measured too.
#
# BENCH_CEPH                "none" leaves Ceph out
# BENCH_MINIO_VERSION       the MinIO to build from Go's module proxy, "none" for none
# BENCH_SEAWEEDFS_VERSION   the same for SeaweedFS
# BENCH_MINIO               MinIO's program, if it is not to be built
# BENCH_SEAWEEDFS           the same for SeaweedFS
#
# The other settings are those of bench/common/record.sh.
set -euo pipefail
cd "$(dirname "$0")"
. ../common/record.sh
# MinIO has no versions that Go knows; this is the last commit of the open repository.
minio_version=${BENCH_MINIO_VERSION:-v0.0.0-20260212201848-7aac2a2c5b7c}

# Whether Ceph's programs are there, from the system's packages where they may be installed.
has_ceph() {
  [ "${BENCH_CEPH:-}" != none ] || return 1
  local package
  for package in ceph-mon ceph-osd radosgw ceph-common; do
    dpkg -s "$package" >/dev/null 2>&1 || install_package "$package"
  done
  command -v ceph ceph-mon ceph-osd radosgw radosgw-admin >/dev/null
}

# Runs one program on all servers that are there.
measure() {
  local name=$1 servers=() minio seaweedfs
  if [ "$name" = downloads ]; then
    PYTHONPATH=../common record s3-downloads python3 -B downloads.py "$(onefold_program)" --data-dir "$data" $extra
    return
  fi
  build
  servers=(--onefold "$(onefold_program)")
  if is_plain && has_ceph; then
    note="$(ceph --version)"
    servers+=(--ceph)
  else
    note="without Ceph"
  fi
  minio=${BENCH_MINIO:-$(go_program minio github.com/minio/minio "$minio_version")}
  [ -z "$minio" ] || servers+=(--minio "$minio")
  seaweedfs=$(seaweedfs_program)
  [ -z "$seaweedfs" ] || servers+=(--seaweedfs "$seaweedfs")
  [ -z "${BENCH_MINIO:-}" ] || note+="; $("$minio" --version | sed -n 1p)"
  [ -z "${BENCH_SEAWEEDFS:-}" ] || note+="; SeaweedFS $("$seaweedfs" version | sed -n 1p)"
  record "s3-$name" "$(target)/release/onefold-bench-s3" "$name" --data-dir "$data" \
    "${servers[@]}" $extra
}

programs=(small listing large downloads)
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
