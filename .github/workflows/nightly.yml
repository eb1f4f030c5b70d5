# Each stage of .ci/nightly is a job of its own, because a hosted runner ends a job after six hours.
name: nightly

on:
  schedule: [{cron: "41 1 * * *"}]
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: nightly

env:
  CARGO_INCREMENTAL: "0"
  INSTA_UPDATE: "no"

defaults:
  run:
    shell: bash

jobs:
  list:
    runs-on: ubuntu-latest
    timeout-minutes: 5
    outputs:
      stages: ${{ steps.list.outputs.stages }}
    steps:
      - uses: actions/checkout@v7
      - id: list
        run: |
          stages=$(.ci/nightly --list | jq --raw-input . | jq --slurp --compact-output .)
          echo "stages=$stages" >>"$GITHUB_OUTPUT"

  # One release build serves every stage that runs the program.
  program:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    container: rust:bookworm
    steps:
      - uses: actions/checkout@v7
      - run: .ci/nightly build
      - uses: actions/upload-artifact@v7
        with: {name: program, path: target/release/stormglass, retention-days: 7}

  stage:
    name: ${{ matrix.stage }}
    needs: [list, program]
    runs-on: ubuntu-latest
    timeout-minutes: 350
    # The stages install packages of Debian 12. They need root for namespaces, loop devices and /dev/fuse.
    # A Docker daemon in the container needs the host's cgroups, and a /tmp that is no overlay.
    container:
      image: rust:bookworm
      options: --privileged --init --volume /dev:/dev --cgroupns host --volume /tmp
    strategy:
      fail-fast: false
      matrix:
        stage: ${{ fromJSON(needs.list.outputs.stages) }}
    env:
      STAGE: ${{ matrix.stage }}
    steps:
      - uses: actions/checkout@v7
        with:
          # Some stages read the commits of releases.
          fetch-depth: 0
      - run: git config --global --add safe.directory '*'
      - uses: mamba-org/setup-micromamba@v3
      - uses: actions/download-artifact@v8
        with: {name: program, path: target/program}
      - if: matrix.stage == 'corpus'
        uses: actions/cache/restore@v6
        with: {path: target/nightly/corpus, key: "corpus-${{ github.run_id }}-${{ github.run_attempt }}", restore-keys: corpus-}
      - name: Install the tools of the stage
        run: .ci/nightly --setup "$STAGE"
      - name: Run the stage
        run: |
          chmod +x target/program/stormglass
          PROGRAM=$PWD/target/program/stormglass .ci/nightly "$STAGE"
      - if: always() && matrix.stage == 'corpus'
        uses: actions/cache/save@v6
        with: {path: target/nightly/corpus, key: "corpus-${{ github.run_id }}-${{ github.run_attempt }}"}
      - if: failure()
        uses: actions/upload-artifact@v7
        with: {name: "failures-${{ matrix.stage }}", path: target/nightly, if-no-files-found: ignore}
