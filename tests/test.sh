#!/usr/bin/env bash
# `make test`: the unit and property tests of the node, and the clusters of tests/basics.
# It also runs on macOS, so this script and those that it uses need only Bash 3.2 and POSIX tools.
# shellcheck source=common.sh
source "$(dirname "$0")/common.sh"
# shellcheck source=units.sh
source tests/units.sh

[[ -d $target/debug ]] || export IS_FIRST_BUILD=1
echo "== building the node and its tests"
build --bin ratelimiter --test basics
status=0
# Nothing of quorate-system-tests is built. With it, each library has the same features as with `--workspace`.
"$cargo" test --locked --no-fail-fast "${node_packages[@]/#/--package=}" --package quorate-system-tests --lib || status=$?

echo "== testing real clusters"
"$cargo" test --locked --workspace --test basics -- --test-threads 4 || status=$?
((status)) || echo "== passed; on Linux, 'make test-all' adds the operator, the simulation and more clusters"
exit "$status"
