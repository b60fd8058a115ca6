#!/usr/bin/env bash
# Tests the page at /ui in a real Chromium. With SHOTS=FOLDER it also saves the screenshots of docs/images.
# shellcheck source=common.sh
source "$(dirname "$0")/common.sh"

tests/tools.sh page
build --bin ratelimiter

mkdir -p "$target/page"
cp tests/page/package.json tests/page/package-lock.json tests/page/*.mjs "$target/page"
cc -shared -fPIC -o "$target/page/wall_clock.so" tests/releases/wall_clock.c -ldl
cd "$target/page"
npm ci --silent --no-audit --no-fund
CHROMIUM_BIN=$(command -v chromium)
export CHROMIUM_BIN RATELIMITER_BIN=$target/debug/ratelimiter
[[ -z ${SHOTS:-} ]] || node pictures.mjs
exec node --test --test-reporter=spec test.mjs
