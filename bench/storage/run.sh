#!/usr/bin/env bash
# Grows a cluster under load, and measures the space that its data takes. Arguments go to growth.py. Settings: bench/common/record.sh.
set -euo pipefail
cd "$(dirname "$0")"
. ../common/record.sh
PYTHONPATH=../common TMPDIR=$data record storage-growth python3 growth.py "$(onefold_program)" "$@" $extra
