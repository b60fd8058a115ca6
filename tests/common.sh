# Sourced by the scripts that run tests: changes to the top of the repository, and names what they share.
# shellcheck shell=bash
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
cargo=${CARGO:-cargo}
mkdir -p "${CARGO_TARGET_DIR:-target}"
target=$(cd "${CARGO_TARGET_DIR:-target}" && pwd -P)
# What tests/tools.sh installs.
PATH=$target/tools/bin:$PATH
# A developer's own wrapper, such as sccache, stays in use.
export RUSTC_WRAPPER=${RUSTC_WRAPPER:-$PWD/tests/rustc-wrapper.sh}

programs=(--bin ratelimiter --bin quorate-operator --bin kubectl-quorate)

# build TARGET…: builds targets such as `--bin ratelimiter`. With `--workspace` each library has the same features
# whatever is built, so it is compiled once.
build() { "$cargo" build --locked --workspace "$@"; }

# test_program NAME [ARGUMENT…]: builds the programs and a test target, and prints the path of the latter. Unlike `cargo test`, it can
# be started while another build has locked the target directory. Fails if the program would run no test with these arguments.
test_program() {
  local program
  program=$(build "${programs[@]}" --test "$1" --message-format json-render-diagnostics |
    sed -n 's/.*"kind":\["test"\].*"executable":"\([^"]*\)".*/\1/p' | grep .) || return
  selects_tests "$program" "${@:2}" || { echo "no test of $1 matches: ${*:2}" >&2 && return 1; }
  echo "$program"
}

# selects_tests PROGRAM [ARGUMENT…]: whether a test would run. Rust's test programs succeed if none does.
selects_tests() {
  local listed ignored=
  listed=$("$@" --list | grep ': test$') || return
  [[ $* == *-ignored* ]] || ignored=$("$@" --list --ignored | grep ': test$') || true
  [[ $listed != "$ignored" ]]
}

# run_tests_of NAME [ARGUMENT…]: builds and runs a test target.
run_tests_of() {
  local program
  program=$(test_program "$@") && "$program" "${@:2}"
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
