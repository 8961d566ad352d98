//! The third-party servers that Portolan is compared with.
//!
//! `testkit::servers` is not used, because these servers are pinned to cores and get the same number
//! of workers.

use anyhow::bail;

use super::features::{ForwarderFeature, LOG_FILE};
use super::portolan::forwarding_directives;
use super::{MeasuredServer, ServerCommand, ServerPlacement, ServerRole, UpstreamTransport, echo};
use crate::load::encrypted::{self, EncryptedTransport};
use crate::names::{NameSet, ZONE};

pub(crate) const COREDNS: &str = "coredns";
pub(crate) const DNSDIST: &str = "dnsdist";
pub(crate) const DNSMASQ: &str = "dnsmasq";
pub(crate) const ECHO: &str = "echo";
pub(crate) const HICKORY: &str = "hickory";
pub(crate) const KNOT: &str = "knot";
pub(crate) const NAMED: &str = "named";
pub(crate) const NSD: &str = "nsd";
pub(crate) const RECURSOR: &str = "recursor";
pub(crate) const UNBOUND: &str = "unbound";

/// The report name of CoreDNS with its typical plugins.
pub(crate) const USUAL_COREDNS: &str = "coredns, prometheus errors cache";

/// The names that `--peers` accepts.
pub(crate) const PEERS: [&str; 10] = [
    KNOT, NSD, UNBOUND, DNSMASQ, NAMED, DNSDIST, RECURSOR, HICKORY, COREDNS, ECHO,
];

/// Starts the peer with this report name. Fails if its program is missing.
pub(crate) fn start_peer(
    name: &str,
    role: ServerRole<'_>,
    placement: ServerPlacement,
) -> anyhow::Result<MeasuredServer> {
    use ServerRole::{Forwarder, Local, Primary, Secondary, Zone};
    let command = match (name, role) {
        (DNSDIST, Forwarder(upstream, cache_size)) => dnsdist(upstream, cache_size, placement),
        (KNOT, Local(names) | Zone(names)) => knot(names, KNOT_WITHOUT_JOURNAL, "", placement),
        (KNOT, Primary(names)) => {
            let acl = "acl:\n- id: local\n  address: 127.0.0.1\n  action: transfer\n";
            knot(
                names,
                &format!("{KNOT_WITHOUT_JOURNAL}  acl: local\n"),
                acl,
                placement,
            )
        }
        (KNOT, Secondary(primary)) => {
            let remote = format!("remote:\n- id: primary\n  address: 127.0.0.1@{primary}\n");
            let settings =
                format!("{KNOT_WITHOUT_JOURNAL}  zonefile-load: none\n  master: primary\n");
            knot(&NameSet::new(0), &settings, &remote, placement)
        }
        (COREDNS | USUAL_COREDNS, _) => coredns(name, role, placement),
        (DNSMASQ, _) => dnsmasq(role, placement),
        (ECHO, _) => return echo::start(placement),
        (HICKORY, _) => hickory(role, placement),
        (NAMED, _) => named_in_role(role, placement),
        (NSD, Local(names) | Zone(names)) => nsd(names, placement),
        (RECURSOR, Forwarder(upstream, cache_size)) => recursor(upstream, cache_size, placement),
        (UNBOUND, _) => unbound(role, placement),
        _ => bail!("{name} cannot take this role"),
    };
    command?.start()
}

/// Configures CoreDNS with only the necessary plugins or, by its `name`, with the typical ones.
fn coredns(
    name: &str,
    role: ServerRole<'_>,
    placement: ServerPlacement,
) -> anyhow::Result<ServerCommand> {
    let command = coredns_without_corefile(name, placement)?;
    let (command, stage) = match role {
        ServerRole::Local(names) => (
            command.file("hosts.txt", &names.hosts()),
            "hosts hosts.txt {\n ttl 60\n no_reverse\n reload 0\n }".to_owned(),
        ),
        ServerRole::Zone(names) => (
            command.file("zone.txt", &names.zone()),
            format!("file zone.txt {ZONE}"),
        ),
        ServerRole::Primary(_) | ServerRole::Secondary(_) => bail!(NO_TRANSFERS),
        ServerRole::Forwarder(upstream, cache_size) => (
            command,
            forwarding_directives(upstream, cache_size, placement)
                + " {\n max_concurrent 20000\n }",
        ),
    };
    let usual = match name {
        USUAL_COREDNS => "prometheus $HTTP\n errors\n cache\n",
        _ => "",
    };
    Ok(command.server_block(".", &format!("{usual} {stage}")))
}

pub(super) fn coredns_without_corefile(
    name: &str,
    placement: ServerPlacement,
) -> anyhow::Result<ServerCommand> {
    let arguments = format!("-quiet -conf Corefile {}", placement.log_redirection());
    let command = ServerCommand::outside(name, "coredns", placement)?.arguments(&arguments);
    Ok(command.env("GOMAXPROCS", &placement.workers.to_string()))
}

/// Configures dnsmasq with a hosts file or as a caching forwarder.
fn dnsmasq(role: ServerRole<'_>, placement: ServerPlacement) -> anyhow::Result<ServerCommand> {
    let command = ServerCommand::outside(DNSMASQ, "dnsmasq", placement)?;
    let (ip, port) = command.endpoint();
    let (command, arguments) = match role {
        ServerRole::Local(names) | ServerRole::Zone(names) => (
            command.file("hosts.txt", &names.hosts()),
            "-C /dev/null --addn-hosts=\"$PWD/hosts.txt\" --local-ttl=60".to_owned(),
        ),
        ServerRole::Primary(_) | ServerRole::Secondary(_) => bail!(NO_TRANSFERS),
        ServerRole::Forwarder(upstream, cache_size) => (
            command.file(
                "dnsmasq.conf",
                &placement.feature_text(|it| it.for_dnsmasq(upstream)),
            ),
            format!(
                "-C dnsmasq.conf --server=127.0.0.1#{upstream} --cache-size={cache_size} \
                 --dns-forward-max=10000"
            ),
        ),
    };
    let log = match placement.feature {
        Some(ForwarderFeature::Log) => format!("\"$PWD/{LOG_FILE}\""),
        _ => "-".to_owned(),
    };
    Ok(command.arguments(&format!(
        "-k --user=root --no-resolv --no-hosts --pid-file= --log-facility={log} \
         --bind-interfaces --listen-address={ip} --port={port} {arguments}"
    )))
}

/// Configures Knot DNS as an authoritative server, with further `zone_settings` and further
/// `sections` before that of the zone. It pins itself to the first core.
pub(super) fn knot(
    names: &NameSet,
    zone_settings: &str,
    sections: &str,
    placement: ServerPlacement,
) -> anyhow::Result<ServerCommand> {
    let command = ServerCommand::outside(KNOT, "knotd", placement)?.arguments("-c knot.conf");
    let (ip, port) = command.endpoint();
    let workers = placement.workers;
    let quic = match placement.encryption {
        Some(EncryptedTransport::Quic) => {
            let port = encrypted::address(command.address).port();
            format!(
                "  listen-quic: {ip}@{port}\n  cert-file: {OWN_DIRECTORY}/cert.pem\n  \
                 key-file: {OWN_DIRECTORY}/key.pem\n"
            )
        }
        _ => String::new(),
    };
    let rotation = if placement.rotates { "on" } else { "off" };
    let configuration = format!(
        "server:\n{quic}  answer-rotation: {rotation}\n  \
         rundir: .\n  listen: {ip}@{port}\n  udp-workers: {workers}\n  tcp-workers: 1\n  \
         background-workers: 1\nlog:\n- target: stderr\n  any: warning\ndatabase:\n  storage: .\n\
         {sections}zone:\n- domain: {ZONE}\n  storage: .\n  file: zone.txt\n{zone_settings}"
    );
    let command = command.file("zone.txt", &names.zone());
    Ok(command.file("knot.conf", &configuration))
}

/// Configures NSD as an authoritative server. Debian's default rate limit of 200 per second is
/// disabled, and so are the NS records that it adds to each response.
fn nsd(names: &NameSet, placement: ServerPlacement) -> anyhow::Result<ServerCommand> {
    let command = ServerCommand::outside(NSD, "nsd", placement)?.arguments("-d -c nsd.conf");
    let (ip, port) = command.endpoint();
    let workers = placement.workers;
    let configuration = format!(
        "server:\n  server-count: {workers}\n  reuseport: yes\n  ip-address: {ip}@{port}\n  \
         username: \"\"\n  chroot: \"\"\n  zonesdir: \".\"\n  database: \"\"\n  pidfile: \"\"\n  \
         zonelistfile: \"zones.list\"\n  xfrdfile: \"xfrd.state\"\n  xfrdir: \".\"\n  \
         minimal-responses: yes\n  rrl-ratelimit: 0\n  rrl-whitelist-ratelimit: 0\n\
         remote-control:\n  control-enable: no\nzone:\n  name: {ZONE}\n  zonefile: zone.txt\n"
    );
    let command = command.file("zone.txt", &names.zone());
    Ok(command.file("nsd.conf", &configuration))
}

/// Configures Unbound with local data or as a caching forwarder.
fn unbound(role: ServerRole<'_>, placement: ServerPlacement) -> anyhow::Result<ServerCommand> {
    let command = ServerCommand::outside(UNBOUND, "unbound", placement)?;
    let (ip, port) = command.endpoint();
    let workers = placement.workers;
    let (transport, server_name) = match placement.upstream_transport {
        None => ("", String::new()),
        Some(UpstreamTransport::Tcp) => ("  tcp-upstream: yes\n", String::new()),
        Some(UpstreamTransport::Tls) => (
            "  tls-upstream: yes\n  tls-cert-bundle: cert.pem\n",
            format!("#{ZONE}"),
        ),
        Some(UpstreamTransport::Https) => bail!("Unbound cannot forward over HTTPS"),
    };
    let role = match role {
        ServerRole::Local(names) | ServerRole::Zone(names) => {
            format!("  local-zone: \"{ZONE}.\" static\n{}", names.local_data())
        }
        ServerRole::Primary(_) | ServerRole::Secondary(_) => bail!(NO_TRANSFERS),
        ServerRole::Forwarder(upstream, _) => format!(
            "{transport}  do-not-query-localhost: no\n  outgoing-range: 4096\n  \
             num-queries-per-thread: 4096\n  msg-cache-size: 128m\n  rrset-cache-size: 256m\n\
             forward-zone:\n  name: \".\"\n  forward-addr: 127.0.0.1@{upstream}{server_name}\n{}",
            placement.feature_text(|it| it.for_unbound(upstream)),
        ),
    };
    let tls = placement.encryption.map_or_else(String::new, |encryption| {
        let port = encrypted::address(command.address).port();
        let kind = match encryption {
            EncryptedTransport::Tls => "tls",
            EncryptedTransport::Https => "https",
            EncryptedTransport::Quic => "quic",
        };
        format!(
            "  interface: {ip}@{port}\n  {kind}-port: {port}\n  tls-service-pem: cert.pem\n  \
             tls-service-key: key.pem\n"
        )
    });
    let configuration = format!(
        "server:\n{tls}  interface: {ip}\n  port: {port}\n  username: \"\"\n  chroot: \"\"\n  \
         directory: \".\"\n  pidfile: \"\"\n  use-syslog: no\n  num-threads: {workers}\n  \
         incoming-num-tcp: 100\n  so-reuseport: yes\n  msg-cache-slabs: {workers}\n  \
         rrset-cache-slabs: {workers}\n  infra-cache-slabs: {workers}\n  \
         module-config: \"iterator\"\n  minimal-responses: yes\n{role}\
         remote-control:\n  control-enable: no\n"
    );
    let command = command.arguments("-d -c unbound.conf");
    Ok(command.file("unbound.conf", &configuration))
}

/// Configures BIND as an authoritative server or as a caching forwarder.
fn named_in_role(
    role: ServerRole<'_>,
    placement: ServerPlacement,
) -> anyhow::Result<ServerCommand> {
    match role {
        ServerRole::Local(names) | ServerRole::Zone(names) => {
            let zone = format!("zone \"{ZONE}\" {{ type primary; file \"zone.txt\"; }};");
            Ok(named("recursion no;", &zone, placement)?.file("zone.txt", &names.zone()))
        }
        ServerRole::Primary(_) | ServerRole::Secondary(_) => bail!(NO_TRANSFERS),
        ServerRole::Forwarder(upstream, _) => {
            let options = format!(
                "recursion yes; forward only; recursive-clients 20000; \
                 forwarders {{ 127.0.0.1 port {upstream}; }};"
            );
            named(&options, "", placement)
        }
    }
}

/// Configures BIND with further `options` and `statements`.
pub(super) fn named(
    options: &str,
    statements: &str,
    placement: ServerPlacement,
) -> anyhow::Result<ServerCommand> {
    let command = ServerCommand::outside(NAMED, "named", placement)?;
    let (ip, port) = command.endpoint();
    let listen = if placement.v6 {
        format!("listen-on {{ none; }}; listen-on-v6 port {port} {{ {ip}; }};")
    } else {
        format!("listen-on port {port} {{ {ip}; }}; listen-on-v6 {{ none; }};")
    };
    let configuration = format!(
        "options {{ directory \".\"; pid-file none; session-keyfile none; \
         managed-keys-directory \".\"; {listen} minimal-responses yes; notify no; \
         dnssec-validation no; {options} }};\n\
         controls {{ }};\nlogging {{ category default {{ null; }}; }};\n{statements}\n"
    );
    let command = command.arguments(&format!("-f -n {} -c named.conf", placement.workers));
    Ok(command.file("named.conf", &configuration))
}

/// Configures dnsdist as a caching load balancer.
fn dnsdist(
    upstream: u16,
    cache_size: u32,
    placement: ServerPlacement,
) -> anyhow::Result<ServerCommand> {
    let command = ServerCommand::outside(DNSDIST, "dnsdist", placement)?;
    let address = command.address;
    let other = encrypted::address(address);
    let cache = match cache_size {
        0 => String::new(),
        _ => format!("getPool(''):setCache(newPacketCache({cache_size}))\n"),
    };
    let tls = match placement.encryption {
        None => String::new(),
        Some(EncryptedTransport::Tls) => {
            format!("addTLSLocal('{other}', 'cert.pem', 'key.pem', {{maxInFlight=1000}})")
        }
        Some(EncryptedTransport::Https) => format!("addDOHLocal('{other}', 'cert.pem', 'key.pem')"),
        Some(EncryptedTransport::Quic) => bail!("Debian builds dnsdist without QUIC"),
    };
    let feature = placement.feature_text(ForwarderFeature::for_dnsdist);
    let verified =
        format!("maxInFlight=1000, tls='openssl', subjectName='{ZONE}', caStore='cert.pem'");
    let transport = match placement.upstream_transport {
        None => "sockets=64".to_owned(),
        Some(UpstreamTransport::Tcp) => "maxInFlight=1000, tcpOnly=true".to_owned(),
        Some(UpstreamTransport::Tls) => verified,
        Some(UpstreamTransport::Https) => format!("{verified}, dohPath='/dns-query'"),
    };
    let configuration = format!(
        "{DNSDIST_SETTINGS}setLocal('{address}')\n\
         newServer{{address='127.0.0.1:{upstream}', {transport}, healthCheckMode='up'}}\n\
         {cache}{feature}{tls}"
    );
    let command = command.arguments("--supervised --disable-syslog -C dnsdist.conf");
    Ok(command.file("dnsdist.conf", &configuration))
}

/// Configures the PowerDNS Recursor as a caching forwarder.
fn recursor(
    upstream: u16,
    cache_size: u32,
    placement: ServerPlacement,
) -> anyhow::Result<ServerCommand> {
    let command = ServerCommand::outside(RECURSOR, "pdns_recursor", placement)?;
    let (ip, port) = command.endpoint();
    let cache = match cache_size {
        0 => "disable-packetcache=yes\n",
        _ => "",
    };
    let configuration = format!(
        "local-address={ip}\nlocal-port={port}\nsocket-dir=.\nthreads=1\n\
         security-poll-suffix=\n{cache}dnssec=off\ndont-query=\nquiet=yes\n\
         forward-zones-recurse=.=127.0.0.1:{upstream}\n"
    );
    let command = command.arguments("--config-dir=. --daemon=no --disable-syslog");
    Ok(command.file("recursor.conf", &configuration))
}

/// Configures `hickory-dns`, the program built on the hickory-server library, as an authoritative
/// server or as a caching forwarder. `-q` turns off its query log.
fn hickory(role: ServerRole<'_>, placement: ServerPlacement) -> anyhow::Result<ServerCommand> {
    let command = ServerCommand::outside(HICKORY, "hickory-dns", placement)?;
    let (ip, port) = command.endpoint();
    let workers = placement.workers;
    let (command, zone) = match role {
        ServerRole::Local(names) | ServerRole::Zone(names) => (
            command.file("zone.txt", &names.zone()),
            format!("zone = '{ZONE}'\nzone_type = 'Primary'\nfile = 'zone.txt'\n"),
        ),
        ServerRole::Primary(_) | ServerRole::Secondary(_) => bail!(NO_TRANSFERS),
        ServerRole::Forwarder(upstream, cache_size) => (
            command,
            format!(
                "zone = '.'\nzone_type = 'External'\n[zones.stores]\ntype = 'forward'\n\
                 options = {{ cache_size = {cache_size}, max_active_requests = 10000 }}\n\
                 [[zones.stores.name_servers]]\nip = '127.0.0.1'\n\
                 connections = [{{ port = {upstream}, protocol = {{ type = 'udp' }} }}]\n"
            ),
        ),
    };
    let family = if placement.v6 { "ipv6" } else { "ipv4" };
    let configuration = format!(
        "listen_addrs_{family} = ['{ip}']\nlisten_port = {port}\ndirectory = '.'\n\
         drop_privileges = false\nudp_socket = {{ sockets = {workers} }}\n[[zones]]\n{zone}"
    );
    let command = command.arguments(&format!("-q --workers {workers} -c hickory.toml"));
    Ok(command.file("hickory.toml", &configuration))
}

/// The settings of dnsdist that all parts share. Like the other forwarders, it uses random ports
/// and IDs. It reads datagrams in batches, keeps no recent queries, and has one thread for connections
/// instead of ten, which is fastest. The security poll would contact PowerDNS's servers.
const DNSDIST_SETTINGS: &str = "\
    setRandomizedOutgoingSockets(true)\n\
    setRandomizedIdsOverUDP(true)\n\
    setMaxUDPOutstanding(65535)\n\
    setUDPMultipleMessagesVectorSize(128)\n\
    setRingBuffersOptions({recordQueries=false, recordResponses=false})\n\
    setMaxTCPClientThreads(1)\n\
    setOutgoingDoHWorkerThreads(1)\n\
    setSecurityPollSuffix('')\n";

const KNOT_WITHOUT_JOURNAL: &str = "  journal-content: none\n  zonefile-sync: -1\n";

const NO_TRANSFERS: &str = "only Knot DNS takes part in transfers";

/// The working directory of a server. Knot DNS would look for a relative certificate in `/etc/knot`.
const OWN_DIRECTORY: &str = "/proc/self/cwd";
