#!/usr/bin/env bash
# Times work on a mount. Needs root.
#
#   bench/mount/run.sh [FLAG]...            beside MooseFS, CephFS, SeaweedFS and s3fs; the flags of mounts.py
#   bench/mount/run.sh everyday [FLAG]...   only the everyday steps, beside MooseFS and CephFS
#   bench/mount/run.sh encrypted [FLAG]...  a bucket that encrypts beside a plain one
#   bench/mount/run.sh cache [FLAG]...      a second pass through --cache-dir; the flags of large.py
#   bench/mount/run.sh copy [FLAG]...       the space that cp takes; the flags of large.py
#   bench/mount/run.sh short [FLAG]...      everyday, cache and copy with less data, in about two minutes
#   bench/mount/run.sh counts [FLAG]...     the requests of each everyday step; the flags of counts.py
#   bench/mount/run.sh growth [FLAG]...     Onefold alone; the flags of scaling.py
#
# BENCH_SEAWEEDFS and BENCH_SEAWEEDFS_VERSION are as in bench/s3/run.sh, other settings in bench/common/record.sh.
set -euo pipefail
cd "$(dirname "$0")"
. ../common/record.sh

case ${1:-} in
short)
  bash run.sh everyday --systems onefold,exclusive,moosefs --scale 0.2 --rounds 2 "${@:2}"
  bash run.sh cache --scale 0.375 "${@:2}"
  exec bash run.sh copy --scale 0.25 "${@:2}"
  ;;
encrypted) set -- --systems onefold,encrypted "${@:2}" ;;
everyday) set -- --systems onefold,exclusive,moosefs,cephfs,cephfs-synced --only everyday "${@:2}" ;;
esac

flags="$* $extra"
is_wanted() { [[ $flags != *--systems* || ${flags,,} == *$1* ]]; }

command -v ip >/dev/null || install_package iproute2
if [ "${1:-}" = growth ]; then
  shift
  name=mount-growth script=scaling.py
elif [ "${1:-}" = counts ]; then
  shift
  name=mount-counts script=counts.py
  command -v strace >/dev/null || install_package strace
elif [[ ${1:-} =~ ^(cache|copy)$ ]]; then
  name=mount-$1 script=large.py
  set -- --only "$@"
else
  name=mount script=mounts.py note=peers:
  command -v sqlite3 >/dev/null || install_package sqlite3
  if is_wanted moosefs; then
    command -v mfsmaster >/dev/null || for part in master chunkserver client; do install_package moosefs-$part; done
    note+=" MooseFS $(mfsmaster -v | sed -n 1p);" || true
  fi
  if is_wanted cephfs; then
    for part in mon osd mds fuse common; do dpkg -s ceph-$part >/dev/null 2>&1 || install_package ceph-$part; done
    note+=" CephFS $(ceph-fuse --version | cut -d' ' -f3);" || true
  fi
  if is_wanted s3fs; then
    command -v s3fs >/dev/null || install_package s3fs
    note+=" s3fs $(s3fs --version | grep -o 'V[0-9][0-9.]*');" || true
  fi
  if is_wanted seaweedfs; then
    BENCH_SEAWEEDFS=$(seaweedfs_program)
    export BENCH_SEAWEEDFS
    note+=" SeaweedFS $("$BENCH_SEAWEEDFS" version | sed -n 1p)" || true
  fi
fi
PYTHONPATH=../common record $name unshare --net --mount python3 -B $script "$(onefold_program)" --data-dir "$data" "$@" $extra
