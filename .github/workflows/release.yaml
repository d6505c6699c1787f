# Builds the files and the images of a release, runs them, and keeps them as artifacts of the run. It publishes nothing.
name: release
on:
  push:
    tags: ["v*"]
  workflow_dispatch:
permissions:
  contents: read
jobs:
  version:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v4
      - if: github.ref_type == 'tag'
        run: .ci/release --tag "$GITHUB_REF_NAME"
  full:
    needs: build
    uses: ./.github/workflows/full.yaml
    with:
      has_programs: true
  build:
    needs: version
    strategy:
      matrix:
        include:
          - {arch: amd64, runner: ubuntu-24.04, only: ""}
          - {arch: arm64, runner: ubuntu-24.04-arm, only: programs}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    env:
      ONLY: ${{ matrix.only }}
    steps:
      - uses: actions/checkout@v4
      - run: rustup default 1.100 # for the notices
      - name: Build and try the images
        run: |
          version=$(sed -n 's/^appVersion: //p' charts/dynamo-operator/Chart.yaml)
          for name in build node operator; do docker build --target "$name" --tag "dynamo-k8s/$name:$version" .; done
          e2e/images/try "$version"
          docker save --output "$RUNNER_TEMP/images.tar" "dynamo-k8s/node:$version" "dynamo-k8s/operator:$version"
          docker cp "$(docker create "dynamo-k8s/build:$version"):/out" "$RUNNER_TEMP/programs"
      # The programs are those of the Dockerfile. So they need its glibc, and not the runner's newer one.
      - name: Pack and try the files
        run: |
          DYNAMO_BINARIES=$RUNNER_TEMP/programs .ci/release "$RUNNER_TEMP/release" ${ONLY:+"$ONLY"}
          .ci/install unpack "$RUNNER_TEMP/release" "$RUNNER_TEMP/installed"
      - uses: actions/upload-artifact@v4
        with:
          name: programs-${{ matrix.arch }}
          path: ${{ runner.temp }}/programs
      - uses: actions/upload-artifact@v4
        with:
          name: files-${{ matrix.arch }}
          path: ${{ runner.temp }}/release
      - uses: actions/upload-artifact@v4
        with:
          name: images-${{ matrix.arch }}
          path: ${{ runner.temp }}/images.tar
