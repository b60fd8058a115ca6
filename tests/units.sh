# Sourced by the scripts that build unit tests.
# shellcheck shell=bash disable=SC2034

# A quarter of proptest's default. The nightly run tries more.
export PROPTEST_CASES=${PROPTEST_CASES:-64}

# `make test` runs the unit tests of these.
node_packages=(quorate-{access-log,api,certificates,client,command-line,limits,logging,membership,node} quorate-node-{network,platform,replica,server,storage})
# The test programs of `make test-models`, and a package whose programs all belong to it.
model_tests=(admission quorate_auditor quorate_model world quorate-simulation)
# The simulation takes long to compile, and only `make test-models` needs it.
without_simulation=(--workspace --exclude quorate-simulation)

# run_workspace_tests only|except PROGRAM|PACKAGE…: Cargo cannot leave out a test program, and with fewer packages it would
# compile libraries again. So a runner skips the others. `except` also leaves out the simulation.
run_workspace_tests() {
  local not='!' packages=(--workspace)
  [[ $1 == only ]] || not='' packages=("${without_simulation[@]}")
  shift
  local is_named="[[ ' $* ' == *\" \$(basename \"\${0%-*}\") \"* || ' $* ' == *\" \$CARGO_PKG_NAME \"* ]]"
  local runner="$not $is_named || exec \"\$0\" \"\$@\""
  "${cargo:?}" test --locked "${packages[@]}" --no-fail-fast --config "target.'cfg(all())'.runner=['bash', '-c', '''$runner''']"
}
