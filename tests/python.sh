#!/usr/bin/env bash
# Checks the Python client and tests it with real nodes, in a virtual environment below target/python. Arguments are
# passed to pytest.
# shellcheck source=common.sh
source "$(dirname "$0")/common.sh"
folder=$target/python

type -P java >/dev/null || { echo "java is missing; install a JDK 25, which runs the recipe for Java" >&2 && exit 1; }
tests/tools.sh python
if [ -z "${RATELIMITER_BIN:-}" ]; then
  build --bin ratelimiter
  export RATELIMITER_BIN=$target/debug/ratelimiter
fi

echo "== installing the client and its tools"
# An environment keeps the Python that created it.
if [[ ! -x $folder/venv/bin/pip || $("$folder/venv/bin/python" --version) != "$(python3 --version)" ]]; then
  python3 -m venv --clear "$folder/venv"
fi
"$folder/venv/bin/pip" install --quiet 'client/python[test]'

export PATH=$folder/venv/bin:$PATH PYTHONDONTWRITEBYTECODE=1
cd client/python
echo "== checking"
ruff format --check --cache-dir "$folder/ruff" .
ruff check --cache-dir "$folder/ruff" .
mypy --cache-dir "$folder/mypy"
echo "== testing"
exec pytest -o "cache_dir=$folder/pytest" "$@"
