#!/usr/bin/env bash
# library-apis.sh [go|python|rust]…: fails if a change of these client libraries, or of all three, can break a program that was
# written for the previous release. tests/typescript.sh compares the types of the fourth.
# shellcheck source=common.sh
source "$(dirname "$0")/common.sh"

version=0.5.0
folder=$target/library-apis
released=$folder/released
rm -rf "$released"
mkdir -p "$released"
git archive "$(<"tests/releases/$version/commit")" | tar -x -C "$released"

fail() {
  printf '%s\n' "$@" >&2
  exit 1
}

# go_shapes TREE: prints the structs and interfaces of all public packages that can get no further member.
go_shapes() (
  cd "$1/client/go"
  # shellcheck disable=SC2016 # a template of Go
  go list -f '{{range .GoFiles}} "{{$.Dir}}/{{.}}"{{end}}' ./... | grep -v /client/go/internal/ | xargs -L 1 "$folder/go-shapes" | sort
)

compare_go() {
  local module changes
  tests/tools.sh apidiff
  # With the flags of images/tool, so that Go compiles its standard library once.
  local -x CGO_ENABLED=0 GOFLAGS="-trimpath -buildvcs=false"
  module=$(go list -C client/go -m)
  (cd "$released/client/go" && apidiff -m -w "$folder/go.api" "$module")
  # Its exit status is 0 whatever it finds.
  changes=$(cd client/go && apidiff -m -incompatible "$folder/go.api" "$module")
  [[ -z $changes ]] || fail "the Go client breaks programs for $version:" "$changes"

  go build -C tests/releases/go-shapes -o "$folder/go-shapes" .
  # A program that was built with -trimpath does not know where the standard library is.
  local -x GOROOT
  GOROOT=$(go env GOROOT)
  go_shapes "$released" >"$folder/go.shapes"
  changes=$(go_shapes . | comm -23 "$folder/go.shapes" -)
  [[ -z $changes ]] || fail "these Go types of $version must keep exactly these members; add a new type instead:" "$changes"
}

compare_python() {
  tests/tools.sh griffe
  PYTHONPATH=$target/tools/griffe python3 -B tests/releases/python_api.py {"$released",.}/client/python/src
}

# rust_api TREE FILE: describes the crate. cargo-semver-checks would do that with the newest dependencies, and compile them twice.
rust_api() {
  # Both versions write this file, and Cargo would take it for up to date.
  rm -f "$folder/build/doc/quorate_client.json"
  # The format is unstable, so cargo-semver-checks sets the same variable.
  RUSTC_BOOTSTRAP=1 "$cargo" rustdoc --locked --quiet --manifest-path "$1/client/Cargo.toml" --lib --target-dir "$folder/build" \
    -Z unstable-options --output-format json -- --document-private-items --document-hidden-items --cap-lints allow
  cp "$folder/build/doc/quorate_client.json" "$2"
}

compare_rust() {
  tests/tools.sh semver-checks
  rust_api "$released" "$folder/released.json"
  rust_api . "$folder/current.json"
  # By their numbers, each 0.x release would be a major one, which may break anything.
  cargo-semver-checks semver-checks --release-type minor --baseline-rustdoc "$folder/released.json" --current-rustdoc "$folder/current.json"
}

(($#)) || set -- go python rust
for library; do
  case $library in
  go) compare_go ;;
  python) compare_python ;;
  rust) compare_rust ;;
  *) fail "$library is not a library; use go, python or rust" ;;
  esac
  echo "lint: $library client, compatible with $version: ok"
done
