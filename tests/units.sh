# Sourced by the scripts that build unit tests.
# shellcheck shell=bash disable=SC2034

# A quarter of proptest's default. The nightly run tries more.
export PROPTEST_CASES=${PROPTEST_CASES:-64}

# `make test` runs the unit tests of these.
node_packages=(quorate-{access-log,api,certificates,client,command-line,limits,logging,membership,node} quorate-node-{network,platform,replica,server,storage})
# The test programs of `make test-models`.
model_tests=(admission quorate_auditor quorate_model seeds world)

# run_workspace_tests only|except PROGRAM…: Cargo cannot leave out a test program, and with fewer packages it would compile
# libraries again. So a runner skips the others.
run_workspace_tests() {
  local skips='=='
  [[ $1 == except ]] || skips='!='
  shift
  local runner="[[ ' $* ' $skips *\" \$(basename \"\${0%-*}\") \"* ]] || exec \"\$0\" \"\$@\""
  "${cargo:?}" test --locked --workspace --no-fail-fast --config "target.'cfg(all())'.runner=['bash', '-c', '''$runner''']"
}
