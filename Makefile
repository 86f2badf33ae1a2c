# Three commands matter: `make demo`, `make check` and `make test`. They prepare what they need and say so.

export CARGO_TARGET_DIR ?= $(HOME)/.cache/quorate/target
# cargo, with a RocksDB that is compiled once for this machine.
CARGO ?= scripts/cargo
KEEP ?= 0
# Benches and suites that need a release build take BIN=folder instead, for programs that are built.
BUILD = $(if $(BIN),@:,$(CARGO) build)
BUILT = $(or $(BIN),$(CARGO_TARGET_DIR)/release)

.PHONY: demo showcase test check doc book release-check install uninstall dist vm-test lint bench bench-api bench-executors bench-hiqlite bench-page bench-peers bench-runtime bench-scale bench-showcase bench-store sim sim-cluster sim-runtime mutants mutants-cluster mutants-runtime differential torture faults deployments many-nodes conformance api-differential wasi-testsuite upgrade upgrade-runtime fuzz e2e prepare prepare-tests help

SEEDS ?= 200
FROM ?= 1
LIMIT ?= 1000
KILLS ?= 500
FAULTS ?= 200
SEED_OF_FAULTS = $(or $(SEED),1)

help:
	@echo "Try it"
	@echo "  make demo             a sharded service, a small platform, then a cluster that runs pods, and how they survive failures"
	@echo "  make demo KEEP=1      the same, with the pods left running at the end"
	@echo "  make showcase         a movie recommender of five services, autoscaled under load"
	@echo "  make install          installs mini-kube, its shim and WebAssembly worker, and quorate-etcd into ~/.cargo/bin, or BINDIR; make uninstall removes them"
	@echo "  make book             the manual as a book with a search"
	@echo "  make doc              the API documentation, with all features"
	@echo; echo "Change it"
	@echo "  make check            formats, lints and tests the crates that have changed: BASE=commit to compare with, or CRATE=quorate-planner"
	@echo "  make test             every test and doctest: CRATE=quorate-planner for those of one crate, DOCTESTS=0 for no doctests"
	@echo "  make lint             formatting and clippy"
	@echo; echo "Simulate, and inject faults"
	@echo "  make sim-runtime      instances, tables and placement in a simulated world: SEEDS=10000 for many, SEED=123 replays one"
	@echo "  make sim              the store in a simulated world: SEEDS and SEED likewise"
	@echo "  make sim-cluster      servers, controllers, scheduler and agents in a simulated world: SEEDS and SEED likewise"
	@echo "  make mutants          deliberate bugs, and how many seeds find each; also mutants-cluster and mutants-runtime"
	@echo "  make deployments      the sharded example with Compose and on mini-kube, rolled out and scaled under writes (as root): SCENARIOS=compose JOBS=2"
	@echo "  make torture          real processes of the store, KILLS=500 killed and FAULTS=200 with failing disks; crashes at every sync (as root)"
	@echo "  make faults           servers, agents and networks of a whole cluster fail (as root): SCENARIOS='calm mixed:7' JOBS=2"
	@echo "  make many-nodes       real agents in network namespaces join one cluster (as root): NODES=200"
	@echo "  make fuzz             fuzzes the parsers and network endpoints: FUZZ=600 seconds for each, INPUTS=10000000, TARGETS='manifest patch'"
	@echo; echo "Compare with etcd, Kubernetes and WASI"
	@echo "  make differential     random operations on quorate-etcd and on a stock etcd, compared: OPS=200000 SEED=7"
	@echo "  make e2e              etcd's own end-to-end tests against quorate-etcd: TESTS picks some by name"
	@echo "  make conformance      Kubernetes' conformance suite against mini-kube (as root): TESTS=regex JOBS=12 RESUME=1 UPSTREAM=folder"
	@echo "  make api-differential the same requests to mini-kube and to kube-apiserver, compared (as root): API='--kinds Pod,Job'"
	@echo "  make wasi-testsuite   WASI's test suite as pods of mini-kube (as root): SUITE=folder TESTS=regex"
	@echo; echo "Measure"
	@echo "  make bench            lists the benches; BENCH='net all' runs one"
	@echo "  make bench-runtime    tables, placement and restarts: RUNTIME='planning' for some of it"
	@echo "  make bench-hiqlite    inserts into a table, compared with hiqlite"
	@echo "  make bench-store      the store in process: STORE='put range' for some of it"
	@echo "  make bench-executors  pods compared with docker run, crun and wasmtime (as root)"
	@echo "  make bench-peers      compared with the newest Kubernetes and etcd (as root): PEERS='requests rest --ours-only' for some of it"
	@echo "  make bench-api        the API server of mini-kube: a restore, and the cost of security; API='greedy --minutes 60' for clients that misbehave"
	@echo "  make bench-scale      thousands of simulated nodes: SCALE='sustained idle' for some of it"
	@echo "  make bench-showcase   the movie recommender under 2,000 requests a second"
	@echo "  make bench-page       runs the commands of docs/reference/benchmarks.md and writes its tables (as root): ONLY='ladder net' repeats some"
	@echo; echo "Release"
	@echo "  make release-check    licences, packages, macOS, plain cargo and the upgrade from the latest release: CHECKS=packages for one of them"
	@echo "  make upgrade          members, instances, servers and a node of the latest release become this commit under writes: FROM=commit for a later start"
	@echo "  make upgrade-runtime  only the instances of the sharded example"
	@echo "  make dist             archives and Debian packages: ARCHS=x86_64 for one processor, BIN=folder for programs that are built"
	@echo "  make vm-test          the package in an emulated machine with systemd and firewalls (as root): STEPS='ufw reboot'"

prepare:
	@scripts/prepare

prepare-tests:
	@scripts/prepare --tests

# Only what the demo runs, and nothing of it optimized but RocksDB: it is over in seconds, so compiling is what counts. For
# the same reason nothing is kept for incremental compilation, which makes a first build a sixth longer.
# `make demo DEMO=--workspace` shares its build with the tests instead.
PLAIN = quorate-types quorate-seams quorate-log quorate-mvcc quorate-raft quorate-resources bytes h2 http openraft serde_json tokio ring lz4-sys
DEMO ?= --package sharded --package paas --package quickstart --no-default-features --config profile.dev.incremental=false $(foreach crate,$(PLAIN),--config profile.dev.package.$(crate).opt-level=0)
demo: prepare
	$(CARGO) build $(DEMO) --bins
	@echo "A sharded service on five processes (examples/sharded)"
	@$(CARGO_TARGET_DIR)/debug/sharded-demo
	@echo "A platform that runs processes on five instances (examples/paas)"
	@$(CARGO_TARGET_DIR)/debug/paas-demo
	@echo "Pods on three members and three nodes (examples/quickstart)"
	@KEEP=$(KEEP) $(CARGO_TARGET_DIR)/debug/quickstart

# SHOWCASE=--short for the form that takes less time; SHOWCASE='--wasm FILE' for one with WebAssembly.
showcase: prepare
	$(CARGO) build --package movie-recommender --bins $(if $(findstring --wasm,$(SHOWCASE)),--features wasm)
	@$(CARGO_TARGET_DIR)/debug/showcase $(SHOWCASE)

# By default, the heap of each thread grows by one system call for each page.
MALLOC = glibc.malloc.top_pad=8388608:glibc.malloc.mmap_threshold=4194304:glibc.malloc.tcache_count=100

# The shim is a program of its own; tests of other crates look for it beside themselves. Programs and
# tests together: tests bring features along, and what has those is another build. After that, the tests of
# one crate compile only what has changed: .ci/workspace has them built as part of all.
test: export QUORATE_SKIPPED = $(abspath $(CARGO_TARGET_DIR))/skipped-tests
test: export QUORATE_PROBE_CACHE = $(abspath $(CARGO_TARGET_DIR))/probe
# Otherwise nextest starts itself once more for each test.
test: export NEXTEST_DOUBLE_SPAWN = 0
# Where `scripts/prepare` puts nextest.
test: export PATH := $(PATH):$(or $(XDG_CACHE_HOME),$(HOME)/.cache)/quorate/nextest/bin
test: prepare-tests
	@mkdir -p $(CARGO_TARGET_DIR) && : >$(QUORATE_SKIPPED) && rm -rf "$(QUORATE_PROBE_CACHE)"
ifdef CRATE
	$(CARGO) test --no-fail-fast $(addprefix --package ,$(CRATE) quorate-workspace)
else
	$(CARGO) build --workspace --bins --tests
	@if $(CARGO) nextest --version >/dev/null 2>&1; then \
	  GLIBC_TUNABLES=$(MALLOC) $(CARGO) nextest run --workspace --test-threads $$((3 * $$(nproc))); \
	else \
	  echo "Without cargo-nextest, test programs run one after the other, no test has a time limit, and none gets processors of its own."; \
	  echo "To get it: cargo install --locked cargo-nextest"; \
	  $(CARGO) test --no-fail-fast --workspace --lib --bins --tests; \
	fi
ifneq ($(DOCTESTS),0)
	$(CARGO) test --no-fail-fast --workspace --doc
endif
endif
	@sort -u $(QUORATE_SKIPPED) | cut -c 1-200
	@echo "$$(sort -u $(QUORATE_SKIPPED) | wc -l) tests or parts of tests were skipped"

# Not --all-targets: the bench of .ci/workspace depends on everything.
check: prepare-tests
	$(CARGO) fmt --all
	@crates="$(or $(CRATE),$$(scripts/changed $(BASE)))" || exit; \
	crates=$$(echo $$crates); \
	[ -n "$$crates" ] || { echo "No crate has changed."; exit; }; \
	echo "Checking $$crates"; \
	$(CARGO) clippy $$(printf -- '--package %s ' $$crates quorate-workspace) --bins --tests --examples -- --deny warnings && \
	$(MAKE) --no-print-directory test CRATE="$$crates"

doc: prepare
	$(CARGO) doc --package quorate --all-features

book:
	@.ci/book.py $(CARGO_TARGET_DIR)/book

release-check:
	@.ci/release-check $(CHECKS)

# One build for all programs: `cargo install` would resolve the features of each package alone, and compile their common
# crates again. They go where it puts them.
PROGRAMS = mini-kube quorate-shim quorate-wasm-worker quorate-etcd quorate-etcdutl
RELEASE = --locked --release --package mini-kube --package quorate-process --package quorate-wasm --package quorate-etcd \
  --features mini-kube/wasm,quorate-etcd/ring,quorate-wasm/mimalloc,quorate-wasm/ring --bins
BINDIR ?= $(or $(CARGO_INSTALL_ROOT),$(CARGO_HOME),$(HOME)/.cargo)/bin
install: export QUORATE_COMMIT = $(shell git rev-parse HEAD 2>/dev/null)
install: prepare
	$(CARGO) build $(RELEASE)
	install -D -t "$(BINDIR)" $(addprefix $(CARGO_TARGET_DIR)/release/,$(PROGRAMS))

uninstall:
	rm -f $(addprefix "$(BINDIR)"/,$(PROGRAMS))

dist: $(if $(BIN),,prepare)
	@CARGO="$(CARGO)" examples/mini-kube/packaging/dist

vm-test: $(if $(BIN),,prepare)
	$(if $(BIN),,$(CARGO) build --package mini-kube --package quorate-process --bins)
	@examples/mini-kube/tests/vm/run $(or $(BIN),$(CARGO_TARGET_DIR)/debug) $(STEPS)

lint: prepare-tests
	$(CARGO) fmt --all --check
	$(CARGO) clippy --workspace --all-targets -- --deny warnings

sim mutants: SIMULATION = quorate-sim
sim-cluster mutants-cluster: SIMULATION = quorate-cluster-sim
sim-runtime mutants-runtime: SIMULATION = quorate-runtime-sim

sim sim-cluster sim-runtime:
	$(CARGO) build --quiet --profile sim --package $(SIMULATION)
	@$(CARGO_TARGET_DIR)/sim/$(SIMULATION) $(if $(SEED),$(SEED),--seeds $(SEEDS) --from $(FROM))

# Apart, so that the program with switches for bugs is never taken for the other.
mutants mutants-cluster mutants-runtime:
	$(CARGO) build --quiet --profile sim --package $(SIMULATION) --features mutants --target-dir $(CARGO_TARGET_DIR)/mutants
	@$(CARGO_TARGET_DIR)/mutants/sim/$(SIMULATION) --mutants $(LIMIT) $(MUTANTS)

differential: prepare-tests
	OPS=$(or $(OPS),200000) SEED=$(or $(SEED),1) $(CARGO) test --package quorate-etcd --package quorate-workspace --test it -- --nocapture differential::responses_match

# Serially: each kill and each fault has the machine to itself.
torture: prepare-tests
	QUORATE_KILLS=$(KILLS) QUORATE_FAULTS=$(FAULTS) QUORATE_SEED=$(SEED_OF_FAULTS) QUORATE_EVERY_SYNC=1 \
	  $(CARGO) test --package quorate-member --package quorate-etcd --package mini-kube --package quorate-workspace --test it -- \
	  --nocapture --test-threads=1 crash:: torture::

# Optimized, because most scenarios have timed assertions.
faults: prepare
	$(BUILD) --release --package mini-kube --bins
	@BIN=$(BUILT) JOBS=$(or $(JOBS),1) examples/mini-kube/tests/faults/run.py $(SCENARIOS)

# `scripts/peers` fetches Compose, kubectl and MinIO.
deployments: $(if $(BIN),,prepare)
	$(BUILD) --package sharded --package mini-kube --bins
	@eval "$$(scripts/peers)" && BIN=$(or $(BIN),$(CARGO_TARGET_DIR)/debug) JOBS=$(or $(JOBS),1) examples/sharded/tests/deploy/run.py $(SCENARIOS)

many-nodes: prepare
	$(BUILD) --release --package mini-kube --bins
	@BIN=$(BUILT) examples/mini-kube/tests/faults/many_nodes.py $(NODES)

# Fetches Kubernetes' suite as Debian packages it and builds it with Debian's Go, unless UPSTREAM has the programs of a newer one.
conformance: export PATTERN = $(value TESTS)
conformance: prepare
	$(BUILD) --release --package mini-kube --bins
	@BIN=$(BUILT) examples/mini-kube/tests/conformance/run.py $(if $(RESUME),--resume) "$$PATTERN"

# Fetches kube-apiserver and etcd from conda-forge.
api-differential: prepare
	$(CARGO) build --package mini-kube --bins
	@BIN=$(CARGO_TARGET_DIR)/debug examples/mini-kube/tests/differential/run $(API)

wasi-testsuite: export PATTERN = $(value TESTS)
wasi-testsuite: $(if $(BIN),,prepare)
	$(BUILD) $(RELEASE)
	@BIN=$(BUILT) examples/mini-kube/tests/wasi/run.py "$(SUITE)" "$$PATTERN"

# FROM has a default of its own here: the latest release.
OLDER = $(if $(filter file,$(origin FROM)),$(firstword $(shell tail -n 1 .ci/releases)),$(FROM))
upgrade: prepare-tests upgrade-runtime
	@older="$$(.ci/older $(OLDER))" && \
	  QUORATE_OLDER="$$older" $(CARGO) test --package quorate-member --package quorate-workspace --test it -- --nocapture upgrade::
	@older="$$(.ci/older $(OLDER) machine-harness)" && \
	  QUORATE_OLDER="$$older" $(CARGO) test --package quorate-machine --package quorate-workspace --test it -- --nocapture releases::
	@older="$$(.ci/older $(OLDER) mini-kube)" && \
	  QUORATE_OLDER="$$older" $(CARGO) test --package mini-kube --package quorate-workspace --test it -- --nocapture upgrade::

upgrade-runtime: prepare
	@older="$$(.ci/older $(OLDER) sharded)" && \
	  QUORATE_OLDER="$$older" $(CARGO) test --package sharded --package quorate-workspace --test it -- --nocapture upgraded_

fuzz: prepare-tests
	@CARGO="$(CARGO)" fuzz/run $(FUZZ)

# All benches and what they measure. They share most of the build of `make install`.
BENCHES = $(RELEASE) --package quorate-benches --package in-process --package bench-jobs --package movie-recommender \
  --no-default-features --features quorate-benches/cluster,quorate-etcd/default

bench-page: prepare
	$(BUILD) $(BENCHES)
	@BIN=$(BUILT) .ci/benchmarks_page.py $(ONLY)

bench: prepare
	$(BUILD) $(BENCHES)
	@$(BUILT)/quorate-bench $(or $(BENCH),--help)

# The programs of `make install`; with PGO=1 those of `make dist`.
bench-peers: prepare
ifeq ($(PGO),1)
	scripts/pgo $(filter-out --bins,$(RELEASE)) --package in-process $(addprefix --bin=,$(filter-out mini-kube,$(PROGRAMS)) in-process)
	@BIN=$(CARGO_TARGET_DIR)/pgo/programs benches/peers/run $(PEERS)
else
	$(BUILD) $(RELEASE) --package in-process
	@BIN=$(BUILT) benches/peers/run $(PEERS)
endif

bench-executors: prepare
	$(BUILD) $(if $(filter-out jobs,$(or $(EXECUTORS),all)),$(RELEASE),--locked --release --package quorate-process --bins) --package bench-jobs
	@BIN=$(BUILT) benches/peers/run-executors $(EXECUTORS)

bench-api: prepare
	$(BUILD) --release --package quorate-benches --package mini-kube --no-default-features --features quorate-benches/api --bins
	@$(BUILT)/quorate-bench api $(API)

bench-showcase: prepare
	$(BUILD) --release --package quorate-benches --package movie-recommender --no-default-features --features quorate-benches/scale --bins
	@$(BUILT)/quorate-bench showcase

bench-scale: prepare
	$(BUILD) --release --package quorate-benches --no-default-features --features scale
	@$(BUILT)/quorate-bench scale $(SCALE)

# Fetches etcd's tests as Debian packages them and builds them with Debian's Go.
e2e: prepare
	$(CARGO) build --package quorate-etcd --features ring --bins
	@raft-store/etcd/tests/e2e/run $(CARGO_TARGET_DIR)/debug/quorate-etcd $(TESTS)

bench-runtime: prepare
	$(BUILD) --release --package quorate-benches --no-default-features
	@$(BUILT)/quorate-bench runtime $(RUNTIME)

# hiqlite's side is a workspace of its own, so its dependencies stay out of ours.
bench-hiqlite: prepare
	$(BUILD) --release --package quorate-benches --no-default-features
	cargo build --locked --release --manifest-path benches/hiqlite/Cargo.toml --target-dir $(CARGO_TARGET_DIR)/hiqlite
	@$(BUILT)/quorate-bench runtime inserts --hiqlite $(CARGO_TARGET_DIR)/hiqlite/release/hiqlite-inserts

bench-store: prepare
	$(BUILD) --release --package quorate-benches --no-default-features
	@$(BUILT)/quorate-bench store $(STORE)
