name: Test

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

concurrency:
  group: test-${{ github.ref }}
  cancel-in-progress: true

# The steps of .ci/run and the tests of the image and the packages, side by side.
jobs:
  check:
    name: ${{ matrix.name }}
    strategy:
      fail-fast: false
      matrix:
        include:
          - name: test
            run: scripts/test --require-all
          - name: lint
            run: scripts/setup lint && just lint
          - name: packaged
            run: scripts/setup packaged && just dist && just test-packaged
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: ./.github/actions/in-debian
        with:
          cache: ${{ matrix.name }}
          run: ${{ matrix.run }}
