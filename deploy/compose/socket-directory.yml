# The directory of the Docker socket instead of the socket itself.
#
# Why: a mount of a single file is a mount of that one file. When dockerd makes
# its socket anew, the container still has the old one, which refuses connections
# for ever. What is known stays served, new containers are not seen, and within a
# minute `portolan status` and the log say that the socket may be stale.
#
# Through a mounted directory the new socket is seen at once, and the server,
# which watches the directory, connects at once.
#
# Whose socket goes stale: not where systemd makes it (docker.socket, the usual
# thing on Debian, Ubuntu and Fedora) and only docker.service is restarted; yes
# after `systemctl restart docker.socket`, some package upgrades, and wherever
# dockerd makes the socket itself (`-H unix://`, Synology, Unraid, rootless).
#
# The socket usually lies in /run, and so do the sockets of many other services.
# Give it a directory of its own rather than mount all of /run: where systemd
# makes it, with /etc/systemd/system/docker.socket.d/portolan.conf
#
#   [Socket]
#   ListenStream=/run/docker-api/docker.sock
#
# and `systemctl daemon-reload && systemctl restart docker.socket docker`; where
# dockerd makes it, with a second "unix:///run/docker-api/docker.sock" in "hosts"
# of /etc/docker/daemon.json, and a /run/docker-api that exists before dockerd
# starts and stays.
#
#   HOSTIP=192.168.16.61 DOCKER_GID=$(stat -c %g /run/docker-api/docker.sock) \
#       docker compose -f socket-directory.yml up -d
#
# The image is not published yet: `docker compose -f socket-directory.yml build`
# makes it from this checkout.
services:
  portolan:
    image: ghcr.io/portolan-dns/portolan:latest
    build: ../..
    container_name: portolan
    restart: unless-stopped
    user: "1000:1000"
    group_add: ["${DOCKER_GID:?the group of the socket: stat -c %g /run/docker-api/docker.sock}"]
    cap_drop: [ALL]
    cap_add: [NET_BIND_SERVICE]
    read_only: true
    security_opt: ["no-new-privileges:true"]
    environment:
      HOSTIP: ${HOSTIP:?the address of this host, such as 192.168.16.61}
      # Upstream servers, separated by spaces; default: see coredns/Corefile.
      UPSTREAMS: ${UPSTREAMS:-}
      DOCKER_SOCKET: unix:///run/docker-api/docker.sock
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
      - ${DOCKER_SOCKET_DIRECTORY:-/run/docker-api}:/run/docker-api:ro
      - ./coredns:/etc/coredns:ro
      - ./hosts.d:/etc/hosts.d:ro
