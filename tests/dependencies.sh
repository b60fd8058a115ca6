#!/usr/bin/env bash
# Checks the licences, sources and known vulnerabilities of all dependencies (deny.toml), the workflows of GitHub, and
# compose.yaml.
# Installs cargo-deny below target/tools: as a binary if micromamba is there, else by building it, in some minutes.
set -euo pipefail
cd "$(dirname "$0")/.."
version=0.19.0
cargo=${CARGO:-cargo}
tools=$(realpath -m "${CARGO_TARGET_DIR:-target}")/tools
deny=$tools/deny/bin/cargo-deny

if [ ! -x "$deny" ]; then
  echo "== installing cargo-deny $version in $tools/deny"
  { command -v micromamba >/dev/null &&
    micromamba create --yes --quiet --prefix "$tools/deny" --channel conda-forge "cargo-deny=$version" >&2; } ||
    "$cargo" install "cargo-deny@$version" --locked --debug --root "$tools/deny"
fi

"$deny" --locked check licenses bans sources
report=$("$deny" --locked check advisories 2>&1) || true
if [[ $report == *"failed to fetch advisory database"* ]]; then
  echo "the current list of vulnerabilities could not be fetched; trying this machine's last copy"
  report=$("$deny" --locked check --disable-fetch advisories 2>&1) || true
fi
if [[ $report == *"failed to open advisory database"* ]]; then
  echo "advisories NOT checked: this machine has no copy of the list"
else
  echo "$report"
  [[ $report == *"advisories ok"* ]]
fi

go run github.com/rhysd/actionlint/cmd/actionlint@v1.7.12
echo "workflows ok"

if docker compose version >/dev/null 2>&1; then
  compose=(docker compose)
else
  tests/conda.sh "$tools/compose" docker-compose=5.5.1
  compose=("$tools/compose/bin/docker-compose")
fi
"${compose[@]}" --file compose.yaml config --quiet
echo "compose.yaml ok"
