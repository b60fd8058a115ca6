# Sourced by the scripts that run tests: changes to the top of the repository, and names what they share.
# shellcheck shell=bash
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
cargo=${CARGO:-cargo}
target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
# What tests/tools.sh installs.
PATH=$target/tools/bin:$PATH

programs=(--bin ratelimiter --bin quorate-operator --bin kubectl-quorate)

# build TARGET…: builds targets such as `--bin ratelimiter`. With `--workspace` each library has the same features
# whatever is built, so it is compiled once.
build() { "$cargo" build --locked --workspace "$@"; }

# test_program NAME: builds the programs and a test target, and prints the path of the latter. Unlike `cargo test`, it can
# be started while another build has locked the target directory.
test_program() {
  build "${programs[@]}" --test "$1" --message-format json-render-diagnostics |
    sed -n 's/.*"kind":\["test"\].*"executable":"\([^"]*\)".*/\1/p' | grep .
}

need_root() {
  ((EUID != 0)) || return 0
  echo "these tests create network namespaces and mounts: run them as root, or in a privileged container" >&2
  exit 1
}

# isolated COMMAND…: runs a command in network and mount namespaces of its own.
isolated() {
  unshare --net --mount --propagation private sh -ec '
    ip link set lo up
    mount --no-mtab -t tmpfs tmpfs /run
    exec "$@"
  ' isolated "$@"
}
