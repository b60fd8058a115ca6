#!/usr/bin/env bash
# Builds the previous release from the history of this repository, for tests of upgrades and rollbacks. Afterwards
# target/upgrade contains ratelimiter, quorate-operator, and the chart in `quorate`.
set -euo pipefail
cd "$(dirname "$0")/.."
cargo=${CARGO:-cargo}
target=${CARGO_TARGET_DIR:-$PWD/target}

# The last commit of 0.1.0. Each release names its predecessor here.
commit=f76de2e3172a5a518b114c58348744bc09105efb
output=$target/upgrade

[[ $(cat "$output/commit" 2>/dev/null) != "$commit" ]] || exit 0
git cat-file -e "$commit^{commit}" 2>/dev/null || { echo "this clone has no history of the previous release; fetch it with: git fetch --unshallow" >&2; exit 1; }
echo "== building the previous release"
rm -rf "$output"
mkdir -p "$output/source"
git archive "$commit" | tar -x -C "$output/source"
# It uses the libraries that tests/programs.sh has compiled. For that it needs the same versions, profiles and features.
# Cargo enables the features of all selected packages, so a package that is never built depends on the current programs.
cp Cargo.lock "$output/source"
sed -i '/^\[profile/,$d; s/^members = \[/&"current", /' "$output/source/Cargo.toml"
sed -n '/^\[profile/,$p' Cargo.toml >>"$output/source/Cargo.toml"
install -D /dev/null "$output/source/current/src/lib.rs"
cat >"$output/source/current/Cargo.toml" <<END
package = { name = "current", edition = "2024" }
[dependencies]
quorate-node = { path = "$PWD/node" }
quorate-operator = { path = "$PWD/operator", features = ["libraries-of-tests"] }
END
"$cargo" build --manifest-path "$output/source/Cargo.toml" --target-dir "$target" --bins \
  --package quorate-node@0.1.0 --package quorate-operator@0.1.0 --package current
mv "$target/debug/ratelimiter" "$target/debug/quorate-operator" "$output/source/helm/quorate" "$output"
rm -rf "$output/source"
echo "$commit" >"$output/commit"
