#!/usr/bin/env bash
# Runs the tests that measure a documented duration, one at a time and with optimized programs, and fails if one takes
# longer than documented. All other runs only print these durations, because a busy machine makes them longer.
# shellcheck source=../common.sh
source "$(dirname "$0")/../common.sh"

"$cargo" build --locked --release --package quorate-node --package quorate-operator
export CHECK_DURATIONS=1 PROFILE=release RATELIMITER_BIN=$target/release/ratelimiter
clusters=$(test_program cluster)
"$clusters" failover:: gateway_apis:: paused_node:: windows:: commands:: locks::
tests/faults.sh clocks:: partitions::
tests/doors.sh shared_quota::
tests/python.sh --capture=no
tests/kubernetes/test
