#!/usr/bin/env bash
# platforms.sh [TRIPLE…]: type-checks the node, the plugin and all that `make test` builds, by default for macOS and Linux on arm64.
# Nothing is linked or run. It downloads the standard library of each platform once, with rustup.
# shellcheck source=common.sh
source "$(dirname "$0")/common.sh"
# shellcheck source=units.sh
source tests/units.sh

(($#)) || set -- aarch64-apple-darwin aarch64-unknown-linux-gnu
for platform; do
  [[ -d $(rustc --print target-libdir --target "$platform") ]] || rustup target add "$platform"
done
# The crate `cc` would ask Xcode for its default flags.
export CRATE_CC_NO_DEFAULTS=1 CARGO_INCREMENTAL=0

check() {
  # A check reads no object files, so `true` can replace the C compiler and the archiver of the platform.
  env "CC_$platform=true" "CXX_$platform=true" "AR_$platform=true" \
    "$cargo" check --locked --keep-going --target-dir "$target/platforms" --target "$platform" "$@"
}

for platform; do
  check "${node_packages[@]/#/--package=}" --package=quorate-{kubectl,basics} --bins --tests --test basics
  # Without the features that only tests turn on.
  check --package quorate-node-platform
  echo "$platform ok"
done
echo "$# passed, 0 failed"
