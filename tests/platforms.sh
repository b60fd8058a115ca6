#!/usr/bin/env bash
# platforms.sh [CARGO-ARGUMENT…]: type-checks the code for macOS and Linux on arm64. Nothing is linked or run.
# The arguments select packages and targets, as in `--workspace --lib`; default: the node and the plugin.
# With `--target TRIPLE` among them, it checks only that platform.
# shellcheck source=common.sh
source "$(dirname "$0")/common.sh"

selection=() platforms=()
while (($#)); do
  case $1 in
  --target) platforms+=("${2:?--target needs a triple}") && shift ;;
  *) selection+=("$1") ;;
  esac
  shift
done
((${#selection[@]})) || selection=(--package quorate-node --package quorate-kubectl)
((${#platforms[@]})) || platforms=(aarch64-apple-darwin aarch64-unknown-linux-gnu)

tests/tools.sh cross
PATH=$target/tools/cross/bin:$PATH
# A stable Cargo needs this for `-Z build-std`.
export RUSTC_BOOTSTRAP=1
# The crate `cc` would ask Xcode for its default flags.
export CRATE_CC_NO_DEFAULTS=1

for platform in "${platforms[@]}"; do
  # A check reads no object files, so `true` can replace the C compiler and the archiver of the platform.
  env "CC_$platform=true" "CXX_$platform=true" "AR_$platform=true" \
    cargo check -Z build-std --locked --target-dir "$target/platforms" --target "$platform" "${selection[@]}"
  echo "$platform ok"
done
