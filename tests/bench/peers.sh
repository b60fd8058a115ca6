#!/usr/bin/env bash
# peers.sh FOLDER: installs the rate limiters that `make bench ONLY=peers` and `ONLY=redis` measure, in FOLDER/bin.
set -euo pipefail
mkdir -p "$1"
folder=$(realpath "$1")

[ -x "$folder/bin/throttlecrab-server" ] || {
  echo "== installing throttlecrab-server"
  "${CARGO:-cargo}" install throttlecrab-server@0.4.40 --locked --root "$folder"
}
[ -x "$folder/bin/service_cmd" ] || {
  command -v go >/dev/null || { echo "install Go, which builds envoyproxy/ratelimit" >&2; exit 1; }
  echo "== installing envoyproxy/ratelimit"
  # It has no releases.
  GOBIN=$folder/bin go install github.com/envoyproxy/ratelimit/src/service_cmd@latest
}
