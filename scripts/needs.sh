# shellcheck shell=bash disable=SC2154
# What a test can declare with `#[ignore = "needs A, B"]`, and how to tell whether this machine has it.
# Scripts read this file in the root of the checkout, after common.sh.

# The programs that every test may use: the shells, coreutils, util-linux and the usual tools for text and archives.
basic_programs="awk base64 basename bash cat chmod chown cmp cp cut date dd dirname echo env false find grep gzip head hostname id install ldd ln ls
    mkdir mkfifo mktemp mount mv nice nproc nsenter printf prlimit readlink realpath rm rmdir sed seq setpriv sh sha256sum sha512sum sleep sort stat tail tar
    taskset tee test timeout touch tr true umount uname uniq unshare wc xargs yes"

# What the machine must allow, each with its description. All but the last four include `root`.
declare -A facilities=(
    [root]="run the script as root"
    [namespaces]="requires root with the capabilities SYS_ADMIN and NET_ADMIN"
    [time-namespaces]="requires Linux 5.6, and root with the capabilities SYS_ADMIN and SYS_TIME"
    [mounts]="requires root with the capability SYS_ADMIN"
    [cgroups]="root must be able to create a cgroup with a memory limit"
    [docker]="root must reach a Docker Engine that runs on this machine"
    [ipv6]="the loopback interface must have the address ::1"
    [clone]="the source tree must be a Git clone"
    [idle-cores]="they run one at a time, with scripts/test --require-all"
    [cpu-time]="they try many cases or large inputs, and run with scripts/test --require-all"
)

docker_programs="docker dockerd docker-init docker-proxy containerd containerd-shim-runc-v2 runc apparmor_parser modprobe"

# The tools that scripts/setup installs, each with its programs. A word with a slash is a pattern for another file.
declare -A tool_files=(
    [adguardhome]="python3 target/tools/python/adguardhome"
    [bind]="named named-checkconf named-compilezone named-rrchecker dnssec-dsfromkey dnssec-keygen dnssec-settime dnssec-signzone dnssec-verify"
    [busybox]="busybox"
    [caddy]="caddy"
    [cc]="cc"
    [certbot]="certbot /usr/lib/python3/dist-packages/certbot_dns_rfc2136"
    [chromium]="chromium chromium-headless-shell certutil"
    [compose]="docker-compose"
    [coturn]="turnserver"
    [curl]="curl"
    [current-caddy]="current-caddy"
    [current-compose]="current-compose"
    [dhcpd]="dhcpd"
    [dig]="dig delv dnstap-read nsupdate"
    [dnsmasq]="dnsmasq"
    [dnsperf]="dnsperf"
    [dpkg]="dpkg-deb"
    [etcd]="etcd etcdctl"
    [faketime]="faketime /usr/lib/*/faketime/libfaketimeMT.so.1"
    [fstrm]="fstrm_capture"
    [git]="git"
    [haproxy]="haproxy"
    [helm]="helm"
    [ip]="ip ss tc"
    [iptables]="iptables iptables-restore ip6tables ip6tables-restore"
    [kea]="kea-dhcp4 kea-dhcp-ddns"
    [keepalived]="keepalived"
    [knot]="knotd keymgr kdig knsupdate"
    [kubectl]="kubectl"
    [kubernetes_validate]="python3 target/tools/python/kubernetes_validate"
    [ldns]="ldns-keygen ldns-signzone ldns-verify-zone"
    [lego]="lego"
    [nginx]="nginx"
    [nsd]="nsd"
    [octodns_gandi]="python3 target/tools/python/octodns_gandi target/tools/python/octodns_cloudflare target/tools/python/cloudflare"
    [openssl]="openssl"
    [pebble]="pebble"
    [perl]="perl"
    [playwright]="python3 target/tools/python/playwright target/tools/python/axe_playwright_python /etc/fonts/fonts.conf"
    [podman]="podman conmon runc /usr/lib/podman/netavark"
    [powerdns]="pdns_server pdnsutil sqlite3 /usr/share/pdns-backend-sqlite3"
    [procps]="kill ps"
    [promtool]="promtool"
    [python]="python3"
    [ssh]="ssh ssh-keygen sshd"
    [strace]="strace"
    [systemd]="systemd-analyze"
    [tmux]="tmux"
    [unbound]="unbound"
)

# Prints those of the given needs that are not met, one on each line.
unmet_needs() {
    local need
    for need in "$@"; do (PATH=$test_path && is_met "$need") &>/dev/null || echo "$need"; done | sort
}

is_met() {
    case $1 in
    idle-cores | cpu-time) ;;
    clone) [ -e .git ] ;;
    ipv6) grep -q '^0*1 ' /proc/net/if_inet6 ;;
    root) [ "$EUID" -eq 0 ] && setpriv --reuid 1000 --regid 1000 --clear-groups true ;;
    # Unlike the namespace itself, its settings take NET_ADMIN and a /proc/sys that can be written.
    namespaces) is_met root && unshare --net sh -c 'echo 1 >/proc/sys/net/ipv4/ip_forward' && setpriv --inh-caps +net_admin true ;;
    time-namespaces) is_met root && unshare --time --boottime 1 --fork true ;;
    mounts) is_met root && unshare --mount mount -t tmpfs none /tmp ;;
    cgroups) is_met root && can_limit_memory ;;
    docker) is_met root && command -v dockerd && timeout 10 docker version ;;
    # Tests copy BusyBox into empty images, so it must be static.
    busybox) has_files busybox && ! ldd "$(type -P busybox)" ;;
    chromium) has_files chromium && chromium --version && chromium-headless-shell --version ;;
    kubectl) kubectl kustomize deploy/kubernetes/overlays/ha ;;
    *) has_files "$1" ;;
    esac
}

can_limit_memory() {
    local parent=/sys/fs/cgroup
    if [ -d $parent/memory ]; then parent+=/memory; else grep -qw memory $parent/cgroup.subtree_control || return; fi
    mkdir $parent/portolan-probe-$$ && rmdir $parent/portolan-probe-$$
}

has_files() {
    local file
    for file in ${tool_files[$1]}; do
        case $file in
        */*) [ -e "$file" ] || [ -e "target/tools/root$file" ] ;;
        *) type -P "$file" ;;
        esac || return
    done
}

# Prints a need with what it takes.
describe_need() { echo "$1: ${facilities[$1]:-scripts/setup test installs it on Debian 12}"; }

# Creates DIRECTORY/needs/NEED for each need and for `basic`, with links to its programs.
link_needs() {
    local need programs paths
    # Some tests switch to another user.
    chmod 755 "$1"
    for need in basic "${!facilities[@]}" "${!tool_files[@]}"; do
        case $need in
        basic) programs=$basic_programs ;;
        docker) programs=$docker_programs ;;
        *) programs=${tool_files[$need]:-} ;;
        esac
        install --directory "$1/needs/$need"
        # shellcheck disable=SC2086
        mapfile -t paths < <(PATH=$test_path && type -P $programs)
        [ "${#paths[@]}" -eq 0 ] || ln --symbolic --force --target-directory "$1/needs/$need" "${paths[@]}"
    done
    if type -P rustc >/dev/null; then ln --symbolic --force --target-directory "$1/needs/basic" "$(rustc --print sysroot)"/bin/{cargo,rustc}; fi
}
