# Runs Portolan as one member of a cluster, in which every host answers for the
# containers of all hosts. Use this file on each host, with a .env file next to it:
#
#   HOSTIP=192.168.16.61                              # the address of this host
#   NODE_NAME=host-a                                  # a unique name for this host
#   CLUSTER_SEEDS=192.168.16.61,192.168.16.62         # all hosts, including this one
#   DOCKER_GID=999                                    # stat -c %g /var/run/docker.sock
#
# Add a secret on one host, and copy its line to the others. Keep .env at mode 600 there too.
#
#   secret=$(openssl rand -hex 16) && (umask 077 && touch .env && chmod 600 .env && printf '\nCLUSTER_SECRET=%s\n' "$secret" >>.env)
#
# Open UDP and TCP port 7946 between the hosts, and do not map it to another port
# number. CLUSTER_SEEDS is required because discovery broadcasts do not leave the
# container's network. With host.yml, members find each other without seeds.
#
# If Portolan loses the Docker socket when Docker restarts, see socket-directory.yml.
services:
  portolan:
    image: ${PORTOLAN_IMAGE:-portolan.invalid/portolan:latest}
    build: ../..                  # The default image is in no registry, so Compose builds it.
    container_name: portolan
    restart: unless-stopped
    logging: {driver: json-file, options: {max-size: 10m, max-file: "3"}}
    user: "1000:1000"
    group_add: ["${DOCKER_GID:?set it to the group ID of the Docker socket, from stat -c %g /var/run/docker.sock}"]
    cap_drop: [ALL]
    cap_add: [NET_BIND_SERVICE]
    read_only: true
    security_opt: ["no-new-privileges:true"]
    environment:
      HOSTIP: ${HOSTIP:?set it to the address of this host, such as 192.168.16.61}
      # Upstream DNS servers, separated by spaces. They win over those that you choose in the
      # console, and over the default in coredns/Corefile.
      UPSTREAMS: ${UPSTREAMS:-}
      # The absolute path of a reverse proxy's directory, and its settings. See docs/guides/proxy.md.
      PROXY_FILES: ${PROXY_FILES:-}
      PROXY_DOMAIN: ${PROXY_DOMAIN:-}
      PROXY_ENV: ${PROXY_ENV:-}
      PROXY_ADDRESS: ${PROXY_ADDRESS:-}
      # The Proxmox cluster whose guests get names. docs/guides/machines.md makes these three.
      PROXMOX_URL: ${PROXMOX_URL:-}
      PROXMOX_TOKEN: ${PROXMOX_TOKEN:-}
      PROXMOX_FINGERPRINT: ${PROXMOX_FINGERPRINT:-}
      # Files in the container with the token and with a CA, in place of the last two.
      PROXMOX_TOKEN_FILE: ${PROXMOX_TOKEN_FILE:-}
      PROXMOX_CA_FILE: ${PROXMOX_CA_FILE:-}
      CLUSTER_ENABLED: "true"
      NODE_NAME: ${NODE_NAME:?set it to a name that is unique to this host}
      CLUSTER_SEEDS: ${CLUSTER_SEEDS:?set it to the addresses of all hosts, separated by commas}
      CLUSTER_SECRET: ${CLUSTER_SECRET:?set it to the output of openssl rand -hex 16, the same on all hosts}
      # Other members must connect to the host's address instead of the container's.
      CLUSTER_ADVERTISE_ADDR: ${HOSTIP}
    ports:
      # UDP is published per address, or other containers on this host get no
      # answers: see "Published ports" in docs/install/container.md. Add a line for each
      # further IPv4 address that clients query.
      - "${HOSTIP}:54:54/udp"
      - "127.0.0.1:54:54/udp"
      # Without 0.0.0.0, Docker also accepts IPv6 clients, and gives them a private address.
      - "0.0.0.0:54:54/tcp"
      - "0.0.0.0:8080:8080"
      - "127.0.0.1:9153:9153"
      - "${HOSTIP}:7946:7946/udp"
      - "${HOSTIP}:7946:7946/tcp"
    volumes:
      - /var/run/docker.sock:/var/run/docker.sock:ro
      - ./coredns:/etc/coredns:ro
      - ./hosts.d:/etc/hosts.d:ro
      # The proxy's files. In this short form, Docker creates a missing directory and starts
      # Portolan. The added slashes keep a relative path from stopping it.
      - /${PROXY_FILES:-dev/null}:/${PROXY_FILES:-no-proxy-files}:ro
      - state:/var/lib/portolan
    deploy:
      resources:
        limits:
          memory: 128M

volumes:
  # Holds downloaded block lists, rules and the query log, if the Corefile uses them.
  state:
