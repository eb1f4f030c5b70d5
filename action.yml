# A composite action runs on the runner itself, so a scenario can take its images from the runner's Docker and its
# packages from apt-get. An action in a container would reach neither.
name: Stormglass hunt
description: Hunt for failures under simulated faults, write the job summary, and keep the failures as an artifact.

inputs:
  scenarios:
    description: Scenario files, names or folders, one on each line.
    required: true
  for:
    description: The wall-clock time after which no new run starts.
    default: 10m
  options:
    description: More options of `stormglass hunt`, one on each line, such as `--jobs=2`.
    default: ""
  failures:
    description: The folder for the failures and the hunt's log.
    default: failures
  artifact:
    description: The name of the artifact with that folder. Each job of a workflow run needs its own.
    default: failures
  program:
    description: An installed `stormglass`. Without it, rustup's cargo builds the action's own commit, which is cached.
    default: ""

outputs:
  exit-code:
    description: The exit code of the hunt, which `stormglass --help` explains.
    value: ${{ steps.hunt.outputs.exit-code }}

runs:
  using: composite
  steps:
    - id: build
      if: inputs.program == ''
      shell: bash
      run: '"$GITHUB_ACTION_PATH/.github/action/build" --describe'

    - id: cache
      if: inputs.program == ''
      uses: actions/cache/restore@v6
      with:
        path: ${{ steps.build.outputs.program }}
        key: ${{ steps.build.outputs.key }}

    - if: inputs.program == '' && steps.cache.outputs.cache-hit != 'true'
      shell: bash
      run: '"$GITHUB_ACTION_PATH/.github/action/build"'

    # At the end of the job, a failed hunt would keep the program from being saved.
    - if: inputs.program == '' && steps.cache.outputs.cache-hit != 'true'
      uses: actions/cache/save@v6
      with:
        path: ${{ steps.build.outputs.program }}
        key: ${{ steps.build.outputs.key }}

    - id: hunt
      shell: bash
      env:
        HUNT_PROGRAM: ${{ inputs.program || steps.build.outputs.program }}
        HUNT_SCENARIOS: ${{ inputs.scenarios }}
        HUNT_FOR: ${{ inputs.for }}
        HUNT_OPTIONS: ${{ inputs.options }}
        HUNT_FAILURES: ${{ inputs.failures }}
      # The runner sends the signals of a cancelled job only to this shell's own process.
      run: exec "$GITHUB_ACTION_PATH/.github/action/hunt"

    - if: always() && steps.hunt.outputs.failures != ''
      uses: actions/upload-artifact@v7
      with:
        name: ${{ inputs.artifact }}
        path: ${{ steps.hunt.outputs.failures }}
        if-no-files-found: ignore
