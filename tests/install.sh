#!/usr/bin/env bash
# install.sh DIST: runs the commands of the installation guide, with a clone that has no tags and the release files in DIST,
# and gets a first decision through the node and the packaged clients. Needs Rust, Helm, Git, curl, Python 3 with venv,
# Go, Node.js with npm, and tsc.
# shellcheck disable=SC2016,SC2329 # the guide's variables are quoted, and `check` calls the cases
set -euo pipefail
# shellcheck source=checks.sh
source "$(dirname "$0")/checks.sh"
dist=$(realpath "${1:?usage: tests/install.sh DIST}")
version=$("$repository/release/version")
architecture=$(uname -m | sed 's/x86_64/amd64/; s/aarch64/arm64/')

work=$(mktemp -d)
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
unset PYTHONPATH NODE_PATH CARGO_TARGET_DIR "${!GIT_@}"
export npm_config_audit=false

# guide TEXT: runs the guide's block of commands that contains the text, in this shell.
guide() {
  local commands
  commands=$(code_block docs/guides/install.md "$1")
  echo "${commands%%$'\n'*}" >>"$work/blocks"
  eval "${commands//amd64/$architecture}"
}

# From the working tree, so that changes are tested before they are committed.
create_clone() {
  "$repository/tests/docker-context.sh" "$work/clone"
  git -C clone init --quiet --initial-branch main
  git -C clone add .
  git -C clone -c user.name=test -c user.email=test@example.com -c commit.gpgSign=false commit --quiet --message test
  mkdir clone/target
  ln -s "$dist" clone/target/dist
}

archive_of_the_node_is_verified_and_unpacked() { guide sha256sum; }

node_from_the_archive_makes_a_decision() {
  SERVER_PORT=${ports[0]} "$repository/release/first-decision" env -i "${settings[@]}" DATA_DIR=first ./ratelimiter
  SERVER_PORT=${ports[0]} refused 'ended before' "$repository/release/first-decision" ./ratelimiter --version
}

node_for_the_clients_becomes_ready() { eventually curl --silent --fail --noproxy '*' "http://127.0.0.1:${ports[3]}/ready"; }

# Keeps the clone out of the user's cache, but shares the downloaded crates.
use_own_cargo_home() {
  local home=${CARGO_HOME:-$HOME/.cargo} name
  export CARGO_HOME=$work/cargo
  mkdir -p "$CARGO_HOME"
  for name in registry config.toml; do [[ ! -e $home/$name ]] || ln -sf "$home/$name" "$CARGO_HOME"; done
}

# The build would take many minutes, and is the one of `make dist`. So it is stopped at the first crate.
cargo_install_finds_the_package_and_starts_to_compile() {
  use_own_cargo_home
  install /dev/stdin no-rustc <<'SH'
#!/bin/sh
[ -n "$CARGO_CRATE_NAME" ] || exec "$@"
echo 'the test stops the build' >&2
exit 1
SH
  TMPDIR=$work RUSTC_WRAPPER=$work/no-rustc refused 'the test stops the build' guide "$1"
}

rust_client_resolves_without_the_node() {
  use_own_cargo_home
  cargo new rust
  cd rust
  guide 'cargo add'
  same "$(cargo tree --prefix none | grep -o '^quorate[^ ]* [^ ]*')" "quorate-client v$version"
}

# Without a cluster, the chart is only rendered.
chart_is_downloaded_and_rendered() {
  helm() { command helm template "${@:2}"; }
  prints "/operator:$version" guide 'helm install'
}

manifest_is_passed_to_kubectl() {
  kubectl() { cmp "${!#}" "$dist/install.yaml"; }
  guide 'kubectl apply'
}

# python_decision NAME TEXT: installs the client with the guide's block, and counts a request of client NAME.
python_decision() {
  python3 -m venv "$1"
  PATH=$work/$1/bin:$PATH
  guide "$2"
  same "$(no_proxy=127.0.0.1 "$1/bin/python" -c 'import importlib.metadata, quorate, sys
with quorate.Client(sys.argv[1], on_unavailable="raise") as client:
    decision = client.check(sys.argv[2])
print(importlib.metadata.version("quorate-client"), decision.admitted, decision.remaining)' \
    "http://127.0.0.1:${ports[0]}" "$1")" "$version True 9"
}

python_client_from_the_wheel_gets_a_decision() {
  python_decision from-wheel .whl
  # Python searches the disk again for a missing module, at each import. Only a plain installation shows what is missing.
  same "$(no_proxy=127.0.0.1 from-wheel/bin/python -c 'import asyncio, quorate, sys
async def main():
    async with quorate.AsyncClient(sys.argv[1], on_unavailable="raise") as client:
        await client.check("from-wheel")
        sys.addaudithook(lambda event, values: event == "import" and print("imports", values[0]))
        print((await client.check("from-wheel")).remaining, flush=True)
asyncio.run(main())' "http://127.0.0.1:${ports[0]}")" 7
}

python_client_from_a_git_url_gets_a_decision() { python_decision from-git subdirectory=; }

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
  guide 'go get'
  same "$(go list -m -f '{{.Path}}' all)" "go-from-git"$'\n'"example.com/quorate.git/client/go"
  cmp "$(go list -m -f '{{.Dir}}' example.com/quorate.git/client/go)/LICENSE" "$repository/LICENSE"
  same "$(go run . "http://127.0.0.1:${ports[0]}" go-from-git)" "true 9"
}

go_client_from_the_archive_gets_a_decision() {
  go_project go-from-archive
  guide 'go mod edit'
  cmp quorate-client-go/LICENSE "$repository/LICENSE"
  same "$(go run . "http://127.0.0.1:${ports[0]}" go-from-archive)" "true 9"
}

npm_tarball_installs_alone_and_has_the_licence() {
  mkdir npm
  cd npm
  echo '{}' >package.json
  npm_config_offline=true npm_config_engine_strict=true guide 'npm install "$RELEASE'
  same "$(ls node_modules)" quorate-client
  same "$(LC_ALL=C ls node_modules/quorate-client)" $'LICENSE\nREADME.md\ndist\npackage.json'
  cmp node_modules/quorate-client/LICENSE "$repository/LICENSE"
}

# typescript_decision m|c CLIENT: compiles a program as an ES module or as CommonJS, and counts a request with it.
typescript_decision() {
  cd npm
  cat >"main.$1ts" <<TYPESCRIPT
import { Client } from "quorate-client";

const client = new Client("http://127.0.0.1:${ports[0]}", { onUnavailable: "throw" });
client.check("$2").then((decision) => {
  console.log(decision.admitted, decision.limits[0].remaining);
  // @ts-expect-error: fails if the types are missing or "any"
  decision.admitted satisfies string;
});
TYPESCRIPT
  # With node16, tsc rejects a `require` of an ES module, so this shows that the package is CommonJS.
  tsc --strict --module node16 --target es2022 "main.$1ts"
  same "$(node --no-experimental-require-module "main.$1js")" "true 9"
}

typescript_client_as_es_module_gets_a_decision() { typescript_decision m from-mjs; }

typescript_client_as_commonjs_gets_a_decision() { typescript_decision c from-cjs; }

typescript_client_from_git_gets_a_decision() {
  mkdir -p from-source/npm
  cd from-source
  (cd npm && echo '{}' >package.json && guide 'npm pack')
  typescript_decision m from-source
}

every_other_block_of_the_guide_has_run() {
  # The second and third are fragments of YAML, not commands.
  local not_run=$'curl -X\nimage: {repository:\ninheritedMetadata:\nmake dist'
  same "$(sed -n '/^```./{n;p}' "$repository/docs/guides/install.md" | grep -vxFf blocks | cut -d ' ' -f 1,2)" "$not_run"
}

# Six ports that neither TCP nor UDP uses.
mapfile -t ports < <(python3 -c 'import random, socket
for port in random.sample(range(24001, 24400), 50):
    with socket.socket() as tcp, socket.socket(type=socket.SOCK_DGRAM) as udp:
        try:
            tcp.bind(("127.0.0.1", port)), udp.bind(("127.0.0.1", port))
            print(port)
        except OSError:
            pass')
settings=(NODE_ID=dist BIND_HOST=127.0.0.1 SERVER_PORT="${ports[0]}" ADMIN_PORT="${ports[1]}" GRPC_PORT="${ports[2]}"
  HEALTH_PORT="${ports[3]}" RAFT_PORT="${ports[4]}" DISCOVERY_PORT="${ports[5]}")

create_clone
cd clone
guide REPOSITORY=
cd "$work"

check archive_of_the_node_is_verified_and_unpacked
check node_from_the_archive_makes_a_decision
env -i "${settings[@]}" DATA_DIR=data ./ratelimiter >node.log 2>&1 &
node=$!
check node_for_the_clients_becomes_ready
check python_client_from_the_wheel_gets_a_decision
check python_client_from_a_git_url_gets_a_decision
check go_client_from_a_git_url_gets_a_decision
check go_client_from_the_archive_gets_a_decision
check npm_tarball_installs_alone_and_has_the_licence
check typescript_client_as_es_module_gets_a_decision
check typescript_client_as_commonjs_gets_a_decision
check typescript_client_from_git_gets_a_decision
check rust_client_resolves_without_the_node
check cargo_install_finds_the_package_and_starts_to_compile quorate-node
check cargo_install_finds_the_package_and_starts_to_compile quorate-kubectl
check chart_is_downloaded_and_rendered
check manifest_is_passed_to_kubectl
check every_other_block_of_the_guide_has_run
summary install
