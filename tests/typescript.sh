#!/usr/bin/env bash
# Checks the TypeScript client, and tests the built package with real nodes.
# shellcheck source=common.sh
source "$(dirname "$0")/common.sh"

tests/tools.sh lint typescript-client
if [ -z "${RATELIMITER_BIN:-}" ]; then
  build --bin ratelimiter
  export RATELIMITER_BIN=$target/debug/ratelimiter
fi

cd client/typescript
echo "== checking"
npm run --silent check
echo "lint: TypeScript client, Biome and tsc: ok"
echo "== testing on Node.js $(node --version)"
exec npm test --silent
