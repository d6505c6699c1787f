# Runs each shard of `.ci/run full` on a machine of its own: each night, and before a release.
name: full
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_call:
    inputs:
      has_programs:
        description: The caller has built the artifact programs-amd64
        type: boolean
  workflow_dispatch:
permissions:
  contents: read
jobs:
  shards:
    runs-on: ubuntu-24.04
    outputs:
      names: ${{ steps.list.outputs.names }}
    steps:
      - uses: actions/checkout@v4
      - id: list
        run: echo "names=$(awk '/^[a-z]/ { print $1 }' .ci/shards | jq -Rcn '[inputs]')" >>"$GITHUB_OUTPUT"
  # The scenarios run the images' programs.
  programs:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v4
      - if: ${{ !inputs.has_programs }}
        run: docker build --target build --tag built . && docker cp "$(docker create built):/out" programs
      - if: ${{ !inputs.has_programs }}
        uses: actions/upload-artifact@v4
        with:
          name: programs-amd64
          path: programs
  shard:
    needs: [shards, programs]
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        name: ${{ fromJSON(needs.shards.outputs.names) }}
    env:
      DYNAMO_DEBIAN_MIRROR: ${{ vars.DEBIAN_MIRROR }}
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # the last release is built from the history
      - uses: actions/download-artifact@v4
        with:
          name: programs-amd64
          path: ${{ runner.temp }}/programs
      - run: chmod +x "$RUNNER_TEMP"/programs/* && echo "DYNAMO_TRAINED=$RUNNER_TEMP/programs" >>"$GITHUB_ENV"
      - uses: ./.github/actions/ci
        with:
          arguments: full ${{ matrix.name }}
