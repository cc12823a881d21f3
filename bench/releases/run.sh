#!/usr/bin/env bash
# Measures this build beside an earlier one: run.sh EARLIER_PROGRAM. Settings: bench/common/record.sh.
set -euo pipefail
earlier=$(realpath -e "${1:?name the program of the earlier build}")
cd "$(dirname "$0")"
. ../common/record.sh
PYTHONPATH=../common record releases python3 compare.py "$(onefold_program)" "$earlier" --data-dir "$data" $extra
