//! The scenarios of the query benchmark: their servers and their loads.

use std::net::Ipv4Addr;
use std::time::Duration;

use crate::encrypted::EncryptedTransport;
use crate::generator::{LoadShape, NameSelection};
use crate::machine::CpuAffinity;
use crate::names::NameSet;
use crate::options::{PortolanBuild, QueryBenchOptions};
use crate::servers::{BenchServer, PortolanVariant, ServerPlacement, ServerRole};
use crate::{machine, names, servers};

/// A combination of server role, transport and load that the query benchmark measures.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum QueryScenario {
    /// Local names, queried by many clients.
    Many,
    /// Local names, in bursts from a few clients.
    Few,
    /// Like `Many`, with EDNS.
    Edns,
    /// Like `Many`, over IPv6.
    V6,
    /// Local names over TCP.
    Tcp,
    /// Like `Many`, with 100,000 names.
    Large,
    /// Like `Many`, with two workers that share their cores with the client.
    Two,
    /// Forwarded names that are all cached.
    CacheHit,
    /// Forwarded names that are each queried once, without a cache.
    CacheMiss,
    /// Cached names over TLS.
    Tls,
    /// Cached names over HTTPS.
    Https,
    /// Full TLS handshakes with a P-256 key.
    Handshake,
    /// Latency at half of a server's capacity.
    Latency,
    /// Latency with 100,000 names during container churn.
    Churn,
}

/// The running servers of a scenario, and the core for its client.
pub(crate) struct ScenarioSetup {
    /// The servers that are measured.
    pub(crate) servers: Vec<BenchServer>,
    /// Their upstream, in forwarding scenarios.
    _upstream: Option<BenchServer>,
    /// The core that the client runs on.
    pub(crate) client: CpuAffinity,
}

/// A builder that starts the servers that the options select.
struct ServerListBuilder<'a> {
    options: &'a QueryBenchOptions,
    started: Vec<BenchServer>,
}

impl<'a> ServerListBuilder<'a> {
    fn new(options: &'a QueryBenchOptions) -> Self {
        Self {
            options,
            started: Vec::new(),
        }
    }

    /// Starts a server for each Portolan build.
    fn add_builds(
        &mut self,
        start: impl Fn(&PortolanBuild) -> anyhow::Result<BenchServer>,
    ) -> anyhow::Result<()> {
        for build in &self.options.builds {
            self.started.push(start(build)?);
        }
        Ok(())
    }

    /// Starts the peer `name` if it is selected and installed.
    fn add(
        &mut self,
        name: &str,
        start: impl FnOnce() -> anyhow::Result<Option<BenchServer>>,
    ) -> anyhow::Result<()> {
        if self.options.has_peer(name) {
            self.started.extend(start()?);
        }
        Ok(())
    }
}

impl QueryScenario {
    pub(crate) const ALL: [Self; 14] = [
        Self::Many,
        Self::Few,
        Self::Edns,
        Self::V6,
        Self::Tcp,
        Self::Large,
        Self::Two,
        Self::CacheHit,
        Self::CacheMiss,
        Self::Tls,
        Self::Https,
        Self::Handshake,
        Self::Latency,
        Self::Churn,
    ];

    /// Returns the scenario's name on the command line.
    pub(crate) fn word(self) -> &'static str {
        match self {
            Self::Many => "many",
            Self::Few => "few",
            Self::Edns => "edns",
            Self::V6 => "v6",
            Self::Tcp => "tcp",
            Self::Large => "large",
            Self::Two => "two",
            Self::CacheHit => "hit",
            Self::CacheMiss => "miss",
            Self::Tls => "tls",
            Self::Https => "https",
            Self::Handshake => "handshake",
            Self::Latency => "latency",
            Self::Churn => "churn",
        }
    }

    /// Returns the scenario's title in reports.
    pub(crate) fn title(self) -> &'static str {
        match self {
            Self::Many => "local names, 192 sockets with one query each",
            Self::Few => "local names, 8 sockets with bursts of 24",
            Self::Edns => "local names with EDNS, 192 sockets with one query each",
            Self::V6 => "local names over IPv6, 192 sockets with one query each",
            Self::Tcp => "local names over TCP, 32 connections with one query each",
            Self::Large => "100,000 local names, 192 sockets with one query each",
            Self::Two => "local names, two workers, on the cores of the client",
            Self::CacheHit => "forwarded names, all in the cache",
            Self::CacheMiss => "forwarded names, each asked for once, no cache",
            Self::Tls => "names in the cache over TLS, 10 connections",
            Self::Https => "names in the cache over HTTPS, 10 connections",
            Self::Handshake => "full TLS handshakes with P-256, in place of queries",
            Self::Latency => "local names, an open loop that takes half of the server's core",
            Self::Churn => {
                "100,000 local names, 20,000 queries a second, quiet and with 100 changes a second"
            }
        }
    }

    /// Returns the name of the server that ratios refer to.
    pub(crate) fn peer(self) -> &'static str {
        match self {
            Self::Tcp => servers::KNOT,
            Self::CacheHit | Self::CacheMiss | Self::Tls | Self::Https | Self::Handshake => {
                servers::DNSDIST
            }
            Self::Churn => servers::PORTOLAN,
            _ => servers::ECHO,
        }
    }

    /// Returns whether the scenario measures latency.
    pub(crate) fn is_timed(self) -> bool {
        matches!(self, Self::Latency | Self::Churn)
    }

    /// Returns the scenario's names: `requested` many, unless the scenario fixes the number.
    pub(crate) fn names(self, requested: u32) -> NameSet {
        NameSet::new(match self {
            Self::Large | Self::Churn => MANY_NAMES,
            _ => requested,
        })
    }

    /// Returns the number of rounds, scaled from `requested`.
    pub(crate) fn rounds(self, requested: u32) -> u32 {
        match self {
            // Slow responses are rare, and there is only one server to measure.
            Self::Churn => requested * 3,
            // Each round takes a second or two.
            Self::Tls | Self::Https | Self::Handshake => requested.div_ceil(5),
            _ => requested,
        }
    }

    /// Returns the encrypted transport that the servers offer, if any.
    fn encryption(self) -> Option<EncryptedTransport> {
        match self {
            Self::Tls | Self::Handshake => Some(EncryptedTransport::Tls),
            Self::Https => Some(EncryptedTransport::Https),
            _ => None,
        }
    }

    /// Returns the load shape. `pause` is the query interval of open-loop loads.
    pub(crate) fn shape(self, pause: Duration) -> LoadShape {
        match self {
            Self::Few => LoadShape::Few,
            Self::Tcp => LoadShape::Tcp,
            Self::Tls => LoadShape::Encrypted(EncryptedTransport::Tls),
            Self::Https => LoadShape::Encrypted(EncryptedTransport::Https),
            Self::Handshake => LoadShape::Handshakes,
            Self::Latency | Self::Churn => LoadShape::Paced(pause),
            _ => LoadShape::Many,
        }
    }

    /// Returns the names to query in `round`.
    pub(crate) fn selection(self, names: &NameSet, round: u32) -> NameSelection {
        match self {
            Self::CacheMiss => NameSelection::Unknown(round),
            _ => NameSelection::Known(names.count()),
        }
    }

    /// Returns whether every name is queried only once.
    pub(crate) fn is_miss(self) -> bool {
        self == Self::CacheMiss
    }

    /// Returns a name that the servers resolve, and its address.
    pub(crate) fn sample(self, names: &NameSet) -> (String, Ipv4Addr) {
        match self {
            Self::CacheMiss => (names::below_wildcard(9_999, 0), names::WILDCARD_ADDRESS),
            _ => names.sample(),
        }
    }

    /// Starts the servers. Returns `None` if a required program is not installed.
    pub(crate) fn start_servers(
        self,
        names: &NameSet,
        options: &QueryBenchOptions,
    ) -> anyhow::Result<Option<ScenarioSetup>> {
        let encryption = self.encryption();
        if self == Self::Handshake && !machine::is_installed("openssl") {
            return Ok(None);
        }
        if encryption.is_none() && !matches!(self, Self::CacheHit | Self::CacheMiss) {
            return self.start_local_servers(names, options).map(Some);
        }
        // Knot is the upstream and shares the client's core.
        let Some(upstream) = servers::knot(names, ServerPlacement::on(CpuAffinity::First))? else {
            return Ok(None);
        };
        let (name, address) = self.sample(names);
        upstream.await_answer(&name, address)?;
        let cache_size = match self {
            // Disable the cache. Otherwise a cache full of unused names would be measured, and
            // dnsmasq's becomes slow.
            Self::CacheMiss => 0,
            _ => names.count().saturating_mul(4),
        };
        let role = ServerRole::Forwarder(upstream.address().port(), cache_size);
        let placement = ServerPlacement {
            encryption,
            ..ServerPlacement::on(CpuAffinity::Second)
        };
        let mut servers = ServerListBuilder::new(options);
        servers.add_builds(|build| {
            servers::portolan(build, role, placement, PortolanVariant::Default)
        })?;
        servers.add(servers::UNBOUND, || servers::unbound(role, placement))?;
        servers.add(servers::DNSDIST, || servers::dnsdist(role, placement))?;
        if encryption.is_none() {
            servers.add(servers::DNSMASQ, || servers::dnsmasq(role, placement))?;
            servers.add(servers::NAMED, || servers::named(role, names, placement))?;
            servers.add(servers::RECURSOR, || servers::recursor(role, placement))?;
            servers.add(servers::HICKORY, || servers::hickory(role, placement))?;
            servers.add(servers::COREDNS, || {
                servers::coredns(role, placement, false)
            })?;
        }
        Ok(Some(ScenarioSetup {
            servers: servers.started,
            _upstream: Some(upstream),
            client: CpuAffinity::First,
        }))
    }

    /// Starts the servers that serve the names locally.
    fn start_local_servers(
        self,
        names: &NameSet,
        options: &QueryBenchOptions,
    ) -> anyhow::Result<ScenarioSetup> {
        let role = ServerRole::Local(names);
        let placement = ServerPlacement {
            // Knot always pins itself to the first core, so all servers use that one.
            core: if self == Self::Two {
                CpuAffinity::Any
            } else {
                CpuAffinity::First
            },
            v6: self == Self::V6,
            encryption: None,
            workers: if self == Self::Two { 2 } else { 1 },
        };
        let mut servers = ServerListBuilder::new(options);
        let variants: &[_] = match self {
            Self::Many => &[PortolanVariant::Default, PortolanVariant::NoMetrics],
            Self::Few => &[PortolanVariant::Default, PortolanVariant::NoSegments],
            Self::Churn => &[PortolanVariant::Churn],
            _ => &[PortolanVariant::Default],
        };
        for variant in variants {
            servers.add_builds(|build| servers::portolan(build, role, placement, *variant))?;
        }
        if self == Self::Many {
            servers.add(servers::COREDNS, || servers::coredns(role, placement, true))?;
        }
        if self != Self::Churn {
            servers.add(servers::KNOT, || servers::knot(names, placement))?;
            servers.add(servers::NSD, || servers::nsd(names, placement))?;
            servers.add(servers::HICKORY, || servers::hickory(role, placement))?;
            servers.add(servers::UNBOUND, || servers::unbound(role, placement))?;
            servers.add(servers::COREDNS, || {
                servers::coredns(role, placement, false)
            })?;
        }
        // The slower servers skip some scenarios to save time.
        if !matches!(self, Self::Churn | Self::Edns | Self::V6) {
            servers.add(servers::NAMED, || servers::named(role, names, placement))?;
        }
        // dnsmasq has one thread and forks for each connection.
        if matches!(self, Self::Many | Self::Few | Self::Large | Self::Latency) {
            servers.add(servers::DNSMASQ, || servers::dnsmasq(role, placement))?;
        }
        if !matches!(self, Self::Churn | Self::Tcp) {
            servers.add(servers::ECHO, || servers::echo(placement))?;
        }
        Ok(ScenarioSetup {
            servers: servers.started,
            _upstream: None,
            client: if self == Self::Two {
                CpuAffinity::Any
            } else {
                CpuAffinity::Second
            },
        })
    }
}

/// The number of names in the large scenarios.
const MANY_NAMES: u32 = 100_000;
