# To install this app in CasaOS, choose App Store, Custom Install, Import.
name: portolan
services:
  portolan:
    image: portolan.invalid/portolan:latest
    container_name: portolan
    command: [-conf, /etc/portolan/Corefile]
    restart: unless-stopped
    logging: {driver: json-file, options: {max-size: 10m, max-file: "3"}}
    network_mode: host
    cap_drop: [ALL]
    # CHOWN lets Portolan give a new state directory to user 1000 before it switches users.
    cap_add: [CHOWN, NET_BIND_SERVICE, SETUID, SETGID]
    read_only: true
    security_opt: ["no-new-privileges:true"]
    environment:
      DOMAIN: "home.arpa"
      DNS_PORT: "54"
      UPSTREAMS: ""
      HOSTIP: ""
      COREDNS_VERSION_PORT: "off"
    volumes:
      - {type: bind, source: /DATA/AppData/portolan/hosts.d, target: /etc/hosts.d, read_only: true}
      - {type: bind, source: /DATA/AppData/portolan/state, target: /var/lib/portolan, read_only: false}
      - {type: bind, source: /var/run/docker.sock, target: /var/run/docker.sock, read_only: true}
    x-casaos:
      envs:
        - container: DOMAIN
          description:
            en_us: Each container is named CONTAINER.DOMAIN.
        - container: DNS_PORT
          description:
            en_us: The UDP and TCP port on which Portolan answers DNS queries.
        - container: UPSTREAMS
          description:
            en_us: Leave this empty, and choose the upstream DNS servers in the console. Servers that you enter here win over that choice.
        - container: HOSTIP
          description:
            en_us: The IP address that container names point to. Leave it empty to detect it.
        - container: COREDNS_VERSION_PORT
          description:
            en_us: The port of /version, or off.
      volumes:
        - container: /etc/hosts.d
          description:
            en_us: Every file in this directory is read as a hosts file.
        - container: /var/lib/portolan
          description:
            en_us: The settings, downloaded block lists and the query log are kept here.
        - container: /var/run/docker.sock
          description:
            en_us: Portolan reads the list of containers from this socket.
x-casaos:
  main: portolan
  architectures: [amd64, arm64, arm]
  author: The Portolan developers
  developer: The Portolan developers
  category: Network
  title:
    en_us: Portolan
  tagline:
    en_us: A DNS server for container hosts
  description:
    en_us: A DNS server that gives every container a name, such as jellyfin.home.arpa, and forwards all other queries.
  tips:
    before_install:
      en_us: Configure your router or Pi-hole to forward the domain to the DNS port of this host.
  index: /
  port_map: "5454"
