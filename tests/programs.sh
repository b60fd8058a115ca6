#!/usr/bin/env bash
# Builds the programs that tests start, in target/debug.
# shellcheck source=common.sh
source "$(dirname "$0")/common.sh"

build "${programs[@]}"
