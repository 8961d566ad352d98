# One of several hosts that answer for each other's containers. The same file on
# each host, with a .env file beside it:
#
#   HOSTIP=192.168.16.61                              # this host
#   NODE_NAME=host-a                                  # this host
#   CLUSTER_SEEDS=192.168.16.61,192.168.16.62         # all hosts, itself too
#   CLUSTER_SECRET=...                                # the same everywhere: openssl rand -hex 16
#   DOCKER_GID=999                                    # stat -c %g /var/run/docker.sock
#
# Port 7946 has to be open between the hosts, over UDP and TCP, and has to keep
# its number. Broadcasts do not leave a container's own network, so there have to
# be seeds; host.yml finds members without.
#
# The image is not published yet: `docker compose -f cluster.yml build` makes it
# from this checkout. For a socket that goes stale see socket-directory.yml.
services:
  portolan:
    image: ghcr.io/portolan-dns/portolan:latest
    build: ../..
    container_name: portolan
    restart: unless-stopped
    user: "1000:1000"
    group_add: ["${DOCKER_GID:?the group of the socket: stat -c %g /var/run/docker.sock}"]
    cap_drop: [ALL]
    cap_add: [NET_BIND_SERVICE]
    read_only: true
    security_opt: ["no-new-privileges:true"]
    environment:
      HOSTIP: ${HOSTIP:?the address of this host, such as 192.168.16.61}
      # Upstream servers, separated by spaces; default: see coredns/Corefile.
      UPSTREAMS: ${UPSTREAMS:-}
      CLUSTER_ENABLED: "true"
      NODE_NAME: ${NODE_NAME:?a name of this host, another one on each}
      CLUSTER_SEEDS: ${CLUSTER_SEEDS:?addresses of all hosts, separated by commas}
      CLUSTER_SECRET: ${CLUSTER_SECRET:?16, 24 or 32 characters, the same on all hosts}
      # Others reach this member by its host's address, not by the container's.
      CLUSTER_ADVERTISE_ADDR: ${HOSTIP}
    ports:
      # UDP is published per address, or other containers on this host get no
      # answers: see "Published ports" in docs/install/container.md. Add a line for each
      # further address that clients query.
      - "${HOSTIP}:54:54/udp"
      - "127.0.0.1:54:54/udp"
      - "54:54/tcp"
      - "8080:8080"
      - "127.0.0.1:9153:9153"
      - "${HOSTIP}:7946:7946/udp"
      - "${HOSTIP}:7946:7946/tcp"
    volumes:
      - /var/run/docker.sock:/var/run/docker.sock:ro
      - ./coredns:/etc/coredns:ro
      - ./hosts.d:/etc/hosts.d:ro
    deploy:
      resources:
        limits:
          memory: 128M
