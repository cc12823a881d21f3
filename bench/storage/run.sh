#!/usr/bin/env bash
# Measures a cluster that grows, has a slow part, or churns: run.sh [growth|slow|churn] [ARGUMENT…], by default growth.
# The arguments go to the program of that name. Settings: bench/common/record.sh.
set -euo pipefail
cd "$(dirname "$0")"
. ../common/record.sh
name=growth
case ${1:-} in growth | slow | churn) name=$1 && shift ;; esac
PYTHONPATH=../common TMPDIR=$data record "storage-$name" python3 -B "$name.py" "$(onefold_program)" "$@" $extra
