#!/usr/bin/env bash
# Checks the Python client and tests it with real nodes. Installs the Debian packages that are missing, and everything
# else below target/python. Arguments are passed to pytest.
set -euo pipefail
cd "$(dirname "$0")/.."
cargo=${CARGO:-cargo}
folder=$PWD/target/python

missing=()
command -v curl >/dev/null || missing+=(curl)
python3 -c 'import ensurepip, venv' 2>/dev/null || missing+=(python3-venv)
if [ ${#missing[@]} -gt 0 ]; then
  [ "$(id -u)" = 0 ] || { echo "install ${missing[*]} first, or run this as root" >&2; exit 1; }
  echo "== installing ${missing[*]}"
  apt-get update -qq
  DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "${missing[@]}"
fi

if [ -z "${RATELIMITER_BIN:-}" ]; then
  echo "== building the program that the tests start"
  tests/programs.sh
  export RATELIMITER_BIN=${CARGO_TARGET_DIR:-$PWD/target}/debug/ratelimiter
fi

echo "== installing the client and its tools"
[ -x "$folder/venv/bin/pip" ] || python3 -m venv --clear "$folder/venv"
"$folder/venv/bin/pip" install --quiet 'client/python[test]'

export PATH=$folder/venv/bin:$PATH PYTHONDONTWRITEBYTECODE=1
cd client/python
echo "== checking"
ruff format --check --cache-dir "$folder/ruff" .
ruff check --cache-dir "$folder/ruff" .
mypy --cache-dir "$folder/mypy"
echo "== testing"
exec pytest -o "cache_dir=$folder/pytest" "$@"
