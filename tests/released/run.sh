#!/usr/bin/env bash
# Rolling upgrades from the last release under load: run.sh PROGRAM [PROGRAM_OF_THAT_RELEASE]
set -euo pipefail
release=${RELEASE:-dc4e2bc}
root=$(cd "$(dirname "$0")/../.." && pwd)
work=$root/target/released/$release
previous=${2:-$work/onefold}

mkdir -p "$work"
if [ $# -lt 2 ] && [ ! -e "$previous" ]; then
  git -C "$root" archive "$release" | tar -xm -C "$work"
  # With the profile of that release's own tests, which builds soonest; without their lints.
  profile=debug
  flags=(--locked --target-dir target --bin onefold)
  if [ -e "$work/.ci/profile.toml" ]; then
    profile=release
    flags+=(--release --config .ci/profile.toml)
  fi
  (cd "$work" && RUSTC_WORKSPACE_WRAPPER='' cargo build "${flags[@]}")
  ln -f "$work/target/$profile/onefold" "$previous"
fi
go build -C "$root/tests/clients/go" -o "$work/load" ./load
for check in upgrade surplus default_keys; do
  python3 -B "$root/tests/released/$check.py" "$1" "$previous" "$work/load"
done
