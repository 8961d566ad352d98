# Runs Portolan without direct access to the Docker socket, which is equivalent to root
# access to the host. A proxy holds the socket and passes on only the requests that
# Portolan needs, which socket-proxy/haproxy.cfg lists. It logs those that it refuses.
#
#   HOSTIP=192.168.16.61 docker compose -f socket-proxy.yml up -d
#
# If the proxy closes an idle connection, Portolan logs a line, reconnects and lists the
# containers again. Clients are not affected. After a restart of dockerd, the socket in
# the proxy container may be stale, as described in socket-directory.yml. Restart the
# proxy in that case.
services:
  socket-proxy:
    image: haproxy:lts-alpine
    restart: unless-stopped
    logging: {driver: json-file, options: {max-size: 10m, max-file: "3"}}
    # Root owns the socket, and so needs no capability to open it.
    user: "0:0"
    cap_drop: [ALL]
    read_only: true
    security_opt: ["no-new-privileges:true"]
    # The image's own signal would wait for the end of the stream of events.
    stop_signal: SIGTERM
    environment:
      # Set this to 1 if the Corefile has `swarm`.
      SERVICES: 0
    networks: [engine]
    volumes:
      - ./socket-proxy:/usr/local/etc/haproxy:ro
      - /var/run/docker.sock:/var/run/docker.sock:ro

  portolan:
    image: ${PORTOLAN_IMAGE:-portolan.invalid/portolan:latest}
    build: ../..                  # The default image is in no registry, so Compose builds it.
    container_name: portolan
    restart: unless-stopped
    logging: {driver: json-file, options: {max-size: 10m, max-file: "3"}}
    depends_on: [socket-proxy]
    user: "1000:1000"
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
      DOCKER_SOCKET: tcp://socket-proxy:2375
    networks: [default, engine]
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
      - ./coredns:/etc/coredns:ro
      - ./hosts.d:/etc/hosts.d:ro
      # The proxy's files. In this short form, Docker creates a missing directory and starts
      # Portolan. The added slashes keep a relative path from stopping it.
      - /${PROXY_FILES:-dev/null}:/${PROXY_FILES:-no-proxy-files}:ro
      - state:/var/lib/portolan

networks:
  # This network connects only Portolan and the proxy, and has no external access.
  engine:
    internal: true

volumes:
  # Holds downloaded block lists, rules and the query log, if the Corefile uses them.
  state:
