# Runs `./dev test` on every change, and `./dev test --full` every night and for every tag. For a tag it then builds the release:
# Debian packages, an archive and the container image for amd64 and arm64, the Helm chart, and their checksums. It publishes nothing.
# This workflow passes actionlint, but has not run on GitHub yet.
name: CI

on:
  pull_request:
  push:
    branches: [main]
    tags: ["*"]
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

env:
  FULL: ${{ github.event_name == 'schedule' || github.event_name == 'workflow_dispatch' || github.ref_type == 'tag' }}

jobs:
  test:
    # GitHub ends a job after six hours, which the whole full run is likely to exceed.
    strategy:
      fail-fast: false
      matrix:
        parts: >-
          ${{ fromJSON((github.event_name == 'schedule' || github.event_name == 'workflow_dispatch' || github.ref_type == 'tag') && '[
          "--only code --only acceptance --only openstack --only console --only swift",
          "--only faults --only hosts --only operations --only package --only monitoring",
          "--only chart --only transfer",
          "--only machines",
          "--only systems"
          ]' || '[""]') }}
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    container:
      image: rust:1.100-bookworm
      # The end-to-end tests create namespaces and mounts, put overlays on /tmp, and load modules such as br_netfilter.
      options: --privileged --init --volume /tmp --volume /lib/modules:/lib/modules:ro
    env:
      HALO_TEST_STRICT: "1"
      CARGO_TARGET_DIR: /github/home/.cache/halo/target
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
          # Earlier releases are built from the history.
          fetch-depth: 0
      - uses: actions/cache@v4
        with:
          path: ~/.cache/halo
          key: halo-${{ env.FULL }}-${{ strategy.job-index }}-${{ hashFiles('Cargo.lock', 'dev') }}
          restore-keys: halo-
      # ./dev installs OpenTofu, Vault, RabbitMQ and other programs for the tests with it.
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
          generate-run-shell: false
      - run: |
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          rustup component add clippy rustfmt
      - if: env.FULL != 'true'
        run: .ci/run
        timeout-minutes: 90
      - if: env.FULL == 'true'
        run: ./dev test --full ${{ matrix.parts }}
      - if: env.FULL == 'true' && strategy.job-index == 0 && !cancelled()
        run: cargo deny --locked check advisories
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: test-results-${{ strategy.job-index }}
          path: ${{ env.CARGO_TARGET_DIR }}/test-results

  packages:
    if: github.ref_type == 'tag'
    needs: test
    strategy:
      matrix:
        include:
          - { architecture: amd64, runner: ubuntu-24.04 }
          - { architecture: arm64, runner: ubuntu-24.04-arm }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 90
    # The oldest supported system, so that the packages install on all later ones.
    container: ubuntu:22.04
    steps:
      - run: apt-get update && apt-get install -y ca-certificates curl git
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - run: curl --proto =https --fail --silent --show-error https://sh.rustup.rs | sh -s -- -y --profile minimal --default-toolchain 1.100
      - run: ./dev package
      - run: PATH="$HOME/.cargo/bin:$PATH" packaging/archive target/release target/debian
      - uses: actions/upload-artifact@v4
        with:
          name: part-packages-${{ matrix.architecture }}
          if-no-files-found: error
          path: target/debian/halo*

  image:
    needs: packages
    strategy:
      matrix:
        include:
          - { architecture: amd64, runner: ubuntu-24.04 }
          - { architecture: arm64, runner: ubuntu-24.04-arm }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v4
        with:
          name: part-packages-${{ matrix.architecture }}
      - run: dpkg-deb --extract halo_*.deb unpacked
      - run: ./dev container unpacked/usr/bin
        env:
          HALO_CONTAINER_BASE: debian:12-slim
      - run: |
          version=$(docker run --rm --entrypoint halo localhost/halo --version | cut -d ' ' -f 2)
          docker save "localhost/halo:$version" | gzip > "halo-$version-image-${{ matrix.architecture }}.tar.gz"
      - uses: actions/upload-artifact@v4
        with:
          name: part-image-${{ matrix.architecture }}
          if-no-files-found: error
          path: halo-*-image-*.tar.gz

  release:
    needs: image
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v4
        with:
          pattern: part-*
          merge-multiple: true
          path: release
      - run: helm package packaging/helm/halo --destination release
      - run: sha256sum -- halo* > SHA256SUMS
        working-directory: release
      - uses: actions/upload-artifact@v4
        with:
          name: release
          if-no-files-found: error
          path: release
