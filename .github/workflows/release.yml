# A tag such as v0.2.0 makes a release with the program in it, for those who only want to run it.
name: release
on:
  push:
    tags: ["v*"]

permissions:
  contents: write

jobs:
  program:
    # The oldest supported runner: the program asks for its C library or a newer one.
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
      - run: cargo build --locked --release
      - run: |
          strip --strip-debug target/release/stormglass
          target/release/stormglass run goosefs-leader-crash --seed 7 --quiet
          tar czf "stormglass-$GITHUB_REF_NAME-x86_64-linux.tar.gz" -C target/release stormglass
          gh release create "$GITHUB_REF_NAME" --generate-notes stormglass-*.tar.gz
        env:
          GH_TOKEN: ${{ github.token }}
