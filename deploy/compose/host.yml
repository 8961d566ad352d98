# Runs Portolan in the host network. Portolan then detects the host's address, sees the
# real addresses of clients, and finds cluster members by broadcast. A single host needs
# no environment variables.
#
#   docker compose -f host.yml up -d
#
# Portolan opens ports 54, 8080, 8181 and 9153 directly on the host. If one is already
# in use, change it in coredns/Corefile.
#
# A cluster starts only with a secret. Run this next to this file on one host, and copy .env
# to the others with `scp -p`:
#
#   secret=$(openssl rand -hex 16) && (umask 077 && touch .env && chmod 600 .env && printf '\nCLUSTER_ENABLED=true\nCLUSTER_SECRET=%s\n' "$secret" >>.env)
#
# If Portolan loses the Docker socket when Docker restarts, see socket-directory.yml.
services:
  portolan:
    image: ${PORTOLAN_IMAGE:-portolan.invalid/portolan:latest}
    build: ../..                  # The default image is in no registry, so Compose builds it.
    container_name: portolan
    restart: unless-stopped
    logging: {driver: json-file, options: {max-size: 10m, max-file: "3"}}
    network_mode: host
    # Port 54 is privileged in the host network, so Portolan starts as root, opens its
    # ports, joins the group of the Docker socket and switches to user 1000.
    cap_drop: [ALL]
    cap_add: [NET_BIND_SERVICE, SETUID, SETGID]
    read_only: true
    security_opt: ["no-new-privileges:true"]
    environment:
      HOSTIP: ${HOSTIP:-}
      # The port of /version, or `off`.
      COREDNS_VERSION_PORT: ${COREDNS_VERSION_PORT:-off}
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
      NODE_NAME: ${NODE_NAME:-}
      CLUSTER_ENABLED: ${CLUSTER_ENABLED:-}
      CLUSTER_SEEDS: ${CLUSTER_SEEDS:-}
      CLUSTER_SECRET: ${CLUSTER_SECRET:-}
    volumes:
      - /var/run/docker.sock:/var/run/docker.sock:ro
      - ./coredns:/etc/coredns:ro
      - ./hosts.d:/etc/hosts.d:ro
      # The proxy's files. In this short form, Docker creates a missing directory and starts
      # Portolan. The added slashes keep a relative path from stopping it.
      - /${PROXY_FILES:-dev/null}:/${PROXY_FILES:-no-proxy-files}:ro
      - state:/var/lib/portolan

volumes:
  # Holds downloaded block lists, rules and the query log, if the Corefile uses them.
  state:
