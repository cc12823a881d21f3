#!/usr/bin/env bash
# Times everyday work on a mount, in turns with MooseFS. Needs root. Arguments go to mounts.py. Settings: bench/common/record.sh.
set -euo pipefail
cd "$(dirname "$0")"
. ../common/record.sh
command -v mfsmaster >/dev/null || for part in master chunkserver client; do install_package moosefs-$part; done
command -v sqlite3 >/dev/null || install_package sqlite3
command -v ip >/dev/null || install_package iproute2
PYTHONPATH=../common record mount unshare --net --mount python3 mounts.py "$(onefold_program)" --data-dir "$data" "$@" $extra
