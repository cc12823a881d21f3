#!/usr/bin/env bash
# Builds the examples into target/services: build.sh [STEP…], by default all of them.
# The step `check` runs their linters and type checkers instead.
set -euo pipefail
cd "$(dirname "$0")"
mkdir -p ../../target/services
out=$(realpath ../../target/services)

# crate NAME VERSION: downloads a crate, and prints its directory.
crate() {
  cargo info --quiet --registry crates-io "$1@$2" >/dev/null
  local found=("${CARGO_HOME:-$HOME/.cargo}"/registry/src/*/"$1-$2")
  echo "${found[0]}"
}

# The definitions of WASI's interfaces, for a handler in Python that uses no adapter.
wit() {
  cp -R "$(crate wasip2 2.0.2+wasi-0.2.12)/wit" "$out"
  echo "$out/wit"
}
world=wasi:http/proxy@0.2.12

sqlite() { echo "$(crate libsqlite3-sys 0.41.0)/sqlite3"; }

pip_install() {
  [ -x "$out/venv/bin/pip" ] || python3 -m venv "$out/venv"
  "$out/venv/bin/pip" install --quiet --disable-pip-version-check "$@"
}

componentize_py() {
  pip_install -r python/requirements.txt
  "$out/venv/bin/componentize-py" --quiet --wit-path "$(wit)" --world $world "$@"
}

step_javascript_packages() {
  [ javascript/node_modules -nt javascript/package-lock.json ] || npm ci --prefix javascript --silent --no-audit --no-fund
}

for_wasip2=(--quiet --locked --manifest-path rust/Cargo.toml --target wasm32-wasip2 --target-dir "$out/rust")

step_rust() {
  cargo build --release "${for_wasip2[@]}"
  cp "$out/rust/wasm32-wasip2/release/handler.wasm" "$out/rust-handler.wasm"
  cp "$out/rust/wasm32-wasip2/release/server.wasm" "$out/rust-server.wasm"
}

step_c() {
  local sources
  sources=$(sqlite)
  [ "$out/sqlite3.o" -nt build.sh ] || clang --target=wasm32-wasi -Os -c "$sources/sqlite3.c" -o "$out/sqlite3.o"
  clang --target=wasm32-wasi -Os -I "$sources" c/sql.c "$out/sqlite3.o" -Wl,--strip-debug,-z,stack-size=1048576 -o "$out/c.wasm"
}

step_go() {
  GOOS=wasip1 GOARCH=wasm go build -C go -o "$out/go.wasm"
}

step_python() {
  componentize_py componentize --python-path python app --output "$out/python.wasm"
}

step_javascript() {
  step_javascript_packages
  javascript/node_modules/.bin/onefold-fetch javascript/app.js "$out/javascript.wasm"
}

step_flask() {
  pip_install ../../adapters/python
  "$out/venv/bin/onefold-python" "$out/python-web.wasm"
  rm -rf "$out/flask"
  cp -R flask "$out/flask"
  pip_install --no-compile --target "$out/flask/packages" -r flask/requirements.txt
}

check_python_adapter() {
  local adapter=../../adapters/python/onefold_python
  rm -rf "$out/adapter-bindings"
  "$out/venv/bin/componentize-py" --quiet --wit-path $adapter/wit bindings "$out/adapter-bindings"
  ruff format --quiet --check $adapter flask
  local mypy=(mypy --strict --follow-imports silent --cache-dir "$out/mypy")
  "${mypy[@]}" $adapter/__init__.py
  MYPYPATH=$out/adapter-bindings:$adapter/runtime "${mypy[@]}" --package onefold_runtime
  pip_install -r flask/requirements.txt
  "${mypy[@]}" --python-executable "$out/venv/bin/python" flask/app.py
}

step_check() {
  cargo fmt --check --all --manifest-path rust/Cargo.toml
  cargo clippy "${for_wasip2[@]}" -- -D warnings
  clang --target=wasm32-wasi -fsyntax-only -Wall -Wextra -Werror -I "$(sqlite)" c/*.c
  gofmt -d go | diff /dev/null -
  GOOS=wasip1 GOARCH=wasm go vet -C go
  rm -rf "$out/bindings"
  componentize_py bindings "$out/bindings"
  ruff format --quiet --check python
  MYPYPATH=$out/bindings mypy --strict --follow-imports silent --cache-dir "$out/mypy" python/app.py
  check_python_adapter
  step_javascript_packages
  npm run --prefix javascript --silent check
}

[ $# -gt 0 ] || set -- rust c go python flask javascript
for step in "$@"; do
  declare -F "step_$step" >/dev/null || { echo "there is no step $step; choose from: rust c go python flask javascript check" >&2; exit 1; }
  "step_$step"
done
