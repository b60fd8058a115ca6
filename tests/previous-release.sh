#!/usr/bin/env bash
# Builds the previous release, or the one that PREVIOUS names, from the history of this repository, for tests of upgrades
# and rollbacks. Prints the folder that contains its ratelimiter, its quorate-operator, and its chart in `quorate`.
# With --optimized, for the benchmark, the folder contains only the ratelimiter, built as the release was.
# shellcheck source=common.sh
source "$(dirname "$0")/common.sh"

version=${PREVIOUS:-0.4.0}
case $version in
0.1.0) commit=f76de2e3172a5a518b114c58348744bc09105efb ;;
0.2.0) commit=66ecf3f90ed46bdf9f18994290aa571964881231 ;;
0.3.0) commit=c09aee456be746939a98837d2402dd9e00fc4942 ;;
0.4.0) commit=0c8aef622b7480f3faf61de8b2af95069fa19c96 ;;
*) echo "PREVIOUS: $version is not a release; use 0.1.0, 0.2.0, 0.3.0 or 0.4.0" >&2 && exit 1 ;;
esac
case ${1:-} in
"") optimized= ;;
--optimized) optimized=yes ;;
*) echo "usage: $0 [--optimized]" >&2 && exit 1 ;;
esac
output=$target/releases/$version${optimized:+-optimized}
echo "$output"
exec >&2
mkdir -p "$target/releases"
exec 9>"$output.lock"
flock 9

[[ $(cat "$output/commit" 2>/dev/null) != "$commit" ]] || exit 0
if ! git cat-file -e "$commit^{commit}" 2>/dev/null; then
  echo "this clone has no history of release $version; fetch it with: git fetch --unshallow"
  exit 1
fi
echo "== building release $version"
rm -rf "$output"
source=$output/source
mkdir -p "$source"
git archive "$commit" | tar -x -C "$source"

# A release is not linted again.
unset RUSTC_WORKSPACE_WRAPPER
# With a target directory of its own, it does not replace the programs that other tests are running.
build_release() {
  CARGO_BUILD_BUILD_DIR=${CARGO_BUILD_BUILD_DIR:-$target} "$cargo" build --manifest-path "$source/Cargo.toml" \
    --target-dir "$source/target" --bins --package "quorate-node@$version" "$@"
}

if [[ $optimized ]]; then
  # With its own profile, configuration and versions of libraries: a gain from newer ones belongs to the newer release.
  (cd "$source" && build_release --locked --release)
  mv "$source/target/release/ratelimiter" "$output"
else
  # It uses the libraries that are compiled for this version. For that it needs the same versions, profiles and features.
  # Cargo enables the features of all selected packages, so a package that is never built depends on all current crates.
  cp Cargo.lock "$source"
  sed -i '/^\[profile/,$d; s/^members = \[/&"current", /' "$source/Cargo.toml"
  # With the same relative path and times of its files, Cargo takes the stand-in for the one that it has compiled.
  cp -a node/base2histogram "$source/node"
  sed -n '/^\[patch/,/^$/p' Cargo.toml >>"$source/Cargo.toml"
  # The release's own crates are not optimized: that would take longer than its tests run.
  sed -n '/^quorate-/d; /^\[profile/,$p' Cargo.toml >>"$source/Cargo.toml"
  install -D /dev/null "$source/current/src/lib.rs"
  {
    printf 'package = { name = "current", edition = "2024" }\n[dependencies]\n'
    for crate in client node operator tests/{bench,fuzz,harness,kubernetes,simulation}; do
      echo "$(sed -n '0,/^name = "\(.*\)"/s//\1/p' "$crate/Cargo.toml") = { path = \"$PWD/$crate\" }"
    done
    # It has no library to depend on.
    sed -n '/dependencies]$/,/^$/s/\.workspace = true//p' tests/system/Cargo.toml | grep -v '^quorate-' |
      while read -r library; do grep "^$library = " Cargo.toml; done
  } >"$source/current/Cargo.toml"
  build_release --package "quorate-operator@$version" --package current
  mv "$source"/target/debug/{ratelimiter,quorate-operator} "$source/helm/quorate" "$output"
fi
rm -rf "$source"
echo "$commit" >"$output/commit"
