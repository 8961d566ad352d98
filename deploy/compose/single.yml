# Runs Portolan on a single host with the fewest possible privileges.
#
#   HOSTIP=192.168.16.61 DOCKER_GID=$(stat -c %g /var/run/docker.sock) docker compose -f single.yml up -d
#
# This file mounts the Docker socket as a single file. If a restart of dockerd recreates
# the socket, the container still sees the old one, and names are not updated until you
# restart the container. socket-directory.yml avoids this.
services:
  portolan:
    image: ${PORTOLAN_IMAGE:-portolan.invalid/portolan:latest}
    build: ../..                  # The default image is in no registry, so Compose builds it.
    container_name: portolan
    restart: unless-stopped
    logging: {driver: json-file, options: {max-size: 10m, max-file: "3"}}
    # Portolan never runs as root. The group of the socket gives it access to Docker.
    user: "1000:1000"
    group_add: ["${DOCKER_GID:?set it to the group ID of the Docker socket, from stat -c %g /var/run/docker.sock}"]
    cap_drop: [ALL]
    cap_add: [NET_BIND_SERVICE]
    read_only: true
    security_opt: ["no-new-privileges:true"]
    environment:
      # The address that container names point to. A container with its own network
      # cannot detect the address of the host.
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
    ports:
      # UDP is published per address, or other containers on this host get no
      # answers: see "Published ports" in docs/install/container.md. Add a line for each
      # further IPv4 address that clients query.
      - "${HOSTIP}:54:54/udp"
      - "127.0.0.1:54:54/udp"
      # Without 0.0.0.0, Docker also accepts IPv6 clients, and gives them a private address.
      - "0.0.0.0:54:54/tcp"
      - "0.0.0.0:8080:8080"       # /health
      - "127.0.0.1:9153:9153"     # /metrics; write 0.0.0.0 if Prometheus is on another host
    volumes:
      - /var/run/docker.sock:/var/run/docker.sock:ro
      # Mount directories instead of single files. Editors save by replacing a file, and
      # a container that mounts only that file keeps seeing the old version.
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
