#!/usr/bin/env bash
# Measures how the work grows with the nodes: run.sh [cpu|separate|quota|idle]…, by default all.
# `run.sh names` and `run.sh increments` measure how costs grow with one bucket, and `run.sh notifications` their delay.
# Settings: bench/common/record.sh; `python3 scale.py --help` lists what BENCH_EXTRA may hold.
set -euo pipefail
cd "$(dirname "$0")"
. ../common/record.sh
program=$(onefold_program)
[ $# -gt 0 ] || set -- cpu separate quota idle
for method in "$@"; do
  if [[ $method =~ ^(names|increments|notifications)$ ]]; then
    PYTHONPATH=../common record "scale-$method" python3 -B "$method.py" "$program" --data-dir "$data" $extra
    continue
  fi
  PYTHONPATH=../common record "scale-$method" python3 -B scale.py "$method" "$program" --data-dir "$data" \
    --plot "$results/${BENCH_NAME:-scale-$method}.svg" $extra
done
