# Runs Portolan on a machine that has only a reverse proxy, and gives the names of its sites
# to the DNS hosts. See docs/guides/proxy.md.
#
#   docker compose up -d
#
# First set CLUSTER_SECRET and PROXY_FILES in a file named .env next to this one. Git ignores
# that file and compose.override.yml. If the proxy's own Compose project is called `proxy`
# too, also set COMPOSE_PROJECT_NAME=portolan.
services:
  portolan:
    image: ${PORTOLAN_IMAGE:-portolan.invalid/portolan:latest}
    build: ../..                  # The default image is in no registry, so Compose builds it.
    container_name: portolan
    restart: unless-stopped
    # By default, Docker keeps the whole log, which can fill a small disk.
    logging: {driver: json-file, options: {max-size: 10m, max-file: "3"}}
    # Without this, a missing Corefile would select the built-in one.
    command: ["-conf", "/etc/coredns/Corefile"]
    # This keeps portolan.home.arpa pointing only to the DNS hosts, which have a console.
    labels:
      portolan.names: "off"
    # Only in the host network does Portolan detect the machine's address and get broadcasts.
    network_mode: host
    # Portolan starts as root, opens its ports, joins the group of the Docker socket, corrects
    # the owner of a state directory that was copied, and switches to user 1000.
    cap_drop: [ALL]
    cap_add: [NET_BIND_SERVICE, SETUID, SETGID, CHOWN, DAC_OVERRIDE]
    read_only: true
    security_opt: ["no-new-privileges:true"]
    environment:
      # The secret of the DNS hosts. Portolan does not start without it.
      CLUSTER_SECRET: ${CLUSTER_SECRET:-}
      # The HOME_DOMAIN of the DNS hosts, if they use another domain than home.arpa.
      HOME_DOMAIN: ${HOME_DOMAIN:-}
      # The absolute path of the directory with the files of nginx, Nginx Proxy Manager, SWAG,
      # Caddy or Traefik. docs/guides/proxy.md describes it, and the three variables after it.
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
      # The reverse proxies whose names for containers are served too: traefik, caddy or nginx-proxy.
      NAMES_OF: ${NAMES_OF:-}
      # The ID of another user than 1000, if the proxy writes files that only its own user can read.
      PORTOLAN_USER: ${PORTOLAN_USER:-}
      # A file of secrets in place of CLUSTER_SECRET, to change the secret without an outage.
      CLUSTER_SECRET_FILE: ${CLUSTER_SECRET_FILE:-}
      # The addresses or names of the DNS hosts, if broadcasts do not reach them.
      CLUSTER_SEEDS: ${CLUSTER_SEEDS:-}
      # The name and the address of this machine, if the detected ones do not suit.
      NODE_NAME: ${NODE_NAME:-}
      HOSTIP: ${HOSTIP:-}
      # The address at which the DNS hosts reach this machine, if that is not HOSTIP.
      CLUSTER_ADVERTISE_ADDR: ${CLUSTER_ADVERTISE_ADDR:-}
      # Set this to `::` if the names in CLUSTER_SEEDS have only IPv6 addresses.
      CLUSTER_BIND_ADDR: ${CLUSTER_BIND_ADDR:-}
      # The Corefile watches no engine by itself, because the Debian package uses it too.
      DOCKER_SOCKET: /var/run/docker.sock
      # The image would serve /version on port 8081, which the proxy may need.
      COREDNS_VERSION_PORT: "off"
    volumes:
      - /var/run/docker.sock:/var/run/docker.sock:ro
      - .:/etc/coredns:ro
      # The proxy's files. In this short form, Docker creates a missing directory and starts
      # Portolan. The added slashes keep a relative path from stopping it.
      - /${PROXY_FILES:-dev/null}:/${PROXY_FILES:-no-proxy-files}:ro
      - state:/var/lib/portolan
    deploy:
      resources:
        limits:
          memory: 256M

volumes:
  # Holds the shared settings, and the hosts that this member knows.
  state:
