# A tag such as v0.2.0 makes a release with the program in it, for those who only want to run it.
name: release
on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  program:
    name: ${{ matrix.platform }}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 90
    strategy:
      matrix:
        include:
          - {platform: x86_64-linux, runner: ubuntu-24.04}
          - {platform: aarch64-linux, runner: ubuntu-24.04-arm}
          - {platform: aarch64-macos, runner: macos-15}
          - {platform: x86_64-macos, runner: macos-15-intel}
    steps:
      - uses: actions/checkout@v7
      # The program needs the C library that it was built with, or a newer one. So it is built and tried on Debian 12.
      - if: runner.os == 'Linux'
        run: |
          toolchain=$(sed -n 's/^channel = "\(.*\)"$/\1/p' rust-toolchain.toml)
          docker run --rm --volume "$PWD:/source" --workdir /source "rust:$toolchain-bookworm" sh -ec '
            cargo build --locked --release
            strip --strip-debug target/release/stormglass
            target/release/stormglass check goosefs-leader-crash --seeds 7..8 --quiet
            target/release/stormglass run goosefs-leader-crash --seed 7 --quiet'
      - if: runner.os == 'macOS'
        run: |
          cargo build --locked --release
          target/release/stormglass check goosefs-leader-crash --seeds 7..8 --quiet
          target/release/stormglass run goosefs-leader-crash --seed 7 --quiet
      - run: tar czf "stormglass-$GITHUB_REF_NAME-$PLATFORM.tar.gz" -C target/release stormglass
        env:
          PLATFORM: ${{ matrix.platform }}
      - uses: actions/upload-artifact@v7
        with: {name: "${{ matrix.platform }}", path: "stormglass-*.tar.gz", if-no-files-found: error}

  publish:
    needs: program
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v8
        with: {merge-multiple: true}
      - run: gh release create "$GITHUB_REF_NAME" --repo "$GITHUB_REPOSITORY" --generate-notes stormglass-*.tar.gz
        env:
          GH_TOKEN: ${{ github.token }}
