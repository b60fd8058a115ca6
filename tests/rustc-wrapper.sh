#!/usr/bin/env bash
# The RUSTC_WRAPPER of the tests' builds, which makes them shorter.

# Unit tests are not optimized. A crate's unit tests contain a second copy of the
# crate, and optimizing that copy takes longer than it saves. Cargo's profiles cannot tell a crate from its unit tests.
# The reference model and the auditor are exceptions, because their random histories run for minutes.
if [[ " $* " == *" --crate-name quorate_"*" --test "* && ! $CARGO_CRATE_NAME =~ ^quorate_(model|auditor)$ ]]; then
  set -- "$@" -C opt-level=0
fi
# A first build fills no incremental cache: that option is replaced by a default. With CARGO_INCREMENTAL=0, the next build would begin afresh.
[[ -z ${IS_FIRST_BUILD:-} ]] || set -- "${@/#incremental=*/rpath=no}"
# With huge pages, the compiler's allocator has fewer page faults, which are slow in a virtual machine.
[[ ! -d /sys/kernel/mm/transparent_hugepage ]] || export MALLOC_CONF=${MALLOC_CONF:-thp:always,metadata_thp:always}
exec "$@"
