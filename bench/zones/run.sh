#!/usr/bin/env bash
# Measures a cluster on three sites, each of which is a network namespace. Needs root, /dev/net/tun and /dev/fuse.
#
#   bench/zones/run.sh requests [--nodes AABBCC]   the round trips of each kind of request, from each site
#   bench/zones/run.sh beside-etcd                 the same on three nodes, and those of etcd's API on etcd
#   bench/zones/run.sh snapshot                    a snapshot over 200 ms each way, beside plain TCP
#   bench/zones/run.sh cuts [--nodes AABBCC]       each link and each site is cut off in turn
#
# Settings: bench/common/record.sh.
set -euo pipefail
cd "$(dirname "$0")"
. ../common/record.sh

command -v ip >/dev/null || install_package iproute2
[ "${1:-}" != beside-etcd ] || set -- requests --etcd "$(current_etcd)" "${@:2}"
PYTHONPATH=../common record "zones-${1:-}" unshare --mount python3 -B zones.py "$(onefold_program)" --data-dir "$data" "$@" $extra
