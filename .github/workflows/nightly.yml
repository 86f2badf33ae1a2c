# The whole of the suites of which the gate runs a slice, and what a release must pass.
name: Nightly

on:
  schedule:
    - cron: "17 3 * * *"
  workflow_dispatch:

permissions:
  contents: read

env:
  CARGO_INCREMENTAL: 0
  QUORATE_REQUIRE: 1

jobs:
  suite:
    name: ${{ matrix.name }}
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    strategy:
      fail-fast: false
      matrix:
        include:
          - name: faults
            run: make faults JOBS=2
          # Other seeds every night.
          - name: store simulation
            run: make sim SEEDS=10000 FROM="${GITHUB_RUN_NUMBER}0000"
          - name: runtime simulation
            run: make sim-runtime SEEDS=2000 FROM="${GITHUB_RUN_NUMBER}0000"
          - name: cluster simulation
            run: make sim-cluster SEEDS=2000 FROM="${GITHUB_RUN_NUMBER}0000"
          - name: api-differential
            run: make api-differential
          - name: podman
            run: |
              eval "$(scripts/peers)"
              QUORATE_CASES=all scripts/cargo test --package quorate-docker podman
          - name: pytest and envtest
            run: |
              scripts/cargo build --package mini-kube --target-dir target
              BIN=target/debug examples/mini-kube/testing/run
          - name: the web-server program from git, also optimized
            run: .ci/outside git release
          - name: release-check
            run: make release-check
          - name: plain cargo
            run: .ci/plain-cargo default each doc install
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - uses: mamba-org/setup-micromamba@v2
      - run: sudo apt-get update -qq && sudo apt-get install -qq conntrack crun libfaketime nftables podman
      - run: scripts/prepare --tests
      - run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" bash -ec "$SUITE"
        env:
          SUITE: ${{ matrix.run }}

  # Kubernetes' suite and its images are built from the packages of Debian 12.
  conformance:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    container:
      image: rust:1-bookworm
      options: --privileged --cgroupns=host
    steps:
      - uses: actions/checkout@v4
      - run: apt-get update -qq && apt-get install -qq crun iproute2 nftables procps python3
      - run: make conformance

  advisories:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v4
      - uses: EmbarkStudios/cargo-deny-action@v2
        with:
          command: check advisories
