#!/usr/bin/env bash
# Flask, Starlette and Hono as services of a local cluster: run.sh PROGRAM [ARGUMENTS OF unittest]
set -euo pipefail
ONEFOLD=$(realpath "$1")
export ONEFOLD
cd "$(dirname "$0")"
out=../../target/services
bash ../../examples/services/build.sh flask
"$out/venv/bin/pip" install --quiet --disable-pip-version-check --upgrade --no-compile --target "$out/packages" -r requirements.txt
bash ../../examples/services/build.sh javascript_packages
# The application finds its packages beside itself.
mkdir -p "$out/hono"
cp applications/hono.js "$out/hono"
ln -sfn "$(realpath ../../examples/services/javascript/node_modules)" "$out/hono/node_modules"
node ../../adapters/javascript/build.js "$out/hono/hono.js" "$out/hono.wasm"
python3 -B test_frameworks.py "${@:2}"
