# Runs Portolan as the DNS server of a home network, with block lists and a query log. For a
# new installation, use ../home instead; see docs/guides/home.md.
#
# One host needs no variables. Two hosts share their settings and container names if each
# has a .env file next to this one:
#
#   NODE_NAME=dns-a                             # a unique name for this host
#   CLUSTER_SEEDS=192.168.1.10,192.168.1.11     # both hosts
#
# Add a secret on one host, and copy its line to the other. Keep .env at mode 600 there too.
#
#   secret=$(openssl rand -hex 16) && (umask 077 && touch .env && chmod 600 .env && printf '\nCLUSTER_SECRET=%s\n' "$secret" >>.env)
#
# Without CLUSTER_SECRET the cluster is off, even if CLUSTER_SEEDS is set, and Compose reports
# no error. Check with `portolan status` that the hosts have found each other.
#
# Each host needs the token for the console, in a file that root and group 1000 can read:
#
#   token=$(openssl rand -hex 32) && echo "$token" | install -o root -g 1000 -m 440 /dev/stdin console.token
#
# Portolan opens ports 53 and 8080 on the host, and port 7946 for the other host.
services:
  portolan:
    image: ${PORTOLAN_IMAGE:-portolan.invalid/portolan:latest}
    build: ../..                  # The default image is in no registry, so Compose builds it.
    container_name: portolan
    restart: unless-stopped
    logging: {driver: json-file, options: {max-size: 10m, max-file: "3"}}
    # Only in the host network does Portolan see the addresses and MAC addresses of clients.
    network_mode: host
    # Portolan starts as root, opens its ports, joins the group of the Docker socket and
    # switches to user 1000.
    cap_drop: [ALL]
    cap_add: [NET_BIND_SERVICE, SETUID, SETGID]
    read_only: true
    security_opt: ["no-new-privileges:true"]
    environment:
      # Set DNS_PORT=54 to try Portolan while another server still uses port 53.
      DNS_PORT: ${DNS_PORT:-53}
      # The image would serve /version on port 8081 of the host.
      COREDNS_VERSION_PORT: "off"
      # The URLs of block lists, separated by spaces.
      BLOCKLISTS: deny.txt ${BLOCKLISTS:-}
      # Upstream DNS servers, separated by spaces. They win over those that you choose in the
      # console, and over the default in blocking/Corefile.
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
      CLUSTER_SEEDS: ${CLUSTER_SEEDS:-}
      CLUSTER_SECRET: ${CLUSTER_SECRET:-}
    # The secret turns the cluster on. Compose 1 cannot derive one variable from another.
    entrypoint: [sh, -c, 'CLUSTER_ENABLED=$${CLUSTER_SECRET:+true} exec portolan "$$@"', sh]
    secrets: [console]
    volumes:
      - /var/run/docker.sock:/var/run/docker.sock:ro
      - ./blocking:/etc/coredns:ro
      - ./hosts.d:/etc/hosts.d:ro
      # The proxy's files. In this short form, Docker creates a missing directory and starts
      # Portolan. The added slashes keep a relative path from stopping it.
      - /${PROXY_FILES:-dev/null}:/${PROXY_FILES:-no-proxy-files}:ro
      - state:/var/lib/portolan
    deploy:
      resources:
        limits:
          memory: 128M

secrets:
  console:
    file: ./console.token

volumes:
  # Holds the downloaded block lists, the rules and the query log.
  state:
