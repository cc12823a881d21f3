#!/usr/bin/env bash
# Measures jobs: run.sh [jobs|tables|python|paper]…, by default jobs and paper.
# Settings: bench/common/record.sh; `--help` in BENCH_EXTRA lists what else that may hold.
set -euo pipefail
cd "$(dirname "$0")"
. ../common/record.sh
export PYTHONPATH=../common
program=$(onefold_program)
engines=(duckdb==2.0.1 polars==2.2.0 pyspark==4.0.1)

jobs_beside_engines() {
  local python=$cache/mapreduce/bin/python note="${engines[*]}"
  [ -x /usr/bin/time ] || install_package time
  command -v java >/dev/null || install_package default-jre-headless
  [ -x "$python" ] || python3 -m venv "$cache/mapreduce"
  "$python" -m pip install --quiet --disable-pip-version-check "${engines[@]}"
  cargo build --release --quiet -p onefold-job --example wordcount --target wasm32-unknown-unknown
  cargo build --release --quiet -p onefold-job --example wordcount_native
  record mapreduce-jobs "$python" -B jobs.py "$program" --data-dir "$data" \
    --module "$(target)/wasm32-unknown-unknown/release/examples/wordcount.wasm" \
    --native "$(target)/release/examples/wordcount_native" $extra
}

python_jobs() {
  local packages=(pyspark==4.0.1 pyarrow==27.0.0 mrjob==0.7.4)
  local python=$cache/python-jobs/bin/python note="${packages[*]}"
  [ -x /usr/bin/time ] || install_package time
  command -v java >/dev/null || install_package default-jre-headless
  [ -x "$python" ] || python3 -m venv "$cache/python-jobs"
  "$python" -m pip install --quiet --disable-pip-version-check "${packages[@]}"
  record mapreduce-python "$python" -B python_jobs.py "$program" --data-dir "$data" $extra
}

tables() {
  local python=$cache/mapreduce/bin/python note=${engines[0]}
  [ -x /usr/bin/time ] || install_package time
  [ -x "$python" ] || python3 -m venv "$cache/mapreduce"
  "$python" -m pip install --quiet --disable-pip-version-check "${engines[0]}"
  record mapreduce-tables "$python" -B tables.py "$program" --data-dir "$data" $extra
}

[ $# -gt 0 ] || set -- jobs paper
for name; do
  case $name in
    jobs) jobs_beside_engines ;;
    python) python_jobs ;;
    tables) tables ;;
    paper) record mapreduce-paper python3 -B paper.py "$program" --data-dir "$data" --plot "$results/mapreduce-paper.svg" $extra ;;
    *) echo "unknown: $name; one of jobs, python, tables, paper" >&2; exit 2 ;;
  esac
done
