#!/usr/bin/env bash
# Makes target/static/onefold: stripped, and without any library to load. Arguments go to cargo.
# The C library is linked in, and has to be glibc 2.34 or later: older ones load libraries to look names up.
set -euo pipefail
cd "$(dirname "$0")/.."

# The flags reach the last crate only, so all others are shared with an ordinary build.
built=$(cargo rustc --release --locked -p onefold-cli --bin onefold --message-format json-render-diagnostics "$@" \
  -- -C target-feature=+crt-static -C strip=symbols | sed -n 's/.*"executable":"\([^"]*\)".*/\1/p')
if readelf --program-headers --dynamic "$built" | grep -E 'INTERP|NEEDED'; then
  echo "$built is not static" >&2
  exit 1
fi
install -D "$built" target/static/onefold
echo target/static/onefold
