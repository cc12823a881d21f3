#!/usr/bin/env bash
# Stands between cargo and rustc for the workspace's crates, when `check.py` builds its program.
set -euo pipefail
case ${CARGO_CRATE_NAME:-} in '' | build_script_*) exec "$@" ;; esac

# The last option wins. Only what an idle node runs all the time is worth optimising.
case ${CARGO_PKG_NAME#onefold-} in
  cipher | files-erasure) options=() ;;
  fair | files | files-* | kv-core | log | raft | replica* | table* | transport | types | worker) options=(-Copt-level=s) ;;
  *) options=(-Copt-level=0) ;;
esac

# A generic or asynchronous function counts only if the crate that instantiates it is instrumented too.
case ${CARGO_PKG_NAME#onefold-} in
  checker | machine | mapreduce* | mount* | pair | sandbox | services | torture) ;;
  *) options+=(-Cinstrument-coverage -Cllvm-args=-runtime-counter-relocation) ;;
esac

if [ -n "${CARGO_BIN_NAME:-}" ]; then
  # Relocations would be much of what a command costs.
  options+=(-Clink-arg=-no-pie -Cstrip=debuginfo "-Clink-arg=$(dirname "$0")/profile.c")
  options+=("-Clink-arg=-Wl,--wrap=lprofOpenFileEx,--wrap=__llvm_profile_check_compatibility")
fi
exec "$@" "${options[@]}"
