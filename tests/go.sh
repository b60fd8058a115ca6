#!/usr/bin/env bash
# Checks the Go client, and tests it with real nodes and the race detector. Arguments are passed to `go test`.
# shellcheck source=common.sh
source "$(dirname "$0")/common.sh"

type -P go >/dev/null || { echo "go is missing; install Go" >&2 && exit 1; }
tests/tools.sh staticcheck
if [ -z "${RATELIMITER_BIN:-}" ]; then
  build --bin ratelimiter
  export RATELIMITER_BIN=$target/debug/ratelimiter
fi

# Tests that need other libraries are in modules of their own, so that the client requires none.
mapfile -t modules < <(find client/go -name go.mod -printf '%h\n' | sort)
# With the same flags for every command, the standard library is compiled once.
GOFLAGS="$(go env GOFLAGS) -race"
export GOFLAGS

echo "== checking"
unformatted=$(gofmt -l client/go)
[[ -z $unformatted ]] || { echo "not formatted; run gofmt -w on: $unformatted" >&2 && exit 1; }
for module in "${modules[@]}"; do
  (cd "$module" && go vet ./... && staticcheck ./...)
done
echo "lint: Go client, gofmt, go vet and staticcheck: ok"

# test_released_programs VERSION ARGUMENT…: runs the integration tests and the documented examples of a release with this
# library, and compiles its driver.
test_released_programs() {
  # The directory has a fixed name, so that Go's cache of builds applies.
  local version=$1 released=$target/go-released/$1
  shift
  rm -rf "$released"
  mkdir -p "$released"
  git archive "$(<"tests/releases/$version/commit")" client/go/{README.md,integration,internal} docs/guides/go.md |
    tar -x -C "$released"
  cp -r client/go/{go.mod,*.go,quoratetest} "$released/client/go"
  # Their modules name an older Go than this library. This flag lets Go raise it, as `go get` does for a user.
  local -x GOFLAGS="$GOFLAGS -mod=mod"
  go vet -C "$released/client/go" ./internal/driver
  go test -C "$released/client/go/integration" -count=1 ./... "$@"
}

echo "== testing"
# These tests mostly wait, so they run next to the others.
for version in ${NIGHTLY:+0.4.0} 0.5.0; do
  test_released_programs "$version" "$@" 2>&1 | sed "s/^/release $version: /"
done &
released_tests=$!
status=0 results=$target/go-results
: >"$results"
for module in "${modules[@]}"; do
  # Go's cache of results does not know that the node has changed.
  go test -C "$module" -count=1 ./... "$@" | tee -a "$results" || status=1
done
# Go succeeds if it selects no test.
grep '^ok' "$results" | grep -v 'no tests to run' >/dev/null || { echo "no test has passed" >&2 && status=1; }
wait "$released_tests" || status=1
exit "$status"
