name: ci

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: true

jobs:
  gate:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    # The tests put packages of Debian 12 into images, and mount through /dev/fuse. On the runner's own Ubuntu, AppArmor
    # also refuses the sandbox of Chromium.
    container:
      image: rust:bookworm
      options: --privileged --init
    env:
      CARGO_INCREMENTAL: "0"
    steps:
      - uses: actions/checkout@v7
        with:
          # .ci/compatibility/released-scenarios reads the commit of the release.
          fetch-depth: 0
      - run: git config --global --add safe.directory '*'
      - uses: mamba-org/setup-micromamba@v3
      - uses: actions/cache@v6
        with:
          path: |
            /usr/local/cargo/registry
            /usr/local/cargo/git
            target
          key: bookworm-${{ hashFiles('rust-toolchain.toml', 'Cargo.lock') }}
      - run: .ci/run

  # Each needs a build of its own, for which the gate has no time.
  other-builds:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    container:
      image: rust:bookworm
      options: --privileged --init
    strategy:
      fail-fast: false
      matrix:
        stage: [features, raft]
    env:
      CARGO_INCREMENTAL: "0"
      INSTA_UPDATE: "no"
      PROPTEST_RNG_SEED: "1"
    steps:
      - uses: actions/checkout@v7
      - run: git config --global --add safe.directory '*'
      - run: .ci/nightly ${{ matrix.stage }}

  # The gate tests Linux on x86-64, which is here for its trace hashes only.
  platforms:
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm, macos-15, macos-15-intel]
    env:
      CARGO_INCREMENTAL: "0"
      INSTA_UPDATE: "no"
      PROPTEST_RNG_SEED: "1"
    steps:
      - uses: actions/checkout@v7
      - run: .ci/setup build
      - if: matrix.runner != 'ubuntu-24.04'
        run: cargo test --locked --no-fail-fast
      - run: |
          cargo build --locked --bin stormglass
          .ci/checks/platforms hashes target/debug/stormglass >hashes.txt
      - uses: actions/upload-artifact@v7
        with: {name: "${{ matrix.runner }}", path: hashes.txt}

  same-traces:
    needs: platforms
    runs-on: ubuntu-latest
    timeout-minutes: 5
    steps:
      - uses: actions/download-artifact@v8
      - run: diff --unified=0 --from-file ubuntu-24.04/hashes.txt ./*/hashes.txt
