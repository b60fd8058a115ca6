#!/usr/bin/env bash
# Runs the tests that need only Rust and a C compiler on Linux, except those of `make test` and `make test-models`.
# The clusters of processes mostly wait, so everything else is compiled meanwhile.
# shellcheck source=common.sh
source "$(dirname "$0")/common.sh"
# shellcheck source=units.sh
source tests/units.sh

echo "== building the programs and the tests of clusters"
clusters=$(test_program cluster)

echo "== testing clusters of processes, and building the other tests"
nice -n 19 "$cargo" test --locked "${without_simulation[@]}" --no-run --quiet &
meanwhile=$!
trap 'kill "$meanwhile" 2>/dev/null' INT TERM
status=0
# Each test gets a thread at once. They limit the number of clusters themselves; see harness/src/cluster/host_lock.rs.
"$clusters" --test-threads 256 || status=$?
echo "== waiting for the build of the other tests"
wait "$meanwhile" || status=$?

echo "== testing the other units and properties"
run_workspace_tests except "${model_tests[@]}" "${node_packages[@]//-/_}" || status=$?
exit "$status"
