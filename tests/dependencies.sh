#!/usr/bin/env bash
# Checks the licences and sources of all dependencies (deny.toml), the workflows of GitHub, and compose.yaml.
# With the argument `advisories` it checks the dependencies for known vulnerabilities instead. That needs today's list
# from the internet, and fails without it.
# shellcheck source=common.sh
source "$(dirname "$0")/common.sh"

tests/tools.sh lint
[[ ${1:-} != advisories ]] || exec cargo-deny --locked check advisories

cargo-deny --locked check licenses bans sources
actionlint
echo "workflows ok"
docker-compose --file compose.yaml config --quiet
echo "compose.yaml ok"
