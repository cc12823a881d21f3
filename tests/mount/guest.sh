#!/usr/bin/env bash
# What run.sh runs in its guest. Every test runs, and tells how long it took.
set -uo pipefail
read -ra flags <<<"$TORTURE_FLAGS"
code=0
for test in "$@"; do
  SECONDS=0
  if [ "$test" = torture ]; then
    # An emulated node would not have started again before the next kill, and no caller would get anything done.
    "$ONEFOLD" torture --workloads mounts --faults pause --nodes 1 --seconds 60 --liveness-seconds 60 "${flags[@]}" || code=1
  else
    python3 -B -m unittest -v "$test" || code=1
  fi
  echo "$test took $SECONDS s"
done
exit $code
