# Runs the gate with more repetitions and seeds, and the parts that take long or need the internet.
name: Nightly
on:
  schedule: [{cron: '17 2 * * *'}]
  workflow_dispatch:
permissions: {contents: read}

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    steps:
    - uses: actions/checkout@v5
      # The previous release is built from the history.
      with: {fetch-depth: 0}
    - run: rustup toolchain install 1.100.1 --profile minimal --component clippy,rustfmt && rustup default 1.100.1
    - uses: actions/setup-go@v6
      with: {go-version-file: tests/kubernetes/go/go.mod, cache: false}
    - uses: actions/setup-node@v6
      with: {node-version: 26}
    - uses: actions/setup-python@v6
      with: {python-version: '3.15'}
    - uses: actions/setup-java@v5
      with: {distribution: temurin, java-version: 25}
    # The tests get most of their tools from conda-forge.
    - uses: mamba-org/setup-micromamba@v3
      with: {micromamba-binary-path: /usr/local/bin/micromamba}
    # The tests of faults, gateways and Kubernetes need root.
    - run: sudo --preserve-env=PATH,HOME,CI .ci/run all
