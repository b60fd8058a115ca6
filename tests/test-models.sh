#!/usr/bin/env bash
# Runs the reference model, the auditor, the simulation and the operator's model of a cluster.
# They wait for no real time, so the gate runs them at the lowest priority.
# shellcheck source=common.sh
source "$(dirname "$0")/common.sh"
# shellcheck source=units.sh
source tests/units.sh

run_workspace_tests only "${model_tests[@]}"
