# Publishes the names of this host's containers to Cloudflare. This setup does not
# answer DNS queries from clients.
#
# Put your zone and owner into publish/Corefile, and the token into a file that
# only user 1000 can read:
#
#   install -o 1000 -m 400 /dev/stdin cloudflare.token
#   HOSTIP=203.0.113.7 DOCKER_GID=$(stat -c %g /var/run/docker.sock) docker compose -f publish.yml up -d
services:
  portolan:
    image: ${PORTOLAN_IMAGE:-portolan.invalid/portolan:latest}
    build: ../..                  # The default image is in no registry, so Compose builds it.
    restart: unless-stopped
    logging: {driver: json-file, options: {max-size: 10m, max-file: "3"}}
    user: "1000:1000"
    group_add: ["${DOCKER_GID:?set it to the group ID of the Docker socket, from stat -c %g /var/run/docker.sock}"]
    cap_drop: [ALL]
    read_only: true
    security_opt: ["no-new-privileges:true"]
    environment:
      HOSTIP: ${HOSTIP:?set it to the public address of this host, such as 203.0.113.7}
      CF_API_TOKEN: file:/run/secrets/cloudflare
    secrets: [cloudflare]
    ports:
      - "127.0.0.1:9153:9153"     # /metrics
    volumes:
      - /var/run/docker.sock:/var/run/docker.sock:ro
      - ./publish:/etc/coredns:ro

secrets:
  cloudflare:
    file: ./cloudflare.token
