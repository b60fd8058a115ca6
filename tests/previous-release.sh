#!/usr/bin/env bash
# Builds the previous release, or the one that PREVIOUS names, from the history of this repository, for tests of upgrades
# and rollbacks. Prints the folder that contains its ratelimiter, its quorate-operator, and its chart in `quorate`.
# With --optimized, for the benchmark, the folder contains only the ratelimiter, built as the release was.
# shellcheck source=common.sh
source "$(dirname "$0")/common.sh"

version=${PREVIOUS:-0.5.0}
if [[ ! -f tests/releases/$version/commit ]]; then
  echo "PREVIOUS: $version is not a release; use one of: $(cd tests/releases && echo [0-9]*)" >&2
  exit 1
fi
commit=$(<"tests/releases/$version/commit")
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
# It is compiled only once.
export CARGO_INCREMENTAL=0
# With a target directory of its own, it does not replace the programs that other tests are running.
build_release() {
  CARGO_BUILD_BUILD_DIR=${CARGO_BUILD_BUILD_DIR:-$target} "$cargo" build --manifest-path "$source/Cargo.toml" \
    --target-dir "$source/target" --bins --package "quorate-node@$version" "$@"
}

# A release keeps its own Raft library, with the crates that belong to it, and its own allocator. A mixed cluster must show that two
# versions of Raft work together, and Cargo allows only one version of each in a build.
own='^(openraft.*|quorum-set|base2histogram|mimalloc|libmimalloc-sys)$'

# Prints our lock file, with the release's entries for its own libraries and for those of which we have no compatible version.
# prost accepts several versions of itertools. With the release's entry, it and everything that uses it would be compiled again.
merged_lock_file() {
  awk -v RS= -v ORS='\n\n' -F '"' -v own="$own" '
    { split($4, version, "."); library = $2 " " (version[1] == 0 ? "0." version[2] : version[1]) }
    NR == FNR { if ($2 !~ own) { shared[library]; print }; next }
    !(library in shared) && $2 != "" && $2 != "itertools"
  ' Cargo.lock "$source/Cargo.lock"
}

# shared_libraries KINDS: prints our direct dependencies of these kinds, with their features, as lines of a manifest.
shared_libraries() {
  "$cargo" tree --locked --workspace --edges "$1" --depth 1 --no-dedupe --prefix none --format '{p} {f}' | sort -u |
    awk -v own="$own" 'NF && $1 !~ /^quorate-/ && $1 !~ own {
      sub(/ \(proc-macro\)/, ""); sub(/\+.*/, "", $2); gsub(/[^,]+/, "\"&\"", $3)
      printf "%s = { version = \"=%s\", default-features = false, features = [%s] }\n", $1, substr($2, 2), $3
    }'
}

if [[ $optimized ]]; then
  # With its own profile, configuration and versions of libraries: a gain from newer ones belongs to the newer release.
  (cd "$source" && build_release --locked --release)
  mv "$source/target/release/ratelimiter" "$output"
else
  # It uses the other libraries as they are compiled for this version. For that it needs the same versions, profiles and features.
  # Cargo enables the features of all selected packages, so a package that is never built depends on these libraries.
  merged_lock_file >"$source/merged.lock"
  mv "$source/merged.lock" "$source/Cargo.lock"
  sed -i '/^\[profile/,$d; s/^members = \[/&"current", /' "$source/Cargo.toml"
  # This feature only saves memory, and with it hyper and everything that uses it would be compiled again.
  sed -i '/^smallvec /s/, "union"//' "$source/Cargo.toml"
  # The release's own crates and its Raft library are not optimized: that would take longer than its tests run.
  sed -n '/^quorate-/d; /^openraft/d; /^\[profile/,$p' Cargo.toml >>"$source/Cargo.toml"
  install -D /dev/null "$source/current/src/lib.rs"
  {
    printf 'package = { name = "current", edition = "2024" }\nlints.cargo.unused_dependencies = "allow"\n[dependencies]\n'
    shared_libraries normal,dev
    echo '[build-dependencies]'
    shared_libraries build
  } >"$source/current/Cargo.toml"
  # Nodes up to 0.4.0 fill tables of 3 million entries in base2histogram when they start.
  build_release --package "quorate-operator@$version" --package current --config profile.dev.package.base2histogram.opt-level=3
  mv "$source"/target/debug/{ratelimiter,quorate-operator} "$source/helm/quorate" "$output"
fi
rm -rf "$source"
echo "$commit" >"$output/commit"
