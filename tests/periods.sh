#!/usr/bin/env bash
# Compares the periods of calendar limits with those of Python's zoneinfo. With NIGHTLY=1 it does so for every time zone.
# shellcheck source=common.sh
source "$(dirname "$0")/common.sh"

tests/tools.sh periods
tests=$(test_program periods "$@")
PYTHONPATH=$target/tools/tzdata "$tests" "$@"
