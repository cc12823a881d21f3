#!/usr/bin/env bash
# Times `onefold fs import` beside `rclone copy`. Arguments go to copying.py. Settings: bench/common/record.sh.
set -euo pipefail
cd "$(dirname "$0")"
. ../common/record.sh
PYTHONPATH=../common record import python3 -B copying.py "$(onefold_program)" --data-dir "$data" "$@" $extra
