#!/usr/bin/env bash
# Measures what security costs: run.sh [encryption|small]…, by default both. Settings: bench/common/record.sh.
set -euo pipefail
cd "$(dirname "$0")"
. ../common/record.sh
export PYTHONPATH=../common
[ $# -gt 0 ] || set -- encryption small
for name; do
  case $name in
    encryption) record security python3 -B cost.py "$(onefold_program)" --data-dir "$data" $extra ;;
    small)
      command -v wrk >/dev/null || install_package wrk
      record security-small python3 -B small_requests.py "$(onefold_program)" --data-dir "$data" $extra
      ;;
    *) echo "unknown: $name; one of encryption, small" >&2; exit 2 ;;
  esac
done
