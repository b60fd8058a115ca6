#!/usr/bin/env bash
# Tests the page at /ui in a real Chromium. Installs Chromium from Debian if it is missing, and the libraries below
# target/page. With SHOTS=FOLDER it also saves the screenshots of docs/images.
set -euo pipefail
cd "$(dirname "$0")/.."
cargo=${CARGO:-cargo}
target=$(realpath -m "${CARGO_TARGET_DIR:-target}")

missing=()
command -v chromium >/dev/null || missing+=(chromium fonts-dejavu-core)
command -v npm >/dev/null || missing+=(nodejs npm)
if [ ${#missing[@]} -gt 0 ]; then
  [ "$(id -u)" = 0 ] || { echo "install ${missing[*]} first, or run this as root" >&2; exit 1; }
  echo "== installing ${missing[*]}"
  apt-get update -qq
  DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "${missing[@]}"
fi

echo "== building the program that the test starts"
tests/programs.sh

echo "== testing"
mkdir -p "$target/page"
cp tests/page/package.json tests/page/package-lock.json tests/page/test.mjs "$target/page"
cd "$target/page"
npm ci --silent --no-audit --no-fund
RATELIMITER_BIN=$target/debug/ratelimiter CHROMIUM_BIN=$(command -v chromium) exec node --test --test-reporter=spec test.mjs
