# The commands for developers and CI. `make help` lists them.

CARGO ?= cargo
# Seeds of the simulation: how many, and the first.
SEEDS ?= 500
FIRST ?= 0
# The benchmark: rounds over all its rows, and seconds of each row in each round.
RUNS ?= 5
SECONDS ?= 4

# How long each parser is fuzzed, and which; all of them unless named.
FUZZ ?= 600s
PARSERS ?=

TARGET = $(abspath $(or $(CARGO_TARGET_DIR),target))

.PHONY: help build run images test test-faults test-doors test-python fuzz simulate bench generate kubernetes-up kubernetes-down \
	test-alerts test-page test-upgrade test-kubernetes smoke-kubernetes chaos-operator docs check verify instructions fix

help: ## List all targets
	@grep -E '^[a-z-]+:.*##' $(MAKEFILE_LIST) | sed -E 's/:.*## /\t/' | expand -t 18

build: ## Build the node as ./ratelimiter
	$(CARGO) build --locked --release --package quorate-node
	cp $(TARGET)/release/ratelimiter ratelimiter

run: build ## Start three nodes on ports 20001 to 20003, with data below ./data
	./ratelimiter dev

images: ## Build the images of node and operator below target/images, for docker load or kind load image-archive
	$(CARGO) build --locked --release --package quorate-node --package quorate-operator
	images/build

test: ## Run all tests that need no special rights: units, properties, the simulation, clusters of processes
	@echo "== building the programs that tests start"
	CARGO="$(CARGO)" tests/programs.sh
	@echo "== testing; the simulation runs $(SEEDS) seeds"
	@# Tests of clusters mostly wait, so there are more threads than cores. They limit the number of clusters themselves.
	SEEDS=$(SEEDS) FIRST=$(FIRST) $(CARGO) test --locked --workspace --no-fail-fast; status=$$?; \
	RUST_TEST_THREADS=50 $(CARGO) test --locked --workspace --test cluster || status=$$?; exit $$status
	@echo "== fuzzing every parser for a short time"
	CARGO="$(CARGO)" tests/fuzz.sh 20000

fuzz: ## Fuzz every parser for ten minutes each; for less: make fuzz PARSERS="frame batch" FUZZ=60s
	CARGO="$(CARGO)" tests/fuzz.sh $(FUZZ) $(PARSERS)

test-faults: ## Test failures of clocks, networks, disks and connections; needs root and installs Debian packages
	CARGO="$(CARGO)" tests/faults.sh

test-doors: ## Test the APIs behind a real Envoy, nginx, Traefik and k6, which it downloads
	CARGO="$(CARGO)" tests/doors.sh

test-alerts: ## Test alerts and dashboards with Prometheus and real nodes; needs Debian, or Prometheus
	tests/alerts/run

test-page: ## Test the page at /ui in Chromium, which it installs from Debian
	CARGO="$(CARGO)" tests/page.sh

test-python: ## Check and test the Python client, in a virtual environment below target/python
	CARGO="$(CARGO)" tests/python.sh

test-upgrade: ## Replace nodes of the previous release with this one under load; builds that release
	CARGO="$(CARGO)" tests/upgrade.sh

simulate: ## Run only the simulation: make simulate SEEDS=1000 FIRST=5000; LARGE=1 for requests near the size limits
	$(CARGO) run --locked --config profile.dev.package.quorate-node.opt-level=1 --package quorate-tests --bin simulate -- \
	--seeds $(SEEDS) --first $(FIRST) $(if $(LARGE),--large)

generate: ## Generate manifests and two pages of the documentation from the resources' types and the chart
	$(CARGO) build --locked --package quorate-crds --bin crdgen
	@mkdir -p manifests/crds
	for what in ratelimitclusters quotapolicies; do \
	$${CARGO_TARGET_DIR:-target}/debug/crdgen $$what >manifests/crds/$$what.yaml || exit 1; done
	for what in resources conditions; do \
	$${CARGO_TARGET_DIR:-target}/debug/crdgen $$what >docs/reference/$$what.md || exit 1; done
	cp manifests/crds/*.yaml helm/quorate/files/crds
	helm/dashboards
	helm/render

kubernetes-up: ## Start a Kubernetes test cluster on this machine (Linux, root, Go); takes minutes the first time
	tests/kubernetes/up

kubernetes-down: ## Stop and remove the test cluster
	tests/kubernetes/down

test-kubernetes: ## Test the operator: start the test cluster, run every scenario, and stop it
	CARGO="$(CARGO)" tests/kubernetes/test

smoke-kubernetes: build ## Test the test cluster itself: start it, cause every node failure, and stop it
	tests/kubernetes/smoke-test

chaos-operator: ## On the running test cluster, stop the operator before and after each of its writes
	STOP_AT=all tests/kubernetes/scenarios stops::

bench: ## Measure the performance in about 25 minutes; an estimate: RUNS=1 SECONDS=3; a part: ONLY=decisions, scrapes, peers, locks
	@for program in wrk:wrk $(if $(filter locks,$(or $(ONLY),locks)),etcd:etcd-server) \
	$(if $(filter peers,$(or $(ONLY),peers)),h2load:nghttp2-client redis-server:redis-server protoc:protobuf-compiler); do \
	command -v "$${program%:*}" >/dev/null || { echo "== installing $${program#*:}"; \
	sudo=$$([ "$$(id -u)" = 0 ] || echo sudo); \
	$$sudo apt-get update && $$sudo apt-get install --yes "$${program#*:}"; }; done
	$(if $(filter peers,$(or $(ONLY),peers)),@tests/bench/peers.sh $(TARGET)/tools)
	@echo "== building the program, the bare server and the benchmark, optimised"
	$(CARGO) build --locked --release --package quorate-node
	$(CARGO) build --locked --release --package quorate-tests --bin bare_server --bin bench
	@mkdir -p $(TARGET)/bench
	ulimit -n "$$(ulimit -Hn)"; RATELIMITER_BIN=$(TARGET)/release/ratelimiter TMPDIR=$(TARGET)/bench \
	$(TARGET)/release/bench --runs $(RUNS) --seconds $(SECONDS) $(if $(ONLY),--only $(ONLY))

docs: ## Build the documentation as a site below target/book
	@command -v $(TARGET)/tools/bin/mdbook >/dev/null || { echo "== installing mdbook below $(TARGET)/tools"; \
	$(CARGO) install mdbook --locked --root $(TARGET)/tools; }
	$(TARGET)/tools/bin/mdbook build docs --dest-dir $(TARGET)/book

check: ## Run the fast checks: lints, units and layers; less than a minute once everything is built
	$(CARGO) fmt --all --check
	$(CARGO) clippy --locked --workspace --all-targets -- --deny warnings
	$(CARGO) test --locked --workspace --lib --test architecture --test documentation --test golden

verify: ## Check formatting, lints, API documentation, and the licences and known vulnerabilities of dependencies
	$(CARGO) fmt --all --check
	$(CARGO) clippy --locked --workspace --all-targets -- --deny warnings
	$(CARGO) clippy --locked --workspace --test cluster --test faults --test doors --test kubernetes --test upgrade -- --deny warnings
	RUSTDOCFLAGS="--deny warnings" $(CARGO) doc --locked --workspace --no-deps
	CARGO="$(CARGO)" tests/dependencies.sh

instructions: ## Count the instructions of a decision; fails if they are 5 % more than recorded
	CARGO="$(CARGO)" tests/instructions.sh

fix: ## Format the code and apply clippy's fixes
	$(CARGO) fmt --all
	$(CARGO) clippy --workspace --all-targets --fix --allow-dirty --allow-staged
	$(CARGO) fmt --all
