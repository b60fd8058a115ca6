# The test cluster's paths, and functions that every command here needs. Each command sources this file, which sources
# the rest.
# shellcheck shell=bash disable=SC2034 # other files use these variables
set -Eeuo pipefail
# Reports where a command failed, because `set -e` would otherwise exit without a message.
trap 'echo "$(basename "$0"): ${BASH_SOURCE[0]}, line $LINENO: failed: $BASH_COMMAND" >&2' ERR

here=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
repository=$(cd "$here/../.." && pwd)

# Built files are kept. All running state is below one folder, which `down` removes.
cache=${QUORATE_KUBERNETES_CACHE:-$repository/target/kubernetes}
bin=$(realpath -m "${CARGO_TARGET_DIR:-$repository/target}")/tools/bin
images=$cache/images
run=${QUORATE_KUBERNETES_RUN:-$repository/target/kubernetes/run}

# The cgroup is the only thing outside the run folder that outlives a command, so it is named after the folder.
lab=quorate-kubernetes-$(cksum <<<"$run" | cut -d' ' -f1)

# The port on the host's loopback that forwards to the API server.
port=${QUORATE_KUBERNETES_PORT:-16443}

nodes=(node1 node2 node3)

PATH=$bin:$PATH
# Keeps the KUBECONFIG that `inside` has set, because it is valid there.
[[ ${KUBECONFIG:-} == "$run/inside.kubeconfig" ]] || export KUBECONFIG=$run/kubeconfig

say() { printf '== %s\n' "$*"; }

fail() {
  printf '%s: %s\n' "$(basename "$0")" "$*" >&2
  exit 1
}

# await SECONDS WHAT COMMAND…: repeats the command until it succeeds, and gives up after that many seconds.
await() {
  local end=$((SECONDS + $1)) what=$2 seconds=$1
  shift 2
  until "$@" >/dev/null 2>&1; do
    ((SECONDS < end)) || fail "timeout: waited $seconds s for $what. The logs are in $run/*/log"
    sleep 0.2
  done
}

# since TIME: the seconds that have passed since a value of $EPOCHREALTIME.
since() { awk -v from="$1" -v to="$EPOCHREALTIME" 'BEGIN { printf "%.1f", to - from }'; }

# go_module PATH@VERSION: downloads a Go module, and prints its folder.
go_module() { go mod download -json "$1" | sed -n 's/.*"Dir": "\(.*\)",/\1/p'; }

need_root() { ((EUID == 0)) || fail "needs root, for namespaces, mounts and cgroups"; }

# Succeeds if the cluster is one that `up` did not start.
foreign() { [[ -n ${QUORATE_TEST_KUBECONFIG:-} ]]; }

need_own_cluster() {
  ! foreign || fail "QUORATE_TEST_KUBECONFIG names a cluster that tests/kubernetes/up did not start: $1"
  [[ -e $KUBECONFIG ]] || fail "no cluster is running; start one with: make kubernetes-up"
}

# A process is recorded with its start time, so that a later process with the same id is not mistaken for it.
started_at() { sed 's/.*) //' "/proc/$1/stat" 2>/dev/null | cut -d' ' -f20; }
record() { echo "$2 $(started_at "$2")" >"$1"; }
recorded() {
  local pid time
  read -r pid time 2>/dev/null <"$1" && [[ $time == "$(started_at "$pid")" ]] && echo "$pid"
}
ended() { ! recorded "$1" >/dev/null; }

for part in cgroups machine certificates network control-plane node volumes host-state; do
  # shellcheck source=/dev/null
  source "$here/lib/$part.sh"
done
