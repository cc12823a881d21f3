#!/usr/bin/env bash
# Measures jobs: run.sh [jobs|tables|python|paper]…, by default jobs and paper.
# Settings: bench/common/record.sh; `--help` in BENCH_EXTRA lists what else that may hold.
set -euo pipefail
cd "$(dirname "$0")"
. ../common/record.sh
export PYTHONPATH=../common
program=$(onefold_program)
engines=(duckdb==2.0.1 polars==2.2.0 pyspark==4.3.0 pyarrow==27.0.0 mrjob==0.7.4)

# beside_engines NAME SCRIPT [FLAG]…
beside_engines() {
  local python=$cache/mapreduce/bin/python note="${engines[*]}"
  [ -x /usr/bin/time ] || install_package time
  command -v java >/dev/null || install_package default-jre-headless
  [ -x "$python" ] || python3 -m venv "$cache/mapreduce"
  "$python" -m pip install --quiet --disable-pip-version-check "${engines[@]}"
  record "mapreduce-$1" "$python" -B "$2" "$program" --data-dir "$data" "${@:3}" $extra
}

measure_jobs() {
  local examples=()
  if [[ $extra != *--works* || $extra == *wasm* ]]; then
    cargo build --release --quiet -p onefold-job --example wordcount --target wasm32-unknown-unknown
    cargo build --release --quiet -p onefold-job --example wordcount_native
    examples+=(--module "$(target)/wasm32-unknown-unknown/release/examples/wordcount.wasm")
    examples+=(--native "$(target)/release/examples/wordcount_native")
  fi
  beside_engines jobs jobs.py "${examples[@]}"
}

[ $# -gt 0 ] || set -- jobs paper
for name; do
  case $name in
    jobs) measure_jobs ;;
    python) beside_engines python python_jobs.py ;;
    tables) beside_engines tables tables.py ;;
    paper) record mapreduce-paper python3 -B paper.py "$program" --data-dir "$data" --plot "$results/mapreduce-paper.svg" $extra ;;
    *) echo "unknown: $name; one of jobs, python, tables, paper" >&2; exit 2 ;;
  esac
done
