# To install this custom app in TrueNAS 24.10 or later, choose Apps, Discover Apps,
# Install via YAML.
services:
  portolan:
    image: portolan.invalid/portolan:latest
    container_name: portolan
    command: [-conf, /etc/portolan/Corefile]
    restart: unless-stopped
    logging: {driver: json-file, options: {max-size: 10m, max-file: "3"}}
    network_mode: host
    cap_drop: [ALL]
    cap_add: [NET_BIND_SERVICE, SETUID, SETGID]
    read_only: true
    security_opt: ["no-new-privileges:true"]
    environment:
      # Each container is named CONTAINER.DOMAIN.
      DOMAIN: "home.arpa"
      # The UDP and TCP port on which Portolan answers DNS queries.
      DNS_PORT: "54"
      # Leave this empty, and choose the upstream DNS servers in the console.
      # Servers that you enter here win over that choice.
      UPSTREAMS: ""
      # The IP address that container names point to. Leave it empty to detect it.
      HOSTIP: ""
      # The port of /version, or off.
      COREDNS_VERSION_PORT: "off"
    volumes:
      # Change the source to a dataset for your hosts files. User 1000 needs read
      # access.
      - {type: bind, source: /mnt/tank/portolan, target: /etc/hosts.d, read_only: true}
      - {type: bind, source: /var/run/docker.sock, target: /var/run/docker.sock, read_only: true}
      # The settings, downloaded block lists and the query log are kept here.
      - {type: volume, source: state, target: /var/lib/portolan, read_only: false}
volumes:
  state:
x-portals:
  - {name: Console, scheme: http, host: 0.0.0.0, port: 5454, path: /}
x-notes: Configure your router or Pi-hole to forward the domain to the DNS port of this host.
