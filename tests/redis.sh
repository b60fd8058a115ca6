#!/usr/bin/env bash
# Runs the tests in tests/system/redis: the Redis protocol with a real Redis, its clients, frameworks and envoyproxy/ratelimit.
# shellcheck source=common.sh
source "$(dirname "$0")/common.sh"

tests/tools.sh redis
# Compiling envoyproxy/ratelimit takes longer than all the tests.
[[ $* == *"--skip ratelimit::"* ]] || tests/tools.sh doors ratelimit
tests=$(test_program redis "$@")
ENVOY_BIN=$target/tools/bin/envoy exec "$tests" --test-threads 8 "$@"
