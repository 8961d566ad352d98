# Builds the image as a user does, with the real base images and BuildKit, and runs deploy/home with it.
name: Image

on:
  workflow_call:
  workflow_dispatch:

permissions:
  contents: read

jobs:
  build:
    strategy:
      fail-fast: false
      matrix:
        include:
          - { platform: linux/amd64, runner: ubuntu-24.04, reported: amd64 }
          - { platform: linux/arm64, runner: ubuntu-24.04-arm, reported: arm64 }
          # This is a 32-bit system on a 64-bit kernel, as on many Raspberry Pis.
          - { platform: linux/arm/v7, runner: ubuntu-24.04-arm, reported: arm }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 60
    env:
      DOCKER_DEFAULT_PLATFORM: ${{ matrix.platform }}
      # The runner's systemd-resolved has port 53 at another address.
      BIND: 127.0.0.1
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: docker build --tag portolan.invalid/portolan .
      - name: Start deploy/home and wait until it is healthy
        run: docker compose --file deploy/home/compose.yml up --detach --no-build --wait
      - name: Query a custom record
        run: |
          docker exec portolan portolan version | grep '^linux/${{ matrix.reported }},'
          docker exec portolan portolan record set nas.home.arpa A 192.0.2.7
          test "$(dig @127.0.0.1 +short nas.home.arpa)" = 192.0.2.7
      - if: failure()
        run: docker logs portolan
