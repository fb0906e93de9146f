name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  check:
    runs-on: ubuntu-latest
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
      - run: .ci/run check
      - run: make site

  quick:
    runs-on: ubuntu-latest
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
      - run: .ci/run quick

  slow:
    needs: check
    runs-on: ubuntu-latest
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        stage: [slow, long]
    container:
      image: python:3.14-bookworm
      options: --init --privileged  # the lessees' sandbox needs namespaces
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0  # the compatibility tests run earlier releases
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2
      - uses: actions/cache@v4
        with:
          path: |
            .toolchain/model-servers
            .toolchain/s3-server
          key: servers-${{ hashFiles('.ci/install-*', '.ci/convert_models.py') }}
      - run: git config --system --add safe.directory '*'
      - run: .ci/run ${{ matrix.stage }}
