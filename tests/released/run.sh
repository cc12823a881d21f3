#!/usr/bin/env bash
# A rolling upgrade from the last release under load: run.sh PROGRAM [PROGRAM_OF_THAT_RELEASE]
set -euo pipefail
release=${RELEASE:-d91d201}
root=$(cd "$(dirname "$0")/../.." && pwd)
work=$root/target/released/$release
previous=${2:-$work/target/release/onefold}

mkdir -p "$work"
if [ $# -lt 2 ]; then
  if [ ! -e "$previous" ]; then
    # Third-party crates need not be built again. The sources get the present time, so the workspace's own are.
    mkdir -p "$work/target/release"
    for part in .fingerprint build deps; do
      [ ! -d "$root/target/release/$part" ] || cp -a "$root/target/release/$part" "$work/target/release"
    done
    git -C "$root" archive "$release" | tar -xm -C "$work"
  fi
  (cd "$work" && cargo build --release --locked --target-dir target)
fi
go build -C "$root/tests/clients/go" -o "$work/load" ./load
python3 -B "$root/tests/released/upgrade.py" "$1" "$previous" "$work/load"
