#!/usr/bin/env bash
# A rolling upgrade from the last release under load: run.sh PROGRAM [PROGRAM_OF_THAT_RELEASE]
set -euo pipefail
release=fe2b703
root=$(cd "$(dirname "$0")/../.." && pwd)
work=$root/target/released
previous=${2:-$work/target/release/onefold}

mkdir -p "$work"
if [ $# -lt 2 ]; then
  git -C "$root" archive "$release" | tar -x -C "$work"
  (cd "$work" && cargo build --release --locked --target-dir target)
fi
go build -C "$root/tests/clients/go" -o "$work/load" ./load
python3 -B "$root/tests/released/upgrade.py" "$1" "$previous" "$work/load"
