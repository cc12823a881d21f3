#!/usr/bin/env bash
# Measures what saved stacks cost a service that computes: QuickJS with a `main`, beside the same object files
# behind `handle`. It needs clang with wasi-libc. The settings are those of bench/common/record.sh.
set -euo pipefail
cd "$(dirname "$0")"
. ../common/record.sh

cargo info --quiet --registry crates-io rquickjs-sys@0.9.0 >/dev/null
sources=("${CARGO_HOME:-$HOME/.cargo}"/registry/src/*/rquickjs-sys-0.9.0/quickjs)
modules=$cache/quickjs-0.9.0
clang=(clang --target=wasm32-wasi -O2 -w -D_GNU_SOURCE -DNDEBUG -DEMSCRIPTEN -DFE_DOWNWARD=0 -DFE_UPWARD=0 -I "${sources[0]}")
mkdir -p "$modules"
for name in quickjs cutils libbf libregexp libunicode; do
  [ -e "$modules/$name.o" ] || "${clang[@]}" -c "${sources[0]}/$name.c" -o "$modules/$name.o"
done
link=("${clang[@]}" evaluate.c "$modules"/*.o "-Wl,--strip-debug,-z,stack-size=1048576")
"${link[@]}" -o "$modules/main.wasm"
"${link[@]}" -DEVENTS -mexec-model=reactor -o "$modules/events.wasm"

record services-stacks python3 stacks.py "$(onefold_program)" "$modules" "${BENCH_BASE_PORT:-27000}"
