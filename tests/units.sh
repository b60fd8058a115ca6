# Sourced by the scripts that build unit tests.
# shellcheck shell=bash

# A quarter of proptest's default. The nightly run tries more.
export PROPTEST_CASES=${PROPTEST_CASES:-64}

# `make test` runs the unit tests of these.
# shellcheck disable=SC2034 # for the scripts that source this
node_packages=(quorate-{api,certificates,client,limits,logging,membership,node} quorate-node-{network,platform,replica,server,storage})
