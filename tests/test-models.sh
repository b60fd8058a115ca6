#!/usr/bin/env bash
# Runs the reference model, the auditor, the simulation and the operator's model of a cluster.
# They wait for no real time, so the gate runs them at the lowest priority.
# shellcheck source=common.sh
source "$(dirname "$0")/common.sh"
# shellcheck source=units.sh
source tests/units.sh

status=0
# Nothing of quorate-system-tests is built. With it, each library has the same features as with `--workspace`.
"$cargo" test --locked --no-fail-fast "${model_packages[@]/#/--package=}" --package quorate-system-tests --lib || status=$?
"$cargo" test --locked --workspace --no-fail-fast "${model_tests[@]/#/--test=}" || status=$?
exit "$status"
