name: Portolan
slug: portolan
version: "1"
description: A DNS server for the names of your network, with a cache for all others
url: https://github.com/portolan-dns/portolan
arch: [aarch64, amd64]
startup: system
init: false
webui: http://[HOST]:[PORT:5454]/
# With published ports, other add-ons might get no answers over UDP.
host_network: true
map:
  - {type: addon_config, read_only: false, path: /config}
