#!/usr/bin/env bash
# Builds ratelimiter and quorate-operator for the tests that start them. They do not contain the deliberate bugs that the
# simulation needs, so they are built apart from the tests. With these packages and features, both use the same libraries;
# otherwise Cargo compiles most of them twice. Without optimization, tests of clusters take three times as long.
set -euo pipefail
cd "$(dirname "$0")/.."
"${CARGO:-cargo}" build --locked --package quorate-node --package quorate-operator \
  --features quorate-operator/libraries-of-tests \
  --config profile.dev.package.quorate-node.opt-level=1 --config profile.dev.package.quorate-operator.opt-level=1
