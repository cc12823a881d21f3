#!/usr/bin/env bash
# Makes target/debian/onefold_*.deb with man pages and shell completions. Needs `cargo install cargo-deb`.
# With --no-build it packs target/release/onefold as it is.
set -euo pipefail
cd "$(dirname "$0")/.."
export CARGO_TARGET_DIR="$PWD/target"

[ "${1:-}" = --no-build ] || cargo build --release --locked -p onefold-cli

made=target/release/described
rm -rf "$made"
target/release/onefold man "$made/man"
gzip -9n "$made"/man/*.1
for shell in bash fish zsh; do
  target/release/onefold completions "$shell" >"$made/$shell"
done
cargo deb --no-build -p onefold-cli --variant described
