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
  test:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    container:
      image: python:3.11-bookworm
      options: --init --privileged  # the lessees' sandbox needs namespaces
    env:
      RACKSTREAM_TEST_WITHOUT_RECORDINGS: "1"  # they are not in the repository
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0  # the tests of compatibility run earlier releases
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2
      - run: git config --system --add safe.directory '*'
      - run: .ci/run
      - run: make site
