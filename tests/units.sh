# Sourced by the scripts that build unit tests.
# shellcheck shell=bash disable=SC2034

# A quarter of proptest's default. The nightly run tries more.
export PROPTEST_CASES=${PROPTEST_CASES:-64}

# `make test` runs the unit tests of these.
node_packages=(quorate-{api,certificates,client,limits,logging,membership,node} quorate-node-{network,platform,replica,server,storage})
# `make test-models` runs the unit tests of these packages, and these test programs.
model_packages=(quorate-{auditor,model})
model_tests=(admission seeds world)
