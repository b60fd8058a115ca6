# The commands for developers and CI. `make help` lists them.

CARGO ?= cargo
# The profile of `make run`. PROFILE in the environment is often meant for other programs.
RUN_PROFILE = $(if $(filter command line,$(origin PROFILE)),$(PROFILE),quick)
# Seeds of `make simulate`: how many, and the first. FIRST is also the first year of `make audit`.
SEEDS ?= 500
FIRST ?= 0
# The benchmark: rounds over all its rows, and seconds of each row in each round.
RUNS ?= 5
SECONDS ?= 3
# Other sizes for its parts overrides, memory, backup and operator, such as "--overrides 1000", "--counters 100000" or
# "--clusters 10 --policies 500".
SIZES ?=
# The release of its part previous. tests/bench/src/previous.rs and the part's template name it too.
BENCH_PREVIOUS = 0.5.0

# How long each parser is fuzzed, and which; all of them unless named.
FUZZ ?= 600s
PARSERS ?=

TARGET = $(abspath $(or $(CARGO_TARGET_DIR),target))

.PHONY: help build run dist images test test-faults test-doors test-python test-go test-typescript test-clients \
	test-first-run test-dist fuzz simulate audit mutants bench bench-durations generate kubernetes-up kubernetes-down test-alerts \
	test-page test-upgrade test-kubernetes smoke-kubernetes chaos-operator test-periods test-redis test-envoy-gateway \
	test-model-server test-all test-models test-compose test-platforms test-library-apis docs check lint verify advisories instructions fix

help: ## List all targets
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "%-20s%s\n", $$1, $$2 }' $(MAKEFILE_LIST)

build: ## Build the optimized node as ./ratelimiter
	$(CARGO) build --locked --release --package quorate-node
	install "$(TARGET)/release/ratelimiter" ratelimiter

run: ## Build ./ratelimiter quickly and start three nodes on ports 20001 to 20003, with data below ./data
	$(CARGO) build --locked --profile $(RUN_PROFILE) --package quorate-node
	install "$(TARGET)/$(RUN_PROFILE:dev=debug)/ratelimiter" ratelimiter
	$(if $(filter release,$(RUN_PROFILE)),,@echo "== this build is not optimized; to measure or deploy: make build, or make run PROFILE=release")
	./ratelimiter dev

dist: ## Build what a release publishes below target/dist; REGISTRY=host/name is where its images will be
	@command -v helm >/dev/null || tests/tools.sh helm
	CARGO="$(CARGO)" PATH="$$PATH:$(TARGET)/tools/bin" release/dist

images: ## Build the images of node and operator below target/images, for docker load or kind load image-archive
	$(CARGO) build --locked --release --package quorate-node --package quorate-operator
	images/build

test: ## Test the node: units, properties, and real clusters for each protocol and for failover; needs only Rust and a C compiler
	CARGO="$(CARGO)" tests/test.sh

test-models: ## Run the reference model, the auditor, the simulation and the operator's model of a cluster
	CARGO="$(CARGO)" tests/test-models.sh

test-all: test test-models ## Both of these, and on Linux the operator and all other clusters
	CARGO="$(CARGO)" tests/test-all.sh

test-compose: ## Test compose.yaml on a Docker engine of its own; needs root
	CARGO="$(CARGO)" tests/compose/run

test-platforms: ## Type-check the node, the plugin and the tests of `make test` for macOS and for Linux on arm64
	CARGO="$(CARGO)" tests/platforms.sh

test-library-apis: ## Compare the APIs of the Go, Python and Rust clients with the previous release
	CARGO="$(CARGO)" tests/library-apis.sh

fuzz: ## Fuzz every parser for ten minutes each; for less: make fuzz PARSERS="frame batch" FUZZ=60s
	CARGO="$(CARGO)" tests/fuzz.sh $(FUZZ) $(PARSERS)

test-faults: ## Test failures of clocks, networks, disks and connections; needs root and installs Debian packages
	CARGO="$(CARGO)" tests/faults.sh

test-periods: ## Compare the periods of calendar limits with Python's zoneinfo
	CARGO="$(CARGO)" tests/periods.sh

test-doors: ## Test the APIs behind a real Envoy, nginx, Traefik and k6, which it downloads
	CARGO="$(CARGO)" tests/doors.sh

test-model-server: ## Compare accounts with the counts of a real model server behind Envoy; downloads it and a small model
	tests/tools.sh model
	CARGO="$(CARGO)" tests/doors.sh --ignored real_model_server

test-redis: ## Test the Redis protocol next to a real Redis, with its clients and envoyproxy/ratelimit, which it installs
	CARGO="$(CARGO)" tests/redis.sh

test-alerts: ## Test alerts and dashboards with Prometheus and real nodes; needs Debian, or Prometheus
	CARGO="$(CARGO)" tests/alerts/run

test-page: ## Test the page at /ui in Chromium, which it installs from Debian
	CARGO="$(CARGO)" tests/page.sh

test-python: ## Check and test the Python client, in a virtual environment below target/python
	CARGO="$(CARGO)" tests/python.sh

test-go: ## Check the Go client with gofmt, go vet, staticcheck and apidiff, and test it with the race detector
	tests/library-apis.sh go
	CARGO="$(CARGO)" tests/go.sh

test-typescript: ## Check the TypeScript client with Biome and tsc, and test it
	CARGO="$(CARGO)" tests/typescript.sh

test-clients: ## Run the cases that all four client libraries share, against real nodes
	CARGO="$(CARGO)" tests/clients.sh

test-first-run: ## Test `make run` and the README's requests in a copy of Docker's build context; needs root
	CARGO="$(CARGO)" tests/first-run.sh

test-dist: ## Package the programs of the tests as a release does, install the packages and get a decision
	CARGO="$(CARGO)" tests/programs.sh
	tests/dist.sh

test-upgrade: ## Replace nodes of the previous release with this one under load; builds that release
	CARGO="$(CARGO)" tests/upgrade.sh

simulate: ## Run only the simulation: make simulate SEEDS=1000 FIRST=5000; LARGE=1 for requests near the size limits
	$(CARGO) build --locked --workspace --bin simulate
	$(TARGET)/debug/simulate --seeds $(SEEDS) --first $(FIRST) $(if $(LARGE),--large)

audit: ## Run only the auditor, which checks accounts from the customer's side: make audit YEARS=1000 FIRST=5000
	$(CARGO) test --locked --workspace --lib customers_have_nothing_to_dispute -- --list | grep ': test$$'
	FIRST=$(FIRST) $(CARGO) test --locked --workspace --lib customers_have_nothing_to_dispute

mutants: ## Check that tests notice small mistakes in the accounts' code: make mutants MUTANTS=100 SEED=2
	CARGO="$(CARGO)" tests/mutants.sh

generate: ## Generate the manifests, OpenAPI and the reference pages from the code and the chart
	$(CARGO) build --locked --workspace --bin crdgen
	@mkdir -p manifests/crds
	for what in ratelimitclusters quotapolicies quotaoverrides quotabindings; do \
	$${CARGO_TARGET_DIR:-target}/debug/crdgen $$what >manifests/crds/$$what.yaml || exit 1; done
	for what in resources conditions; do \
	$${CARGO_TARGET_DIR:-target}/debug/crdgen $$what >docs/reference/$$what.md || exit 1; done
	$(CARGO) build --locked --workspace --bin api-reference
	$(TARGET)/debug/api-reference
	$(CARGO) build --locked --workspace --bin refgen --bin ratelimiter --bin quorate-operator --bin kubectl-quorate
	$(TARGET)/debug/refgen
	cp manifests/crds/*.yaml helm/quorate/files/crds
	helm/dashboards
	helm/render

kubernetes-up: ## Start a Kubernetes test cluster on this machine (Linux, root, Go); takes minutes the first time
	tests/kubernetes/up

kubernetes-down: ## Stop and remove the test cluster
	tests/kubernetes/down

test-kubernetes: ## Test the operator: start the test cluster, run every scenario, and stop it
	CARGO="$(CARGO)" tests/kubernetes/test

test-envoy-gateway: ## Test QuotaBindings behind the real Envoy Gateway on the test cluster; compiles it the first time
	CARGO="$(CARGO)" tests/kubernetes/test envoy_gateway::

smoke-kubernetes: build ## Test the test cluster itself: start it, cause every node failure, and stop it
	tests/kubernetes/smoke-test

chaos-operator: ## On the running test cluster, stop the operator before and after each of its writes
	STOP_AT=all tests/kubernetes/scenarios stops::

bench: ## Measure the performance in about an hour; an estimate: RUNS=1 SECONDS=1; parts, as in docs/benchmarks.md: ONLY="peers times"
	@for program in wrk:wrk $(if $(filter locks operator restart,$(or $(ONLY),locks)),etcd:etcd-server) \
	$(if $(filter replay,$(or $(ONLY),replay)),goaccess:goaccess /usr/bin/time:time) \
	$(if $(filter peers features ordinary callers writes times redis,$(or $(ONLY),peers)),h2load:nghttp2-client redis-server:redis-server protoc:protobuf-compiler); do \
	command -v "$${program%:*}" >/dev/null || { echo "== installing $${program#*:}"; \
	sudo=$$([ "$$(id -u)" = 0 ] || echo sudo); \
	$$sudo apt-get update && $$sudo apt-get install --yes "$${program#*:}"; }; done
	$(if $(filter peers library times redis,$(or $(ONLY),peers)),@tests/bench/peers.sh)
	$(if $(filter operator restart,$(or $(ONLY),operator)),@test -x $(TARGET)/tools/bin/kube-apiserver || tests/tools.sh kubernetes)
	$(if $(filter bindings models,$(or $(ONLY),bindings)),@tests/tools.sh doors)
	$(if $(filter previous ordinary writes growth,$(or $(ONLY),previous)),@CARGO="$(CARGO)" PREVIOUS=$(BENCH_PREVIOUS) tests/previous-release.sh --optimized >/dev/null)
	@echo "== building the program and the benchmark, optimised"
	$(CARGO) build --locked --release --package quorate-node
	$(if $(filter operator restart,$(or $(ONLY),operator)),$(CARGO) build --locked --release --package quorate-operator)
	$(CARGO) build --locked --release --package quorate-bench --bins
	@mkdir -p $(TARGET)/bench
	ulimit -n "$$(ulimit -Hn)"; RATELIMITER_BIN=$(TARGET)/release/ratelimiter TMPDIR=$(TARGET)/bench \
	PREVIOUS_RATELIMITER_BIN=$(TARGET)/releases/$(BENCH_PREVIOUS)-optimized/ratelimiter \
	OPERATOR_BIN=$(TARGET)/release/quorate-operator ENVOY_BIN=$(TARGET)/tools/bin/envoy \
	$(TARGET)/release/bench --runs $(RUNS) --seconds $(SECONDS) $(ONLY:%=--only %) $(SIZES)

bench-durations: ## Check the documented durations, such as that of a failover, on an idle machine; needs root
	CARGO="$(CARGO)" tests/bench/durations.sh

docs: ## Build the documentation as a site below target/book
	@command -v $(TARGET)/tools/bin/mdbook >/dev/null || { echo "== installing mdbook below $(TARGET)/tools"; \
	$(CARGO) install mdbook --locked --root $(TARGET)/tools; }
	$(TARGET)/tools/bin/mdbook build docs --dest-dir $(TARGET)/book

check: ## Run the fast checks: lints, units, layers and links
	$(CARGO) fmt --all --check
	$(CARGO) clippy --locked --workspace --all-targets -- --deny warnings
	$(CARGO) test --locked --workspace --exclude quorate-simulation --lib --test golden --quiet

lint: ## Check formatting, lints of all languages, and the licences of dependencies
	$(CARGO) fmt --all --check
	CARGO="$(CARGO)" tests/lint/clippy
	tests/dependencies.sh
	tests/lint/test
	tests/lint/run

verify: lint ## The same, and build the API documentation without warnings
	RUSTDOCFLAGS="--deny warnings" $(CARGO) doc --locked --workspace --no-deps

advisories: ## Check the dependencies for known vulnerabilities; needs the internet
	tests/dependencies.sh advisories

instructions: ## Count the instructions of a decision; fails if they are 5 % more than recorded
	CARGO="$(CARGO)" tests/instructions.sh

fix: ## Format the code and apply clippy's fixes
	$(CARGO) fmt --all
	$(CARGO) clippy --workspace --all-targets --fix --allow-dirty --allow-staged
	$(CARGO) fmt --all
