#!/usr/bin/env bash
# Measures a quiet account beside a greedy one. Arguments go to neighbours.py. Settings: bench/common/record.sh.
set -euo pipefail
cd "$(dirname "$0")"
. ../common/record.sh
PYTHONPATH=../common record tenants python3 -B neighbours.py "$(onefold_program)" --data-dir "$data" "$@" $extra
