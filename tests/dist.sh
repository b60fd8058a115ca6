#!/usr/bin/env bash
# Packages programs that are already built as a release does, and installs the results outside the checkout, up to a
# first decision. PROGRAMS is their directory; default: target/debug. Needs Helm, Git, binutils, Python 3 with venv, Go,
# Node.js with npm, and tsc.
set -euo pipefail
cd "$(dirname "$0")/.."
repository=$PWD
programs=$(realpath "${PROGRAMS:-${CARGO_TARGET_DIR:-target}/debug}")
version=$(release/version)
registry=registry.example:5000/acme
url=https://git.example/acme/quorate
names=(ratelimiter quorate-operator kubectl-quorate)

work=$(mktemp -d)
dist=$work/dist
node=
stop() {
  if [[ -n $node ]]; then
    kill -KILL "$node" 2>/dev/null || true
    wait "$node" 2>/dev/null || true
  fi
  rm -rf "$work"
}
trap stop EXIT
cd "$work"
unset PYTHONPATH NODE_PATH ARCHIVES "${!GIT_@}"

passed=0 failed=0
# check FUNCTION: runs it until its first failing command. In a condition, Bash would ignore `set -e`.
check() {
  set +e
  (set -e; "$1") >"$work/check.log" 2>&1
  local status=$?
  set -e
  if [[ $status == 0 ]]; then
    passed=$((passed + 1))
    echo "ok      $1"
  else
    failed=$((failed + 1))
    echo "FAILED  $1"
    sed 's/^/        /' "$work/check.log"
  fi
}

fail() { echo "$*" >&2; exit 1; }

# same ACTUAL EXPECTED
same() { [[ $1 == "$2" ]] || fail "expected:"$'\n'"$2"$'\n'"found:"$'\n'"$1"; }

# refused MESSAGE COMMAND…
refused() {
  local output
  if output=$("${@:2}" 2>&1); then fail "accepted: ${*:2}"; fi
  [[ $output == *"$1"* ]] || fail "expected '$1' in: $output"
}

# Prints the distinct names of our images in the standard input.
images() { grep -oE '[a-z0-9.:/-]*/(operator|ratelimiter)(:[0-9][0-9a-z.-]*)?("|$)' | tr -d '"' | sort -u; }

release_has_all_files_and_none_of_an_earlier_one() {
  local expected=("${names[@]/%/-$architecture.tar.gz}" "quorate-$version.tgz" "quorate_client-$version-py3-none-any.whl"
    "quorate-client-$version.tgz" "quorate-client-go-$version.tar.gz" install.yaml quorate.yaml SHA256SUMS)
  same "$(find "$dist" -type f -printf '%f\n' | sort)" "$(printf '%s\n' "${expected[@]}" | sort)"
}

checksums_match_and_cover_every_file() {
  cd "$dist"
  sha256sum --check --strict SHA256SUMS
  same "$(cut -c 67- SHA256SUMS | sort)" "$(find . -type f ! -name SHA256SUMS -printf '%f\n' | sort)"
}

archives_contain_a_stripped_program_and_the_licence() {
  local name sections
  for name in "${names[@]}"; do
    same "$(tar --extract --verbose --file "$dist/$name-$architecture.tar.gz")" "LICENSE"$'\n'"$name"
    sections=$(readelf --section-headers --wide "$name")
    [[ $sections != *.symtab* && $sections != *.debug_info* ]] || fail "$name is not stripped"
    [[ $("./$name" --version) == *" $version" ]] || fail "$name does not report version $version"
  done
}

krew_manifest_names_the_archive_of_the_plugin() {
  local archive=kubectl-quorate-$architecture.tar.gz
  same "$(sed -n 's/^ *uri: //p' "$dist/quorate.yaml")" "$url/releases/download/v$version/$archive"
  same "$(sed -n 's/^ *sha256: //p' "$dist/quorate.yaml")  -" "$(sha256sum <"$dist/$archive")"
}

chart_and_its_crd_use_only_images_of_the_registry() {
  same "$(helm template quorate "$dist/quorate-$version.tgz" | images)" \
    "$registry/operator:$version"$'\n'"$registry/ratelimiter"
  # Also what `helm template` does not print, such as the notes.
  tar --extract --file "$dist/quorate-$version.tgz"
  if grep -rE 'quorate/(operator|ratelimiter)\b' quorate; then fail "the chart names an image without the registry"; fi
}

install_yaml_uses_only_images_of_the_registry() {
  same "$(images <"$dist/install.yaml")" "$registry/operator:$version"$'\n'"$registry/ratelimiter"
  diff <(sed "s|$registry/|quorate/|; /^#/d" "$dist/install.yaml") <(sed '/^#/d' "$repository/manifests/install.yaml")
}

tag_must_match_the_version() {
  same "$("$repository/release/version" "v$version")" "$version"
  refused "the tag is" "$repository/release/version" "v$version-rc.1"
  refused "the tag is" "$repository/release/version" "$version"
}

clients_must_match_the_version() {
  local file
  for file in client/python/pyproject.toml client/typescript/package{,-lock}.json client/go/go.mod; do
    rm -rf changed
    cp -R clone changed
    sed -i "s/\"$version\"/\"0.0.1\"/; s|^module .*|&/v9|" "changed/$file"
    refused "in $file is" changed/release/version
  done
}

go_tag_is_pushed_to_the_commit_of_the_release() {
  clone/release/publish-go
  same "$(git -C origin.git rev-parse "client/go/v$version")" "$(git -C clone rev-parse "v$version^{commit}")"
}

invalid_settings_are_refused() {
  export DIST=$work/refused PROGRAMS=$work/old
  refused "use HOST/NAMESPACE" env REGISTRY=acme "$repository/release/dist"
  refused "use HOST/NAMESPACE" env REGISTRY=registry.example/Acme "$repository/release/dist"
  refused "nested path" env REGISTRY=docker.io/acme/charts "$repository/release/dist"
  refused "does not exist" env REGISTRY= "$repository/release/dist"
  mkdir old
  printf '#!/bin/sh\necho ratelimiter 0.0.1\n' >old/ratelimiter
  chmod +x old/ratelimiter
  refused "not version $version" env REGISTRY= "$repository/release/dist"
}

node_from_the_archive_becomes_ready() {
  local deadline=$((SECONDS + 60))
  until python3 -c 'import http.client, sys
connection = http.client.HTTPConnection("127.0.0.1", int(sys.argv[1]), timeout=5)
connection.request("GET", "/ready")
sys.exit(connection.getresponse().status != 200)' "${ports[3]}" 2>/dev/null; do
    if ! kill -0 "$node" || ((SECONDS > deadline)); then fail "the node did not start: $(cat node.log)"; fi
    sleep 0.1
  done
}

# first_decision NAME REQUIREMENT: installs the client in a new virtual environment, and counts a request of client NAME.
first_decision() {
  python3 -m venv --without-pip "$1"
  python3 -m pip --python "$1/bin/python" install --quiet --no-compile "$2"
  same "$(no_proxy=127.0.0.1 "$1/bin/python" -c 'import importlib.metadata, quorate, sys
with quorate.Client(sys.argv[1], on_unavailable="raise") as client:
    decision = client.check(sys.argv[2])
print(importlib.metadata.version("quorate-client"), decision.admitted, decision.remaining)' \
    "http://127.0.0.1:${ports[0]}" "$1")" "$version True 9"
}

python_client_from_the_wheel_gets_a_decision() {
  first_decision from-wheel "$dist/quorate_client-$version-py3-none-any.whl"
}

python_client_from_a_git_url_gets_a_decision() {
  first_decision from-git "git+file://$work/origin.git@v$version#subdirectory=client/python"
}

# guide_commands WORD: prints the block of commands in the installation guide that contains WORD.
guide_commands() {
  awk -v RS='```' -v word="$1" 'sub(/^sh\n/, "") && index($0, word)' "$repository/docs/guides/install.md" | grep .
}

# go_project NAME: enters a new module with a program. It gets no settings and modules from this machine, and no proxy.
go_project() {
  mkdir "$1"
  cd "$1"
  unset GOPRIVATE GONOPROXY GONOSUMDB
  export GOENV=$work/$1.env GIT_CONFIG_GLOBAL=$work/$1.gitconfig GOMODCACHE=$work/$1.modules GOFLAGS=-modcacherw GOPROXY=off
  go mod init "$1"
  cat >main.go <<'GO'
package main

import (
	"context"
	"fmt"
	"log"
	"os"

	quorate "example.com/quorate.git/client/go"
)

func main() {
	client, err := quorate.New(quorate.Config{URLs: os.Args[1:2]})
	if err != nil {
		log.Fatal(err)
	}
	decision, err := client.Check(context.Background(), quorate.Request{ClientID: os.Args[2]})
	if err != nil {
		log.Fatal(err)
	}
	remaining, _ := decision.Remaining("")
	fmt.Println(decision.Admitted, remaining)
}
GO
}

go_client_from_a_git_url_gets_a_decision() {
  go_project go-from-git
  guide_commands 'go get' | sed "s|REPOSITORY_URL|file://$work/origin.git|" | bash -e
  same "$(go list -m all)" "go-from-git"$'\n'"example.com/quorate.git/client/go v$version"
  cmp "$(go list -m -f '{{.Dir}}' example.com/quorate.git/client/go)/LICENSE" "$repository/LICENSE"
  same "$(go run . "http://127.0.0.1:${ports[0]}" go-from-git)" "true 9"
}

go_client_from_the_archive_gets_a_decision() {
  go_project go-from-archive
  cp "$dist/quorate-client-go-$version.tar.gz" .
  guide_commands 'go mod edit' | grep -v '^curl ' | bash -e
  cmp quorate-client-go/LICENSE "$repository/LICENSE"
  same "$(go run . "http://127.0.0.1:${ports[0]}" go-from-archive)" "true 9"
}

npm_tarball_installs_alone_and_has_the_licence() {
  mkdir npm
  cd npm
  echo '{}' >package.json
  npm install --offline --engine-strict --no-audit --no-fund "$dist/quorate-client-$version.tgz"
  same "$(ls node_modules)" quorate-client
  same "$(LC_ALL=C ls node_modules/quorate-client)" $'LICENSE\nREADME.md\ndist\npackage.json'
  cmp node_modules/quorate-client/LICENSE "$repository/LICENSE"
}

# typescript_decision m|c: compiles a program as an ES module or as CommonJS, and counts a request with it.
typescript_decision() {
  cd npm
  cat >"main.$1ts" <<TYPESCRIPT
import { Client } from "quorate-client";

const client = new Client("http://127.0.0.1:${ports[0]}", { onUnavailable: "throw" });
client.check("from-$1js").then((decision) => {
  console.log(decision.admitted, decision.limits[0].remaining);
  // @ts-expect-error: fails if the types are missing or "any"
  decision.admitted satisfies string;
});
TYPESCRIPT
  # With node16, tsc rejects a `require` of an ES module, as Node.js does before 20.19.
  tsc --strict --module node16 --target es2022 "main.$1ts"
  same "$(node --no-experimental-require-module "main.$1js")" "true 9"
}

typescript_client_as_es_module_gets_a_decision() { typescript_decision m; }

typescript_client_as_commonjs_gets_a_decision() { typescript_decision c; }

# A repository of its own with a tagged release, so that changes are tested before they are committed.
create_repository() {
  local git=(git -C clone -c user.name=test -c user.email=test@example.com -c commit.gpgSign=false -c tag.gpgSign=false)
  mkdir clone
  (cd "$repository" && cp -R --parents LICENSE Cargo.toml release helm/quorate/Chart.yaml client/{go,python} \
    client/typescript/package{,-lock}.json "$work/clone")
  git init --quiet --bare origin.git
  "${git[@]}" init --quiet
  "${git[@]}" remote add origin "$work/origin.git"
  "${git[@]}" add .
  "${git[@]}" commit --quiet --message test
  "${git[@]}" tag --message test "v$version"
  "${git[@]}" push --quiet origin HEAD --tags
}

# pip installs into another environment since version 22.3.
if ! python3 -m pip --help 2>/dev/null | grep -- '--python ' >/dev/null; then
  python3 -m venv tools
  tools/bin/pip install --quiet 'pip>=22.3'
  PATH=$work/tools/bin:$PATH
fi
architecture=$(uname -m | sed 's/x86_64/amd64/; s/aarch64/arm64/')

# In two steps, as the release workflow does.
DIST=$work/archives PROGRAMS=$programs REGISTRY='' "$repository/release/dist" --programs-only
mkdir "$dist"
touch "$dist"/quorate-{0.0.1.tgz,client-0.0.1.tgz,client-go-0.0.1.tar.gz}
DIST=$dist ARCHIVES=$work/archives REGISTRY=$registry REPOSITORY_URL=$url "$repository/release/dist"
create_repository

check release_has_all_files_and_none_of_an_earlier_one
check checksums_match_and_cover_every_file
check archives_contain_a_stripped_program_and_the_licence
check krew_manifest_names_the_archive_of_the_plugin
check chart_and_its_crd_use_only_images_of_the_registry
check install_yaml_uses_only_images_of_the_registry
check tag_must_match_the_version
check clients_must_match_the_version
check go_tag_is_pushed_to_the_commit_of_the_release
check invalid_settings_are_refused

# Six ports that neither TCP nor UDP uses.
mapfile -t ports < <(python3 -c 'import random, socket
for port in random.sample(range(24001, 24400), 50):
    with socket.socket() as tcp, socket.socket(type=socket.SOCK_DGRAM) as udp:
        try:
            tcp.bind(("127.0.0.1", port)), udp.bind(("127.0.0.1", port))
            print(port)
        except OSError:
            pass')
env -i NODE_ID=dist DATA_DIR="$work/data" BIND_HOST=127.0.0.1 SERVER_PORT="${ports[0]}" ADMIN_PORT="${ports[1]}" \
  GRPC_PORT="${ports[2]}" HEALTH_PORT="${ports[3]}" RAFT_PORT="${ports[4]}" DISCOVERY_PORT="${ports[5]}" \
  ./ratelimiter >node.log 2>&1 &
node=$!
check node_from_the_archive_becomes_ready
check python_client_from_the_wheel_gets_a_decision
check python_client_from_a_git_url_gets_a_decision
check go_client_from_a_git_url_gets_a_decision
check go_client_from_the_archive_gets_a_decision
check npm_tarball_installs_alone_and_has_the_licence
check typescript_client_as_es_module_gets_a_decision
check typescript_client_as_commonjs_gets_a_decision

echo "dist: $passed passed, $failed failed"
[[ $failed == 0 ]]
