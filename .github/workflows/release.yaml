# Builds the files and the images of a release, and keeps them as artifacts of the run. It publishes nothing.
name: release
on:
  push:
    tags: ["v*"]
  workflow_dispatch:
permissions:
  contents: read
jobs:
  full:
    uses: ./.github/workflows/full.yaml
  files:
    needs: full
    # The programs need the glibc that they are built with, so this is an old one.
    runs-on: ubuntu-22.04
    steps:
      - uses: actions/checkout@v4
      - run: rustup default 1.95
      - run: .ci/release "$RUNNER_TEMP/release"
      - run: .ci/install unpack "$RUNNER_TEMP/release" "$RUNNER_TEMP/installed"
      - uses: actions/upload-artifact@v4
        with:
          name: files
          path: ${{ runner.temp }}/release
  images:
    needs: full
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v4
      - run: |
          version=$(sed -n 's/^appVersion: //p' charts/dynamo-operator/Chart.yaml)
          for name in node operator; do docker build --target "$name" --tag "dynamo-k8s/$name:$version" .; done
          docker save "dynamo-k8s/node:$version" "dynamo-k8s/operator:$version" | gzip >"$RUNNER_TEMP/images.tar.gz"
      - uses: actions/upload-artifact@v4
        with:
          name: images
          path: ${{ runner.temp }}/images.tar.gz
