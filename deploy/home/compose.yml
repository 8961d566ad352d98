# Runs Portolan as the DNS server of a home network. See docs/guides/home.md.
#
#   docker compose up -d
#
# One host needs no variables. Set any of those below in a file named .env next to this
# one. Git ignores that file, compose.override.yml and the directory `local`.
services:
  portolan:
    image: ${PORTOLAN_IMAGE:-portolan.invalid/portolan:latest}
    build: ../..                  # The default image is in no registry, so Compose builds it.
    container_name: portolan
    restart: unless-stopped
    # By default, Docker keeps the whole log, which can fill a small disk.
    logging: {driver: json-file, options: {max-size: 10m, max-file: "3"}}
    # Without this, a CONFIG_DIRECTORY that has no Corefile would select the built-in one.
    command: ["-conf", "/etc/coredns/Corefile"]
    # Only in the host network does Portolan see the addresses and MAC addresses of clients.
    network_mode: host
    # Portolan starts as root, opens its ports, joins the group of the Docker socket, corrects
    # the owner of a state directory that was copied, and switches to user 1000.
    cap_drop: [ALL]
    cap_add: [NET_BIND_SERVICE, SETUID, SETGID, CHOWN, DAC_OVERRIDE]
    read_only: true
    security_opt: ["no-new-privileges:true"]
    environment:
      # The defaults of these three are in the Corefile.
      DNS_PORT: ${DNS_PORT:-}
      CONSOLE_PORT: ${CONSOLE_PORT:-}
      BIND: ${BIND:-}
      # The domain of all generated names, in place of home.arpa. Use the same on every host.
      HOME_DOMAIN: ${HOME_DOMAIN:-}
      # Choose the upstreams in the console. A value here wins over that choice on this host.
      UPSTREAMS: ${UPSTREAMS:-}
      # The port of /version, or `off`.
      COREDNS_VERSION_PORT: ${COREDNS_VERSION_PORT:-off}
      # The reverse proxies whose names for containers are served too: traefik, caddy or nginx-proxy.
      NAMES_OF: ${NAMES_OF:-}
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
      # The ID of another user than 1000, if the proxy writes files that only its own user can read.
      PORTOLAN_USER: ${PORTOLAN_USER:-}
      # For several hosts, set these to `true` and to the same secret on each. The guide makes one.
      CLUSTER_ENABLED: ${CLUSTER_ENABLED:-}
      CLUSTER_SECRET: ${CLUSTER_SECRET:-}
      # A file of secrets instead, to change the secret without an outage.
      CLUSTER_SECRET_FILE: ${CLUSTER_SECRET_FILE:-}
      # The addresses or names of the hosts, if broadcasts do not pass between them.
      CLUSTER_SEEDS: ${CLUSTER_SEEDS:-}
      # The name and the address of this host, if the detected ones do not suit.
      NODE_NAME: ${NODE_NAME:-}
      HOSTIP: ${HOSTIP:-}
      # The address at which the other hosts reach this one, if that is not HOSTIP.
      CLUSTER_ADVERTISE_ADDR: ${CLUSTER_ADVERTISE_ADDR:-}
      # Set this to `::` if the names in CLUSTER_SEEDS have only IPv6 addresses.
      CLUSTER_BIND_ADDR: ${CLUSTER_BIND_ADDR:-}
    volumes:
      - /var/run/docker.sock:/var/run/docker.sock:ro
      # Set CONFIG_DIRECTORY=./local to use your own copy of the Corefile.
      - ${CONFIG_DIRECTORY:-.}:/etc/coredns:ro
      # The proxy's files. In this short form, Docker creates a missing directory and starts
      # Portolan. The added slashes keep a relative path from stopping it.
      - /${PROXY_FILES:-dev/null}:/${PROXY_FILES:-no-proxy-files}:ro
      - state:/var/lib/portolan
    deploy:
      resources:
        limits:
          memory: 256M

  # Resolves public names from the root servers, and validates them. To use it, set
  # COMPOSE_PROFILES=unbound on every host, and run `portolan upstreams set 127.0.0.1:5335`.
  # If only this host runs it, set UPSTREAMS=127.0.0.1:5335 in place of that command.
  unbound:
    profiles: [unbound]
    build: unbound
    restart: unless-stopped
    logging: {driver: json-file, options: {max-size: 10m, max-file: "3"}}
    network_mode: host
    cap_drop: [ALL]
    read_only: true
    security_opt: ["no-new-privileges:true"]

volumes:
  # Holds the settings, the downloaded block lists and the query log.
  state:
