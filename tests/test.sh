#!/usr/bin/env bash
# Runs all tests that need only Rust and a C compiler. The clusters of processes mostly wait, so everything else is
# compiled meanwhile.
# shellcheck source=common.sh
source "$(dirname "$0")/common.sh"
# A developer's own wrapper, such as sccache, stays in use.
export RUSTC_WRAPPER=${RUSTC_WRAPPER:-$PWD/tests/rustc-wrapper.sh}
# A quarter of proptest's default. The nightly run tries more.
export PROPTEST_CASES=${PROPTEST_CASES:-64}

echo "== building the programs and the tests of clusters"
clusters=$(test_program cluster)

echo "== testing clusters of processes, and building the other tests"
nice -n 19 "$cargo" test --locked --workspace --no-run --quiet &
building=$!
trap 'kill "$building" 2>/dev/null' INT TERM
status=0
# Each test gets a thread at once. They limit the number of clusters themselves; see harness/src/cluster/host_lock.rs.
"$clusters" --test-threads 256 || status=$?
echo "== waiting for the build of the other tests"
wait "$building"

echo "== testing units, properties and the simulation"
"$cargo" test --locked --workspace --no-fail-fast || status=$?
exit "$status"
