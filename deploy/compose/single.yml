# One host, as unprivileged as it gets.
#
#   HOSTIP=192.168.16.61 DOCKER_GID=$(stat -c %g /var/run/docker.sock) docker compose -f single.yml up -d
#
# The image is not published yet: `docker compose -f single.yml build` makes it
# from this checkout.
#
# A stale socket: a socket that is mounted as a single file is that file for as
# long as the container runs. Where a restart of dockerd makes a new one, names
# stay as they were until this container is restarted. See socket-directory.yml.
services:
  portolan:
    image: ghcr.io/portolan-dns/portolan:latest
    build: ../..
    container_name: portolan
    restart: unless-stopped
    # No root at any time. The socket's group lets it read the engine's events.
    user: "1000:1000"
    group_add: ["${DOCKER_GID:?the group of the socket: stat -c %g /var/run/docker.sock}"]
    cap_drop: [ALL]
    cap_add: [NET_BIND_SERVICE]
    read_only: true
    security_opt: ["no-new-privileges:true"]
    environment:
      # Where names point. In a network of its own the container cannot find out.
      HOSTIP: ${HOSTIP:?the address of this host, such as 192.168.16.61}
      # Upstream servers, separated by spaces; default: see coredns/Corefile.
      UPSTREAMS: ${UPSTREAMS:-}
    ports:
      # UDP is published per address, or other containers on this host get no
      # answers: see "Published ports" in docs/install/container.md. Add a line for each
      # further address that clients query.
      - "${HOSTIP}:54:54/udp"
      - "127.0.0.1:54:54/udp"
      - "54:54/tcp"
      - "8080:8080"               # /health
      - "127.0.0.1:9153:9153"     # /metrics; without 127.0.0.1 for a Prometheus elsewhere
    volumes:
      - /var/run/docker.sock:/var/run/docker.sock:ro
      # Directories, not files: an editor replaces a file, and a single mounted
      # file stays the old one.
      - ./coredns:/etc/coredns:ro
      - ./hosts.d:/etc/hosts.d:ro
    deploy:
      resources:
        limits:
          memory: 128M
