# Tests every change, and builds the Debian packages and the container image for every tag.
# This workflow passes actionlint, but has not run on GitHub yet.
name: CI

on:
  pull_request:
  push:
    branches: [main]
    tags: ["*"]

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container:
      image: rust:1.95-bookworm
      # The end-to-end tests create namespaces and mounts, and put overlays on /tmp.
      options: --privileged --init --volume /tmp
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/cache@v4
        with:
          path: ~/.cache/halo
          key: halo-${{ hashFiles('Cargo.lock', 'dev') }}
          restore-keys: halo-
      - run: |
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          rustup component add clippy rustfmt
      - run: .ci/run

  release:
    if: github.ref_type == 'tag'
    needs: test
    # The oldest supported system, so that the packages install on all later ones.
    runs-on: ubuntu-22.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - run: rustup toolchain install 1.95 --profile minimal && rustup default 1.95
      - run: ./dev package
      - run: ./dev container target/release
        env:
          HALO_CONTAINER_BASE: debian:12-slim
      - run: docker save --output target/halo-image.tar localhost/halo
      - uses: actions/upload-artifact@v4
        with:
          name: halo
          if-no-files-found: error
          path: |
            target/debian/*.deb
            target/halo-image.tar
