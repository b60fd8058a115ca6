#!/usr/bin/env bash
# Runs the tests in tests/system/doors: real gateways and clients (Envoy, nginx, Traefik, Chromium, k6, SDKs of models) with the node's APIs.
# shellcheck source=common.sh
source "$(dirname "$0")/common.sh"

tests/tools.sh doors page routers typescript-client
tests=$(test_program doors "$@")
bin=$target/tools/bin
export PYTHONPATH=$target/tools/model-sdks TRANSFORMERS_BIN=$bin/transformers
export STARLETTE_DIR=$target/tools/starlette GO_MUX_BIN=$bin/go-mux
CHROMIUM_BIN=$(command -v chromium)
export CHROMIUM_BIN
ENVOY_BIN=$bin/envoy NGINX_BIN=$bin/nginx TRAEFIK_BIN=$bin/traefik K6_BIN=$bin/k6 exec "$tests" --test-threads 32 "$@"
