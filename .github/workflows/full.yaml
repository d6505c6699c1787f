# Runs each shard of `.ci/run full` on a machine of its own: each night, and before a release.
name: full
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_call:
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
  shard:
    needs: shards
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        name: ${{ fromJSON(needs.shards.outputs.names) }}
    env:
      # The runner is no Debian, so the repository's settings have to name a mirror for kind's node image.
      DYNAMO_DEBIAN_MIRROR: ${{ vars.DEBIAN_MIRROR }}
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # the last release is built from the history
      - uses: actions/setup-go@v5
        with:
          go-version: stable
          cache: false
      - uses: mamba-org/setup-micromamba@v2
      - run: rustup toolchain install 1.95 --component clippy,rustfmt && rustup default 1.95
      - run: sudo apt-get update -qq && sudo apt-get install -y -qq debian-archive-keyring
      - run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" .ci/run full ${{ matrix.name }}
