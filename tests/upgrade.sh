#!/usr/bin/env bash
# Replaces nodes of the previous release by those of this one, under load.
set -euo pipefail
cd "$(dirname "$0")/.."
cargo=${CARGO:-cargo}

tests/previous-release.sh

echo "== building"
tests/programs.sh
"$cargo" test --locked --workspace --test upgrade --no-run

echo "== testing"
RELEASE_BEFORE="${CARGO_TARGET_DIR:-$PWD/target}/upgrade/ratelimiter" exec "$cargo" test --locked --workspace --test upgrade -- "$@"
