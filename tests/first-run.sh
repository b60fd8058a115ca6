#!/usr/bin/env bash
# Runs the README's `make run` and its requests, in a copy of exactly the files that `docker build` gets. Unlike the
# build for tests, this one has only the features that the node itself asks for. Needs root, for a network namespace.
# shellcheck source=common.sh
source "$(dirname "$0")/common.sh"

need_root
tests/tools.sh faults
tests=$(test_program first_run "$@")
context=$target/docker-context
rm -rf "$context"
tests/docker-context.sh "$context"
# The namespace has no network from which to download.
"$cargo" fetch --locked
export CARGO_TARGET_DIR=$target
# A user builds without Clippy.
unset RUSTC_WORKSPACE_WRAPPER
CHECKOUT=$context isolated "$tests" "$@"
