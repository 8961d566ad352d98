# The server never sees the Docker socket, which is root on its host. A proxy has
# it and lets through what the server asks for: GET of /_ping, /version, /events,
# /containers/json and /containers/{id}/json.
#
#   HOSTIP=192.168.16.61 docker compose -f socket-proxy.yml up -d
#
# A proxy that cuts connections which are idle makes the server subscribe again
# and list once more: a line in the log, nothing for clients. When dockerd
# restarts, the socket of the proxy may go stale as described in
# socket-directory.yml: restart the proxy then.
#
# The image is not published yet: `docker compose -f socket-proxy.yml build`
# makes it from this checkout.
services:
  socket-proxy:
    image: tecnativa/docker-socket-proxy:latest
    restart: unless-stopped
    environment:
      # EVENTS, PING and VERSION are open unless closed, POST is closed.
      CONTAINERS: 1
      POST: 0
    read_only: true
    tmpfs: [/run, /tmp]
    networks: [engine]
    volumes:
      - /var/run/docker.sock:/var/run/docker.sock:ro

  portolan:
    image: ghcr.io/portolan-dns/portolan:latest
    build: ../..
    container_name: portolan
    restart: unless-stopped
    depends_on: [socket-proxy]
    user: "1000:1000"
    cap_drop: [ALL]
    cap_add: [NET_BIND_SERVICE]
    read_only: true
    security_opt: ["no-new-privileges:true"]
    environment:
      HOSTIP: ${HOSTIP:?the address of this host, such as 192.168.16.61}
      # Upstream servers, separated by spaces; default: see coredns/Corefile.
      UPSTREAMS: ${UPSTREAMS:-}
      DOCKER_SOCKET: tcp://socket-proxy:2375
    networks: [default, engine]
    ports:
      # UDP is published per address, or other containers on this host get no
      # answers: see "Published ports" in docs/install/container.md. Add a line for each
      # further address that clients query.
      - "${HOSTIP}:54:54/udp"
      - "127.0.0.1:54:54/udp"
      - "54:54/tcp"
      - "8080:8080"
      - "127.0.0.1:9153:9153"
    volumes:
      - ./coredns:/etc/coredns:ro
      - ./hosts.d:/etc/hosts.d:ro

networks:
  # Nothing but these two, and no way out.
  engine:
    internal: true
