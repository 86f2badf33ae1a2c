name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_dispatch:

permissions:
  contents: read

jobs:
  # As root: tests create network namespaces and mounts.
  gate:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
      - uses: mamba-org/setup-micromamba@v2
      - run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" .ci/run

  # The runner's own user has sudo and Docker. A new one has neither.
  unprivileged:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
      - run: scripts/prepare --tests
      - run: sudo systemctl stop docker.socket docker.service && sudo rm -f /var/run/docker.sock
      - name: Create a user with the toolchain and the checkout
        run: |
          rustup toolchain install
          sudo useradd --create-home --skel "$(mktemp -d)" tester
          sudo cp -a ~/.cargo ~/.rustup /home/tester
          sudo cp -a . /home/tester/quorate
          sudo chown -R tester: /home/tester
      - run: >-
          sudo --user tester env --ignore-environment --chdir /home/tester/quorate
          HOME=/home/tester PATH=/home/tester/.cargo/bin:/usr/local/bin:/usr/bin:/bin CARGO_INCREMENTAL=0 make test

  macos:
    runs-on: macos-15
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
      - run: rustup toolchain install
      - run: .ci/macos

  advisories:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v4
      - uses: EmbarkStudios/cargo-deny-action@v2
        with:
          command: check advisories
