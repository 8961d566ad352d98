# Builds and tests the files of a release, without publishing them.
name: Packages

on:
  workflow_call:
  workflow_dispatch:

permissions:
  contents: read

jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 150
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: .github/names >>"$GITHUB_ENV"
      - run: scripts/setup cross
      - run: just release
      # Artifacts do not keep the permissions of files.
      - run: tar --create --file dist.tar dist/release dist/image
      - uses: actions/upload-artifact@v7
        with:
          name: dist
          path: dist.tar
          retention-days: 7

  run:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v8
        with:
          name: dist
      - run: tar --extract --file dist.tar
      - run: scripts/setup cross
      - name: Run the x86_64 packages, and the Arm packages under QEMU
        run: just test-release

  install:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
          # Cargo clones the checkout.
          fetch-depth: 0
      - run: scripts/setup cross
      - run: just test-install
