# RELEASING.md describes how to make a release.
name: Release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+"]

permissions:
  contents: read

jobs:
  version:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: scripts/release-notes "$GITHUB_REF_NAME"

  test:
    needs: version
    uses: ./.github/workflows/test.yml

  packages:
    needs: version
    uses: ./.github/workflows/packages.yml

  # Only this job may write. It compiles nothing, so no build script of a dependency sees its token.
  publish:
    needs: [test, packages]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write
      packages: write
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v8
        with:
          name: dist
      - run: tar --extract --file dist.tar
      - run: .github/names >>"$GITHUB_ENV"
      - uses: docker/setup-qemu-action@v4
      - uses: docker/setup-buildx-action@v4
      - uses: docker/login-action@v4
        with:
          registry: ${{ env.PORTOLAN_REGISTRY }}
          username: ${{ github.actor }}
          password: ${{ github.token }}
      - run: scripts/release-image --push
      - run: scripts/release-notes "$GITHUB_REF_NAME" >notes.md
      - run: test -e dist/image/linux/arm/v7 || printf '\nThis release has no files and no image for ARMv7.\n' >>notes.md
      - run: gh release create "$GITHUB_REF_NAME" --verify-tag --title "Portolan ${GITHUB_REF_NAME#v}" --notes-file notes.md dist/release/*
        env:
          GH_TOKEN: ${{ github.token }}
