#!/usr/bin/env bash
# Runs the cases in tests/clients through all client libraries. Arguments are passed to pytest: `-k 'rust and answers'`.
# DRIVERS names the drivers to build, by default "go typescript rust". With RATELIMITER_BIN, the node is not built.
# The nodes are those of this tree and of the previous release. PREVIOUS=0.4.0 or 0.3.0 runs only the topics for that release.
# With CHECK_DURATIONS=1, it instead measures how fast the libraries fail open. That needs an idle machine.
# shellcheck source=common.sh
source "$(dirname "$0")/common.sh"
folder=$target/clients
mkdir -p "$folder"

if [ -z "${RATELIMITER_BIN:-}" ]; then
  build --bin ratelimiter
  export RATELIMITER_BIN=$target/debug/ratelimiter
fi
if [[ ${CHECK_DURATIONS:-} ]]; then
  selection=(--capture=no load_under_faults.py test_workers.py)
else
  previous=$(tests/previous-release.sh)
  export NODE_RELEASES=${PREVIOUS:-current ${previous##*/}}
  selection=()
fi

for driver in ${DRIVERS-go typescript rust}; do
  case $driver in
  # With the flags of images/tool, so that Go compiles its standard library once.
  go) CGO_ENABLED=0 go build -C client/go -trimpath -o "$folder/go-driver" ./internal/driver ;;
  typescript) tests/tools.sh typescript-client ;;
  rust) build --example driver ;;
  *) echo "DRIVERS: $driver is not a driver that needs a build; use go, typescript or rust" >&2 && exit 1 ;;
  esac
done

if ! cmp -s tests/clients/requirements.txt "$folder/venv/requirements.txt" ||
  [[ $("$folder/venv/bin/python" --version) != "$(python3 --version)" ]]; then
  echo "== installing the runner's packages"
  tests/tools.sh python
  python3 -m venv --clear "$folder/venv"
  "$folder/venv/bin/pip" install --quiet --requirement tests/clients/requirements.txt
  cp tests/clients/requirements.txt "$folder/venv"
fi

export CARGO_TARGET_DIR=$target PYTHONDONTWRITEBYTECODE=1
cd tests/clients
exec "$folder/venv/bin/pytest" --quiet -o "cache_dir=$folder/pytest" "${selection[@]}" "$@"
