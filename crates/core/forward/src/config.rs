//! The configuration of one `forward` stanza.

use std::fmt;
use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use portolan_corefile::position::Located;
use portolan_proto::{Name, Rcode, Rtype};

use crate::clients::AllowFrom;
use crate::{DohPath, UpstreamOrigin, single_label};

/// Maximum number of upstreams in one `forward` directive.
pub const MAX_UPSTREAMS: usize = 15;

/// The default port of plain DNS.
pub(crate) const DNS_PORT: u16 = 53;

/// The order in which a `forward` directive tries its upstreams.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum UpstreamSelectionPolicy {
    /// A new random order for each query.
    #[default]
    Random,
    /// Each query starts with the upstream after the one that the previous query started with.
    RoundRobin,
    /// The configured order. An upstream gets queries only while those before it are not alive.
    Sequential,
    /// The fastest upstream first. One query in [`crate::stanza::policy::EXPLORE_EVERY`] uses a
    /// random order, so that the others are measured too.
    Fastest,
}

/// The settings of one `forward` directive. If a block has several, they are tried in file order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ForwardConfig {
    /// The zone whose names are forwarded. Default: the root.
    pub from: Name,
    /// The further zones of an address range, or of lines with equal settings that were merged into
    /// this one. They are sorted.
    pub merged: Arc<[Located<Name>]>,
    /// The zones whose names are not forwarded, unless the name is `from` itself.
    pub except: Vec<Name>,
    /// The zones whose names are not forwarded, but get NXDOMAIN.
    pub local_zones: Vec<Name>,
    /// The zones whose names go only to upstreams in a local network, and otherwise get NXDOMAIN.
    pub private_zones: Vec<Name>,
    /// Whether `private_zones none` turns the default zones off.
    pub private_zones_none: bool,
    /// The upstreams, which must expand to between 1 and [`MAX_UPSTREAMS`] addresses.
    pub upstreams: Vec<UpstreamConfig>,
    /// The number of backups at the end of `upstreams`, which are asked only while all others are
    /// out of service.
    pub backup_count: usize,
    /// The place where the upstreams come from. Default: the Corefile.
    pub origin: UpstreamOrigin,
    /// The order in which upstreams are tried. Default: random.
    pub policy: UpstreamSelectionPolicy,
    /// The number of consecutive failed probes above which an upstream is down; 0 disables probes.
    /// Default: 2.
    pub max_fails: u32,
    /// The idle timeout of connections. Default: 10 s.
    pub expire: Duration,
    /// The maximum age at which a connection is reused; at least `expire`. Default: no limit.
    pub max_age: Option<Duration>,
    /// Maximum number of idle connections per upstream; 0 means no extra limit. Default: 0.
    pub max_idle_conns: usize,
    /// The timeout for one response from one upstream, within [`crate::TOTAL_BUDGET`]. Default: 2
    /// s.
    pub read_timeout: Duration,
    /// Maximum number of failed or slow attempts per query; `Some(0)` leaves only the limit of
    /// three per upstream. Default: twice as many failures as there are upstreams.
    pub max_connect_attempts: Option<usize>,
    /// Whether to query upstreams over TCP regardless of the client's transport. Default: false.
    pub force_tcp: bool,
    /// Whether to query upstreams over UDP regardless of the client's transport, retrying over TCP
    /// after truncation. Default: false.
    pub prefer_udp: bool,
    /// Whether to randomize the letter case of names over UDP and require responses to echo it
    /// (0x20 encoding). Default: false.
    pub case_randomization: bool,
    /// The TLS settings for encrypted upstreams.
    pub tls: UpstreamTlsConfig,
    /// The HTTP method for DNS over HTTPS. Default: POST.
    pub doh_method: DohMethod,
    /// The settings for probing a failed upstream.
    pub health_check: HealthCheckConfig,
    /// Maximum number of concurrent queries through this `forward` directive; 0 leaves only the
    /// process-wide limit. Default: 0.
    pub max_concurrent: usize,
    /// Whether special-use names are forwarded like other names. Default: false.
    pub forward_special_names: bool,
    /// Whether the upstream is a router, which gets only the questions that it can answer from its leases.
    /// It would pass the others on, often back to this server. Default: false.
    pub only_device_questions: bool,
    /// Whether the server block has `dns64`, and therefore answers `ipv4only.arpa` itself.
    pub has_dns64: bool,
    /// The response codes that make a query fall through to the next `forward` directive.
    pub next: Vec<Rcode>,
    /// Whether a NODATA response also makes a query fall through to the next `forward` directive.
    /// Default: false.
    pub next_on_nodata: bool,
    /// Whether to return SERVFAIL immediately when all upstreams are down, instead of trying them.
    /// Default: false.
    pub failfast_all_unhealthy_upstreams: bool,
    /// The response codes after which another upstream is tried. With `sequential` they replace the
    /// default ones, and otherwise they add to them.
    pub failover: Vec<Rcode>,
    /// Whether `failover none` turns the default codes off.
    pub failover_none: bool,
    /// The local address to send from. Default: chosen by the system.
    pub source_address: Option<IpAddr>,
    /// The servers that resolve the host names of upstreams. Default: those of the system.
    pub resolver: Vec<SocketAddr>,
    /// The clients that may use this `forward` directive. Default: those on local networks.
    pub allow_from: Option<AllowFrom>,
}

/// The configuration of one upstream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum UpstreamConfig {
    /// An IP address and port.
    Addr(SocketAddr),
    /// An IPv6 address with a scope zone (RFC 4007 §11). The zone's interface is looked up when the
    /// `forward` directive is set up.
    Scoped {
        /// The address, usually link-local.
        address: Ipv6Addr,
        /// The name or index of the network interface.
        interface: String,
        /// The port number.
        port: u16,
    },
    /// The `nameserver` lines of a file in the format of resolv.conf(5). The file is watched: a
    /// change takes effect within [`crate::stanza::resolv_conf::CHECK_INTERVAL`].
    File(PathBuf),
    /// A host name, resolved at construction and again when its TTL expires.
    Hostname {
        /// The host name.
        host: String,
        /// The port to use on each of the host's addresses.
        port: u16,
    },
    /// A server that is only ever queried over an encrypted transport.
    Encrypted {
        /// The protocol to use.
        transport: EncryptedTransport,
        /// An IP address, or a host name that is resolved like [`Self::Hostname`].
        host: String,
        /// The port to use on each of the host's addresses.
        port: u16,
        /// The name that the server's certificate must be valid for. Default:
        /// [`UpstreamTlsConfig::server_name`], or else `host`.
        server_name: Option<String>,
    },
}

/// An encrypted transport to an upstream. DNS over QUIC is not supported, because its library would
/// be the server's largest dependency.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EncryptedTransport {
    /// DNS over TLS (RFC 7858).
    Tls,
    /// DNS over HTTPS (RFC 8484), over HTTP/2.
    Https(DohPath),
}

/// The TLS settings for connections to encrypted upstreams.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UpstreamTlsConfig {
    /// The client certificate and key files to present to upstreams. Default: none.
    pub identity: Option<(PathBuf, PathBuf)>,
    /// The file with the trusted CA certificates. Default: those of the system.
    pub authority: Option<PathBuf>,
    /// The name that upstream certificates must be valid for. Default: each upstream's own name.
    pub server_name: Option<String>,
}

/// The HTTP method for DNS over HTTPS queries (RFC 8484 §4.1).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DohMethod {
    /// The query is sent as the request body.
    #[default]
    Post,
    /// The query is sent in the URL, so that HTTP caches can use it.
    Get,
}

/// The settings for probing an upstream after a failure.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HealthCheckConfig {
    /// The time between two probes, raised to at least 50 ms. Default: 500 ms.
    pub interval: Duration,
    /// Whether probes are sent with RD cleared. Default: false.
    pub no_rec: bool,
    /// The name whose NS records are queried. Default: the root.
    pub domain: Name,
    /// Whether a SERVFAIL response counts as a failed probe. Default: false.
    pub strict: bool,
}

impl ForwardConfig {
    /// Returns whether this directive forwards `name`.
    pub fn covers(&self, name: &Name) -> bool {
        let excepted = |zone: &Name| contains(zone, name) && *name != self.from;
        let takes_short_name = || {
            single_label::matches(name.as_wire(), Rtype::A)
                && self.zones().any(single_label::is_zone)
        };
        let is_in_zone =
            name.is_within(&self.from) || self.merged_zone_of(name).is_some() || takes_short_name();
        is_in_zone && !self.except.iter().any(excepted)
    }

    /// Returns whether `local_zones` keeps an address query for `name` from the upstreams.
    pub fn is_local(&self, name: &Name) -> bool {
        self.local_zones.iter().any(|zone| contains(zone, name))
    }

    /// Returns whether the default zones of `private_zones` apply, in addition to the listed ones.
    pub fn has_default_private_zones(&self) -> bool {
        !self.private_zones_none && !self.forward_special_names
    }

    /// Returns whether any answers can fall through to the next `forward` directive.
    #[inline]
    pub(crate) fn may_fall_through(&self) -> bool {
        !self.next.is_empty() || self.next_on_nodata
    }

    /// Returns whether `from` stands for the names without a dot.
    pub fn is_for_single_labels(&self) -> bool {
        single_label::is_zone(&self.from)
    }

    /// Returns the closest merged zone that contains `name`, with the position of its line.
    pub fn merged_zone_of(&self, name: &Name) -> Option<&Located<Name>> {
        let index = name.ancestors().find_map(|zone| {
            self.merged
                .binary_search_by(|merged| merged.value.cmp(&zone))
                .ok()
        })?;
        self.merged.get(index)
    }

    /// Iterates over the zones that are forwarded: `from`, and those that were merged with it.
    pub fn zones(&self) -> impl Iterator<Item = &Name> {
        std::iter::once(&self.from).chain(self.merged.iter().map(|zone| &zone.value))
    }
}

impl UpstreamConfig {
    /// Returns the name that has to be resolved to reach the upstream, if any.
    pub(crate) fn host_name(&self) -> Option<Name> {
        match self {
            Self::Hostname { host, .. } | Self::Encrypted { host, .. }
                if host.parse::<IpAddr>().is_err() =>
            {
                host.parse().ok()
            }
            _ => None,
        }
    }

    /// Returns whether the upstream is queried over TLS or HTTPS.
    pub fn is_encrypted(&self) -> bool {
        matches!(self, Self::Encrypted { .. })
    }

    /// Returns the text that parses to this upstream, with the path of a URL.
    pub(crate) fn to_text_with_path(&self) -> String {
        match self.own_path() {
            Some(path) => format!("{}{}", self.to_text_without_path(), path.as_str()),
            None => self.to_text_without_path(),
        }
    }

    fn own_path(&self) -> Option<&DohPath> {
        match self {
            Self::Encrypted {
                transport: EncryptedTransport::Https(path),
                ..
            } if *path != DohPath::default() => Some(path),
            _ => None,
        }
    }

    fn to_text_without_path(&self) -> String {
        match self {
            Self::Addr(address) => with_port(&address.ip().to_string(), address.port(), DNS_PORT),
            Self::Scoped {
                address,
                interface,
                port,
            } => with_port(&format!("{address}%{interface}"), *port, DNS_PORT),
            Self::File(path) => path.display().to_string(),
            Self::Hostname { host, port } if host.contains('.') => with_port(host, *port, DNS_PORT),
            // Without its port, it could be read as a provider.
            Self::Hostname { host, port } => format!("{host}:{port}"),
            Self::Encrypted {
                transport,
                host,
                port,
                server_name,
            } => {
                let server = match server_name {
                    Some(name) => format!("{host}%{name}"),
                    None => host.clone(),
                };
                let server = with_port(&server, *port, transport.default_port());
                match transport {
                    EncryptedTransport::Tls => format!("tls://{server}"),
                    EncryptedTransport::Https(_) => format!("https://{server}"),
                }
            }
        }
    }
}

/// Writes the upstream as in a Corefile, but without the path of a URL, which may identify an account.
impl fmt::Display for UpstreamConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let path = self.own_path().map_or("", |_| "/...");
        write!(f, "{}{path}", self.to_text_without_path())
    }
}

impl EncryptedTransport {
    pub(crate) fn default_port(&self) -> u16 {
        match self {
            Self::Tls => 853,
            Self::Https(_) => 443,
        }
    }
}

impl Default for ForwardConfig {
    fn default() -> Self {
        Self {
            from: Name::root(),
            merged: Arc::default(),
            except: Vec::new(),
            local_zones: Vec::new(),
            private_zones: Vec::new(),
            private_zones_none: false,
            upstreams: Vec::new(),
            backup_count: 0,
            origin: UpstreamOrigin::Corefile,
            policy: UpstreamSelectionPolicy::Random,
            max_fails: 2,
            expire: Duration::from_secs(10),
            max_age: None,
            max_idle_conns: 0,
            read_timeout: Duration::from_secs(2),
            max_connect_attempts: None,
            force_tcp: false,
            prefer_udp: false,
            case_randomization: false,
            tls: UpstreamTlsConfig::default(),
            doh_method: DohMethod::default(),
            health_check: HealthCheckConfig::default(),
            max_concurrent: 0,
            forward_special_names: false,
            only_device_questions: false,
            has_dns64: false,
            next: Vec::new(),
            next_on_nodata: false,
            failfast_all_unhealthy_upstreams: false,
            failover: Vec::new(),
            failover_none: false,
            source_address: None,
            resolver: Vec::new(),
            allow_from: None,
        }
    }
}

impl Default for HealthCheckConfig {
    fn default() -> Self {
        Self {
            interval: Duration::from_millis(500),
            no_rec: false,
            domain: Name::root(),
            strict: false,
        }
    }
}

/// Appends a port to a host unless it is the default, with brackets around an IPv6 address.
fn with_port(host: &str, port: u16, default_port: u16) -> String {
    if port == default_port {
        host.to_owned()
    } else if host.contains(':') {
        format!("[{host}]:{port}")
    } else {
        format!("{host}:{port}")
    }
}

/// Returns whether a zone, which may be `single-label`, contains a name in an address query.
fn contains(zone: &Name, name: &Name) -> bool {
    name.is_within(zone) || single_label::contains(zone, name.as_wire(), Rtype::A)
}
