#!/usr/bin/env bash
# Runs the tests in tests/system/faults, which break what a process depends on: clocks, networks, disks, connections.
# They need root. They run in their own network and mount namespaces, so the host stays unchanged even if they fail.
# shellcheck source=common.sh
source "$(dirname "$0")/common.sh"

need_root
tests/tools.sh faults seaweedfs
tests=$(test_program faults "$@")
isolated "$tests" --test-threads 32 "$@"
