name: Portolan
slug: portolan
version: "1"
description: A DNS server that answers local names, and forwards and caches all other queries
url: https://portolan.invalid
arch: [aarch64, amd64]
startup: system
init: false
webui: http://[HOST]:[PORT:5454]/
# Use the host network, because other add-ons might get no UDP responses through
# published ports.
host_network: true
map:
  - {type: addon_config, read_only: false, path: /config}
