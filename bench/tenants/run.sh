#!/usr/bin/env bash
# Measures a quiet account beside a greedy one or, with the first argument `apiserver`, Kubernetes on a busy machine.
# Further arguments go to neighbours.py or apiserver.py. Settings: bench/common/record.sh.
set -euo pipefail
cd "$(dirname "$0")"
. ../common/record.sh
name=tenants script=neighbours.py
if [ "${1:-}" = apiserver ]; then
  name=tenants-apiserver script=apiserver.py
  shift
fi
PYTHONPATH=../common:../kv record "$name" python3 -B "$script" "$(onefold_program)" --data-dir "$data" "$@" $extra
