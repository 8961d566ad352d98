# Mounts the directory of the Docker socket instead of the socket itself, so that
# Portolan can reconnect when the socket is recreated.
#
# A container that mounts only the socket file keeps the old socket after dockerd
# creates a new one, and the old socket refuses all connections. Portolan then serves
# the last known names but does not see new containers. Within a minute,
# `portolan status` and the log report that the socket may be stale.
#
# With the directory mounted, Portolan sees the new socket and connects at once.
#
# The socket is recreated by `systemctl restart docker.socket`, by some package
# upgrades, and by every restart of a dockerd that creates the socket itself
# (`-H unix://`, Synology, Unraid, rootless Docker). It is not recreated if systemd owns
# it (docker.socket, the default on Debian, Ubuntu and Fedora) and you restart only
# docker.service.
#
# The socket is normally in /run, together with the sockets of many other services. Give
# it its own directory instead of mounting all of /run. If systemd creates the socket,
# put this into /etc/systemd/system/docker.socket.d/portolan.conf:
#
#   [Socket]
#   ListenStream=/run/docker-api/docker.sock
#
# Then run `systemctl daemon-reload && systemctl restart docker.socket docker`.
#
# If dockerd creates the socket, add "unix:///run/docker-api/docker.sock" as a second
# entry to "hosts" in /etc/docker/daemon.json. The directory /run/docker-api must exist
# before dockerd starts, and must not be removed afterward.
#
# Start Portolan with:
#
#   HOSTIP=192.168.16.61 DOCKER_GID=$(stat -c %g /run/docker-api/docker.sock) \
#       docker compose -f socket-directory.yml up -d
services:
  portolan:
    image: ${PORTOLAN_IMAGE:-portolan.invalid/portolan:latest}
    build: ../..                  # The default image is in no registry, so Compose builds it.
    container_name: portolan
    restart: unless-stopped
    logging: {driver: json-file, options: {max-size: 10m, max-file: "3"}}
    user: "1000:1000"
    group_add: ["${DOCKER_GID:?set it to the group ID of the Docker socket, from stat -c %g /run/docker-api/docker.sock}"]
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
      DOCKER_SOCKET: unix:///run/docker-api/docker.sock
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
    volumes:
      - ${DOCKER_SOCKET_DIRECTORY:-/run/docker-api}:/run/docker-api:ro
      - ./coredns:/etc/coredns:ro
      - ./hosts.d:/etc/hosts.d:ro
      # The proxy's files. In this short form, Docker creates a missing directory and starts
      # Portolan. The added slashes keep a relative path from stopping it.
      - /${PROXY_FILES:-dev/null}:/${PROXY_FILES:-no-proxy-files}:ro
      - state:/var/lib/portolan

volumes:
  # Holds downloaded block lists, rules and the query log, if the Corefile uses them.
  state:
