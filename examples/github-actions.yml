# Copy to `.github/workflows/storms.yml` in any repository: ten minutes of storms every night.
# Set the repository variables STORMGLASS_GIT to the URL of Stormglass's repository, and STORMGLASS_REV to a commit of it.
# Failures are on the job's page and in its artifact. Write your own scenario in place of `scenarios/shop.yaml`, and install or pull what it runs.
name: storms
on:
  schedule: [{cron: "17 2 * * *"}]
  workflow_dispatch:

jobs:
  hunt:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    env:
      STORMGLASS_GIT: ${{ vars.STORMGLASS_GIT }}
      STORMGLASS_REV: ${{ vars.STORMGLASS_REV }}
    steps:
      - uses: actions/checkout@v7
      - id: program
        uses: actions/cache/restore@v6
        with: {path: ~/.cargo/bin/stormglass, key: "stormglass-${{ vars.STORMGLASS_REV }}"}
      - if: steps.program.outputs.cache-hit != 'true'
        run: cargo install --locked --git "${STORMGLASS_GIT:?}" --rev "${STORMGLASS_REV:?}" stormglass
      - if: steps.program.outputs.cache-hit != 'true'
        uses: actions/cache/save@v6
        with: {path: ~/.cargo/bin/stormglass, key: "stormglass-${{ vars.STORMGLASS_REV }}"}
      - run: stormglass hunt scenarios/shop.yaml --for 10m --quiet --format markdown >> "$GITHUB_STEP_SUMMARY"
      - if: always()
        uses: actions/upload-artifact@v7
        with: {name: failures, path: failures}
