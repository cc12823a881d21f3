#!/usr/bin/env bash
# Measures how the work grows with the nodes: run.sh [cpu|separate|quota|idle]…, by default all.
# Settings: bench/common/record.sh; `python3 scale.py --help` lists what BENCH_EXTRA may hold.
set -euo pipefail
cd "$(dirname "$0")"
. ../common/record.sh
program=$(onefold_program)
[ $# -gt 0 ] || set -- cpu separate quota idle
for method in "$@"; do
  PYTHONPATH=../common record "scale-$method" python3 -B scale.py "$method" "$program" --data-dir "$data" \
    --plot "$results/scale-$method.svg" $extra
done
