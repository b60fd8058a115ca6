#!/usr/bin/env bash
# Runs the tests that need only Rust and a C compiler on Linux, except those of `make test`. The clusters of processes mostly wait,
# so everything else is compiled meanwhile, and the longest tests that only compute run meanwhile too.
# shellcheck source=common.sh
source "$(dirname "$0")/common.sh"
# shellcheck source=units.sh
source tests/units.sh

echo "== building the programs and the tests of clusters"
clusters=$(test_program cluster)

# Test programs that wait for no real time, so that they pass at the lowest priority.
computing=(admission seeds world)
computed=$(mktemp)
trap 'rm -f "$computed"' EXIT

echo "== testing clusters of processes; meanwhile building the other tests, and running ${computing[*]}"
# Bash runs a trap only while it waits for a process in the background.
(
  trap 'kill $!' TERM
  nice -n 19 "$cargo" test --locked --workspace --no-run --quiet &
  wait $!
  nice -n 19 "$cargo" test --locked --workspace --no-fail-fast "${computing[@]/#/--test=}" >"$computed" 2>&1 &
  wait $!
) &
meanwhile=$!
trap 'kill "$meanwhile" 2>/dev/null' INT TERM
status=0
# Each test gets a thread at once. They limit the number of clusters themselves; see harness/src/cluster/host_lock.rs.
"$clusters" --test-threads 256 || status=$?
echo "== waiting for the build of the other tests, and for ${computing[*]}"
wait "$meanwhile" || status=$?
cat "$computed"

echo "== testing the other units and properties"
# Cargo cannot leave out a test program, so a runner skips those that have run.
runner="[[ ' ${computing[*]} ${node_packages[*]//-/_} ' == *\" \$(basename \"\${0%-*}\") \"* ]] || exec \"\$0\" \"\$@\""
"$cargo" test --locked --workspace --no-fail-fast --config "target.'cfg(all())'.runner=['bash', '-c', '''$runner''']" || status=$?
exit "$status"
