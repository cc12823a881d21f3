#!/usr/bin/env bash
# Writes rustdoc's JSON of a release's libraries into a folder: rustdoc.sh COMMIT FOLDER
set -euo pipefail
commit=$1
mkdir -p "$2"
folder=$(realpath "$2")
sources=$(mktemp -d)
trap 'rm -rf "$sources"' EXIT
git -C "$(dirname "$0")/../../.." archive "$commit" | tar -x -C "$sources"
cd "$sources"

mapfile -t packages < <(cargo tree -p onefold-client -e normal --prefix none | grep -o '^onefold[a-z-]*' | sort -u | sed 's/^/--package=/')
if [ -d crates/service ]; then
  packages+=(--package=onefold-service --features=onefold-service/json)
fi
if [ -d crates/job ]; then
  packages+=(--package=onefold-job)
fi
# Without default features, each crate has those that the client gives it. JSON is an unstable output of rustdoc.
RUSTC_BOOTSTRAP=1 RUSTDOCFLAGS='-Zunstable-options --output-format json --document-hidden-items --cap-lints allow' \
  cargo doc --lib --no-deps --no-default-features --target-dir target "${packages[@]}"
cp target/doc/*.json "$folder"
