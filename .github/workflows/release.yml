# A tag such as v0.2.0 makes a release with the program in it, for those who only want to run it.
name: release
on:
  push:
    tags: ["v*"]

permissions:
  contents: write

jobs:
  program:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
      # The program needs the C library that it was built with, or a newer one. So it is built and tried on Debian 12.
      - run: |
          toolchain=$(sed -n 's/^channel = "\(.*\)"$/\1/p' rust-toolchain.toml)
          docker run --rm --volume "$PWD:/source" --workdir /source "rust:$toolchain-bookworm" sh -ec '
            cargo build --locked --release
            strip --strip-debug target/release/stormglass
            target/release/stormglass run goosefs-leader-crash --seed 7 --quiet'
      - run: |
          tar czf "stormglass-$GITHUB_REF_NAME-x86_64-linux.tar.gz" -C target/release stormglass
          gh release create "$GITHUB_REF_NAME" --generate-notes stormglass-*.tar.gz
        env:
          GH_TOKEN: ${{ github.token }}
