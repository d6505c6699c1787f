# The runner is no Debian, so the caller has to name a mirror for kind's node image, in DYNAMO_DEBIAN_MIRROR.
name: ci
description: Installs what .ci/run needs, and runs it as root
inputs:
  arguments:
    description: The arguments of .ci/run
    default: ""
runs:
  using: composite
  steps:
    - uses: actions/setup-go@v5
      with:
        go-version: "1.27"
        cache: false
    - uses: actions/setup-python@v6
      with:
        python-version: "3.15"
    - uses: actions/setup-node@v5
      with:
        node-version: 26
    - uses: actions/setup-java@v5
      with:
        distribution: temurin
        java-version: 25
    - uses: mamba-org/setup-micromamba@v2
    - shell: bash
      run: |
        rustup toolchain install 1.100 --component clippy,rustfmt && rustup default 1.100
        sudo apt-get update -qq && sudo apt-get install -y -qq debian-archive-keyring
    - shell: bash
      run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" .ci/run ${{ inputs.arguments }}
