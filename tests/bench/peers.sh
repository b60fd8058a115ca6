#!/usr/bin/env bash
# Installs the rate limiters that `make bench ONLY=peers` and `ONLY=redis` measure, in target/tools/bin.
set -euo pipefail
cd "$(dirname "$0")/../.."
tools=$(realpath -m "${CARGO_TARGET_DIR:-target}")/tools

[ -x "$tools/bin/throttlecrab-server" ] || {
  echo "== installing throttlecrab-server"
  # The version that docs/benchmarks.md has figures for.
  "${CARGO:-cargo}" install throttlecrab-server@0.4.40 --locked --root "$tools"
}
tests/tools.sh ratelimit
