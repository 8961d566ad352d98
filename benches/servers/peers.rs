//! The third-party servers that Portolan is compared with.

use super::{BenchServer, ServerCommand, ServerPlacement, ServerRole};
use crate::encrypted;
use crate::encrypted::EncryptedTransport;
use crate::features::{ForwarderFeature, LOG_FILE};
use crate::names::{NameSet, ZONE};

/// Starts dnsmasq with a hosts file or as a caching forwarder.
pub(crate) fn dnsmasq(
    role: ServerRole<'_>,
    placement: ServerPlacement,
) -> anyhow::Result<Option<BenchServer>> {
    let address = placement.address();
    let (ip, port) = (address.ip(), address.port());
    let (arguments, files) = match role {
        ServerRole::Local(names) | ServerRole::Zone(names) => (
            "-C /dev/null --addn-hosts=\"$PWD/hosts.txt\" --local-ttl=60".to_owned(),
            vec![("hosts.txt", names.hosts())],
        ),
        ServerRole::Forwarder(upstream, cache_size) => (
            format!(
                "-C dnsmasq.conf --server=127.0.0.1#{upstream} --cache-size={cache_size} \
                 --dns-forward-max=10000"
            ),
            vec![(
                "dnsmasq.conf",
                placement.feature_text(|it| it.for_dnsmasq(upstream)),
            )],
        ),
    };
    let log = match placement.feature {
        Some(ForwarderFeature::Log) => format!("\"$PWD/{LOG_FILE}\""),
        _ => "-".to_owned(),
    };
    ServerCommand {
        name: DNSMASQ.to_owned(),
        program: "dnsmasq".to_owned(),
        arguments: format!(
            "-k --user=root --no-resolv --no-hosts --pid-file= --log-facility={log} \
             --bind-interfaces --listen-address={ip} --port={port} {arguments}"
        ),
        files,
        address,
    }
    .start_if_installed(placement)
}

/// Starts Knot as an authoritative server. It pins itself to the first core.
pub(crate) fn knot(
    names: &NameSet,
    placement: ServerPlacement,
) -> anyhow::Result<Option<BenchServer>> {
    let address = placement.address();
    let (ip, port) = (address.ip(), address.port());
    let workers = placement.workers;
    let configuration = format!(
        "server:\n  rundir: .\n  listen: {ip}@{port}\n  udp-workers: {workers}\n  tcp-workers: 1\n  \
         background-workers: 1\nlog:\n- target: stderr\n  any: warning\n\
         database:\n  storage: .\nzone:\n- domain: {ZONE}\n  storage: .\n  file: zone.txt\n  \
         journal-content: none\n  zonefile-sync: -1\n"
    );
    ServerCommand {
        name: KNOT.to_owned(),
        program: "knotd".to_owned(),
        arguments: "-c knot.conf".to_owned(),
        files: vec![("zone.txt", names.zone()), ("knot.conf", configuration)],
        address,
    }
    .start_if_installed(placement)
}

/// Starts NSD as an authoritative server. Debian's default rate limit of 200 per second is
/// disabled, and so are the NS records that it adds to each response.
pub(crate) fn nsd(
    names: &NameSet,
    placement: ServerPlacement,
) -> anyhow::Result<Option<BenchServer>> {
    let address = placement.address();
    let (ip, port) = (address.ip(), address.port());
    let workers = placement.workers;
    let configuration = format!(
        "server:\n  server-count: {workers}\n  reuseport: yes\n  ip-address: {ip}@{port}\n  username: \"\"\n  \
         chroot: \"\"\n  zonesdir: \".\"\n  database: \"\"\n  pidfile: \"\"\n  \
         zonelistfile: \"zones.list\"\n  xfrdfile: \"xfrd.state\"\n  xfrdir: \".\"\n  \
         minimal-responses: yes\n  rrl-ratelimit: 0\n  rrl-whitelist-ratelimit: 0\nremote-control:\n  control-enable: no\n\
         zone:\n  name: {ZONE}\n  zonefile: zone.txt\n"
    );
    ServerCommand {
        name: NSD.to_owned(),
        program: "nsd".to_owned(),
        arguments: "-d -c nsd.conf".to_owned(),
        files: vec![("zone.txt", names.zone()), ("nsd.conf", configuration)],
        address,
    }
    .start_if_installed(placement)
}

/// Starts Unbound with local data or as a caching forwarder.
pub(crate) fn unbound(
    role: ServerRole<'_>,
    placement: ServerPlacement,
) -> anyhow::Result<Option<BenchServer>> {
    let address = placement.address();
    let (ip, port) = (address.ip(), address.port());
    let role = match role {
        ServerRole::Local(names) | ServerRole::Zone(names) => {
            format!("  local-zone: \"{ZONE}.\" static\n{}", names.local_data())
        }
        ServerRole::Forwarder(upstream, _) => format!(
            "  do-not-query-localhost: no\n  outgoing-range: 4096\n  \
             num-queries-per-thread: 4096\n  msg-cache-size: 128m\n  rrset-cache-size: 256m\n\
             forward-zone:\n  name: \".\"\n  forward-addr: 127.0.0.1@{upstream}\n{}",
            placement.feature_text(|it| it.for_unbound(upstream)),
        ),
    };
    let workers = placement.workers;
    let tls = placement.encryption.map_or_else(String::new, |encryption| {
        let port = encrypted::address(address).port();
        let kind = match encryption {
            EncryptedTransport::Tls => "tls",
            EncryptedTransport::Https => "https",
        };
        format!(
            "  interface: {ip}@{port}\n  {kind}-port: {port}\n  tls-service-pem: cert.pem\n  \
             tls-service-key: key.pem\n"
        )
    });
    let configuration = format!(
        "server:\n{tls}  interface: {ip}\n  port: {port}\n  username: \"\"\n  chroot: \"\"\n  \
         directory: \".\"\n  pidfile: \"\"\n  use-syslog: no\n  num-threads: {workers}\n  incoming-num-tcp: 100\n  \
         so-reuseport: yes\n  msg-cache-slabs: {workers}\n  rrset-cache-slabs: {workers}\n  \
         infra-cache-slabs: {workers}\n  module-config: \"iterator\"\n  minimal-responses: yes\n{role}\
         remote-control:\n  control-enable: no\n"
    );
    ServerCommand {
        name: UNBOUND.to_owned(),
        program: "unbound".to_owned(),
        arguments: "-d -c unbound.conf".to_owned(),
        files: vec![("unbound.conf", configuration)],
        address,
    }
    .start_if_installed(placement)
}

/// Starts BIND as an authoritative server or as a caching forwarder.
pub(crate) fn named(
    role: ServerRole<'_>,
    names: &NameSet,
    placement: ServerPlacement,
) -> anyhow::Result<Option<BenchServer>> {
    let address = placement.address();
    let (ip, port) = (address.ip(), address.port());
    let (role, zone) = match role {
        ServerRole::Local(_) | ServerRole::Zone(_) => (
            "  recursion no;\n".to_owned(),
            format!("zone \"{ZONE}\" {{ type primary; file \"zone.txt\"; }};\n"),
        ),
        // BIND's cache cannot be disabled.
        ServerRole::Forwarder(upstream, _) => (
            format!(
                "  recursion yes;\n  forward only;\n  dnssec-validation no;\n  \
                 recursive-clients 20000;\n  \
                 forwarders {{ 127.0.0.1 port {upstream}; }};\n"
            ),
            String::new(),
        ),
    };
    let listen = if placement.v6 {
        format!("listen-on {{ none; }};\n  listen-on-v6 port {port} {{ {ip}; }};")
    } else {
        format!("listen-on port {port} {{ {ip}; }};\n  listen-on-v6 {{ none; }};")
    };
    let configuration = format!(
        "options {{\n  directory \".\";\n  pid-file none;\n  session-keyfile none;\n  \
         managed-keys-directory \".\";\n  {listen}\n  minimal-responses yes;\n  notify no;\n{role}}};\n\
         controls {{ }};\nlogging {{ category default {{ null; }}; }};\n{zone}"
    );
    ServerCommand {
        name: NAMED.to_owned(),
        program: "named".to_owned(),
        arguments: format!("-f -n {} -c named.conf", placement.workers),
        files: vec![("zone.txt", names.zone()), ("named.conf", configuration)],
        address,
    }
    .start_if_installed(placement)
}

/// Starts dnsdist as a caching load balancer. Returns `None` for other roles.
pub(crate) fn dnsdist(
    role: ServerRole<'_>,
    placement: ServerPlacement,
) -> anyhow::Result<Option<BenchServer>> {
    let ServerRole::Forwarder(upstream, cache_size) = role else {
        return Ok(None);
    };
    let address = placement.address();
    let (ip, port) = (address.ip(), address.port());
    let cache = match cache_size {
        0 => String::new(),
        cache_size => format!("getPool(\"\"):setCache(newPacketCache({cache_size}))\n"),
    };
    let other = encrypted::address(address);
    let tls = match placement.encryption {
        None => String::new(),
        Some(EncryptedTransport::Tls) => format!("addTLSLocal('{other}', 'cert.pem', 'key.pem')\n"),
        Some(EncryptedTransport::Https) => {
            format!("addDOHLocal('{other}', 'cert.pem', 'key.pem')\n")
        }
    };
    // Disable the security poll, which would contact PowerDNS's servers.
    let configuration = format!(
        "setSecurityPollSuffix(\"\")\nsetLocal(\"{ip}:{port}\")\nsetMaxUDPOutstanding(65535)\n\
         newServer{{address=\"127.0.0.1:{upstream}\", sockets=8, healthCheckMode=\"up\"}}\n{cache}{tls}"
    );
    ServerCommand {
        name: DNSDIST.to_owned(),
        program: "dnsdist".to_owned(),
        arguments: "--supervised --disable-syslog -C dnsdist.conf".to_owned(),
        files: vec![("dnsdist.conf", configuration)],
        address,
    }
    .start_if_installed(placement)
}

/// Starts the `PowerDNS` Recursor as a caching forwarder. Returns `None` for other roles.
pub(crate) fn recursor(
    role: ServerRole<'_>,
    placement: ServerPlacement,
) -> anyhow::Result<Option<BenchServer>> {
    let ServerRole::Forwarder(upstream, cache_size) = role else {
        return Ok(None);
    };
    let address = placement.address();
    let (ip, port) = (address.ip(), address.port());
    let cache = match cache_size {
        0 => "disable-packetcache=yes\n",
        _ => "",
    };
    let configuration = format!(
        "local-address={ip}\nlocal-port={port}\nsocket-dir=.\nthreads=1\n\
         security-poll-suffix=\n{cache}dnssec=off\ndont-query=\nquiet=yes\n\
         forward-zones-recurse=.=127.0.0.1:{upstream}\n"
    );
    ServerCommand {
        name: RECURSOR.to_owned(),
        program: "pdns_recursor".to_owned(),
        arguments: "--config-dir=. --daemon=no --disable-syslog".to_owned(),
        files: vec![("recursor.conf", configuration)],
        address,
    }
    .start_if_installed(placement)
}

/// Starts `hickory-dns`, the program built on the hickory-server library, as an authoritative
/// server or as a caching forwarder. `-q` turns off its query log.
pub(crate) fn hickory(
    role: ServerRole<'_>,
    placement: ServerPlacement,
) -> anyhow::Result<Option<BenchServer>> {
    let address = placement.address();
    let (ip, port) = (address.ip(), address.port());
    let (zone, files) = match role {
        ServerRole::Local(names) | ServerRole::Zone(names) => (
            format!("zone = '{ZONE}'\nzone_type = 'Primary'\nfile = 'zone.txt'\n"),
            vec![("zone.txt", names.zone())],
        ),
        ServerRole::Forwarder(upstream, cache_size) => (
            format!(
                "zone = '.'\nzone_type = 'External'\n[zones.stores]\ntype = 'forward'\n\
                 options = {{ cache_size = {cache_size}, max_active_requests = 10000 }}\n\
                 [[zones.stores.name_servers]]\nip = '127.0.0.1'\n\
                 connections = [{{ port = {upstream}, protocol = {{ type = 'udp' }} }}]\n"
            ),
            Vec::new(),
        ),
    };
    let family = if placement.v6 { "ipv6" } else { "ipv4" };
    let workers = placement.workers;
    let configuration = format!(
        "listen_addrs_{family} = ['{ip}']\nlisten_port = {port}\ndirectory = '.'\n\
         drop_privileges = false\nudp_socket = {{ sockets = {workers} }}\n[[zones]]\n{zone}"
    );
    ServerCommand {
        name: HICKORY.to_owned(),
        program: "hickory-dns".to_owned(),
        arguments: format!("-q --workers {workers} -c hickory.toml"),
        files: [files, vec![("hickory.toml", configuration)]].concat(),
        address,
    }
    .start_if_installed(placement)
}

pub(crate) const HICKORY: &str = "hickory";

pub(crate) const KNOT: &str = "knot";

pub(crate) const NSD: &str = "nsd";

pub(crate) const UNBOUND: &str = "unbound";

pub(crate) const DNSDIST: &str = "dnsdist";

pub(crate) const DNSMASQ: &str = "dnsmasq";

pub(crate) const NAMED: &str = "named";

pub(crate) const RECURSOR: &str = "recursor";
