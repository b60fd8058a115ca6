#!/usr/bin/env bash
# The RUSTC_WRAPPER of tests/units.sh: compiles unit tests without optimization. A crate's unit tests contain a second copy of the
# crate, and optimizing that copy takes longer than it saves. Cargo's profiles cannot tell a crate from its unit tests.
# The reference model is the exception, because its random histories run for minutes.
if [[ " $* " == *" --crate-name quorate_"*" --test "* && $CARGO_CRATE_NAME != quorate_model ]]; then
  set -- "$@" -C opt-level=0
fi
exec "$@"
