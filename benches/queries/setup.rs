//! Starts the servers that take part in each part.

use super::part::QueryPart;
use super::rounds::WARM_UP_MILLISECONDS;
use super::{LIST_NAMES, MILLISECONDS, ROUNDS};
use crate::load::encrypted;
use crate::machine::CpuAffinity;
use crate::names::NameSet;
use crate::options::Options;
use crate::servers::features::{ForwarderFeature, HOUSEHOLD_NAMES};
use crate::servers::{
    COREDNS, DNSDIST, DNSMASQ, ECHO, HICKORY, KNOT, MeasuredServer, NAMED, NSD, PORTOLAN,
    PortolanVariant, RECURSOR, ServerPlacement, ServerRole, UNBOUND, USUAL_COREDNS,
    UpstreamTransport, start_peer, start_portolan,
};

/// The running servers of a part, and the core for its client.
pub(crate) struct ScenarioSetup {
    /// The servers that are measured.
    pub(crate) servers: Vec<MeasuredServer>,
    /// The servers behind them, in forwarding parts.
    _upstreams: Vec<MeasuredServer>,
    /// The core that the client runs on.
    pub(crate) client: CpuAffinity,
}

impl QueryPart {
    /// Starts each Portolan binary and the selected peers.
    pub(crate) fn start_servers(
        self,
        names: &NameSet,
        options: &Options,
    ) -> anyhow::Result<ScenarioSetup> {
        let forwarders = self.forwarders(options.list_names.unwrap_or(LIST_NAMES));
        if forwarders.is_empty() {
            return self.start_local_servers(names, options);
        }
        let (upstreams, upstream_port) = self.start_upstreams(names)?;
        let mut servers = Vec::new();
        // In these parts, every server has the feature.
        let needs_feature = matches!(
            self,
            Self::HomeMiss | Self::HomeMix | Self::Dns64 | Self::Template | Self::FixedTemplate
        );
        let bare = (!needs_feature).then_some((PORTOLAN, None));
        for (name, feature) in bare.into_iter().chain(forwarders) {
            let cache_size = self.cache_size(name, names, options);
            let role = ServerRole::Forwarder(upstream_port, cache_size);
            let placement = ServerPlacement {
                encryption: self.encryption(),
                feature,
                upstream_transport: self.upstream_transport(),
                ..ServerPlacement::on(CpuAffinity::Second)
            };
            if name == PORTOLAN {
                for build in &options.builds {
                    servers.push(start_portolan(
                        build,
                        role,
                        placement,
                        PortolanVariant::Default,
                    )?);
                }
            } else if options.has_peer(name) {
                servers.push(start_peer(name, role, placement)?);
            }
        }
        Ok(ScenarioSetup {
            servers,
            _upstreams: upstreams,
            client: CpuAffinity::First,
        })
    }

    /// Starts the servers behind the forwarders, and returns them with the port to ask. Knot DNS has no TLS or
    /// HTTPS, so Unbound offers those in front of it.
    fn start_upstreams(self, names: &NameSet) -> anyhow::Result<(Vec<MeasuredServer>, u16)> {
        let knot = start_upstream(names)?;
        let knot_port = knot.address.port();
        let encryption = self
            .upstream_transport()
            .and_then(UpstreamTransport::encryption);
        if encryption.is_none() {
            return Ok((vec![knot], knot_port));
        }
        let placement = ServerPlacement {
            encryption,
            ..ServerPlacement::on(CpuAffinity::First)
        };
        let front = start_peer(UNBOUND, ServerRole::Forwarder(knot_port, 0), placement)?;
        let (name, address) = names.sample();
        front.await_answer(&name, address)?;
        let port = encrypted::address(front.address).port();
        Ok((vec![knot, front], port))
    }

    /// Returns the number of answers that the forwarder `name` may cache.
    fn cache_size(self, name: &str, names: &NameSet, options: &Options) -> u32 {
        match (self, name) {
            (Self::HouseholdMiss | Self::Settings, _) => 0,
            // These caches must not fill. dnsdist would then store nothing, and dnsmasq would
            // search its whole cache for expired names before each eviction.
            (Self::CacheMiss | Self::StreamMiss(..) | Self::HomeMiss, DNSDIST | DNSMASQ) => {
                let rounds = options.rounds.unwrap_or(ROUNDS);
                let milliseconds = options.milliseconds.unwrap_or(MILLISECONDS);
                MAX_MISSES_PER_MILLISECOND
                    .saturating_mul(WARM_UP_MILLISECONDS + rounds * milliseconds)
            }
            _ => names.count() * 4,
        }
    }

    /// Returns the forwarders that are compared with a bare Portolan, each with its feature. There
    /// are none in a part with local names.
    fn forwarders(self, list_names: u32) -> Vec<(&'static str, Option<ForwarderFeature>)> {
        use ForwarderFeature::{
            Blocklist, DenyForAll, DenyForNamedClients, ForwardBlocks, ForwardLines, Household,
            Log, ManyRules, QueryHistory, Rules,
        };
        let alike =
            |names: &[&'static str], feature| names.iter().map(|name| (*name, feature)).collect();
        match self {
            Self::CacheHit | Self::CacheMiss => alike(
                &[UNBOUND, DNSDIST, DNSMASQ, NAMED, RECURSOR, HICKORY, COREDNS],
                None,
            ),
            Self::StreamMiss(UpstreamTransport::Https, _) => alike(&[DNSDIST], None),
            Self::HomeMiss | Self::HomeMix => {
                alike(&[PORTOLAN, UNBOUND, DNSDIST], Some(ForwarderFeature::Home))
            }
            Self::Dns64 => alike(&[PORTOLAN, UNBOUND], Some(ForwarderFeature::Dns64)),
            Self::Template => alike(&[PORTOLAN, DNSDIST], Some(ForwarderFeature::Template)),
            Self::FixedTemplate => {
                alike(&[PORTOLAN, DNSDIST], Some(ForwarderFeature::FixedTemplate))
            }
            Self::Settings => alike(&[PORTOLAN], Some(ForwarderFeature::ChosenUpstream)),
            Self::StreamMiss(..) | Self::Tls | Self::Https | Self::Handshake => {
                alike(&[UNBOUND, DNSDIST], None)
            }
            Self::Log => alike(&[PORTOLAN, DNSMASQ, COREDNS], Some(Log)),
            Self::Blocklist => alike(&[PORTOLAN, DNSMASQ, UNBOUND], Some(Blocklist(list_names))),
            Self::Rules => vec![
                (PORTOLAN, Some(Rules)),
                (PORTOLAN, Some(ManyRules)),
                (UNBOUND, None),
                (COREDNS, Some(Rules)),
            ],
            Self::Forwards => vec![
                (PORTOLAN, Some(ForwardLines(FORWARDED_ZONES))),
                (PORTOLAN, Some(ForwardBlocks(FORWARDED_ZONES))),
                (UNBOUND, Some(ForwardLines(FORWARDED_ZONES))),
                (DNSMASQ, Some(ForwardLines(FORWARDED_ZONES))),
            ],
            Self::QueryHistory => vec![(PORTOLAN, Some(QueryHistory)), (DNSMASQ, Some(Log))],
            Self::Household | Self::HouseholdMiss => vec![
                (PORTOLAN, Some(Household)),
                (DNSMASQ, Some(Blocklist(HOUSEHOLD_NAMES))),
                (UNBOUND, Some(Blocklist(HOUSEHOLD_NAMES))),
            ],
            Self::Clients => vec![
                (PORTOLAN, Some(DenyForAll)),
                (PORTOLAN, Some(DenyForNamedClients)),
            ],
            _ => Vec::new(),
        }
    }

    /// Starts the servers that serve the names locally.
    fn start_local_servers(
        self,
        names: &NameSet,
        options: &Options,
    ) -> anyhow::Result<ScenarioSetup> {
        let role = match self {
            Self::Zone | Self::Nxdomain | Self::LoadBalance | Self::Quic => ServerRole::Zone(names),
            _ => ServerRole::Local(names),
        };
        let (core, client, workers) = match self {
            Self::Two => (CpuAffinity::Any, CpuAffinity::Any, 2),
            // Knot always pins itself to the first core, so all servers use that one.
            _ => (CpuAffinity::First, CpuAffinity::Second, 1),
        };
        let placement = ServerPlacement {
            v6: self == Self::V6,
            workers,
            encryption: self.encryption(),
            rotates: self == Self::LoadBalance,
            ..ServerPlacement::on(core)
        };
        let variants: &[_] = match self {
            Self::Many => &[PortolanVariant::Default, PortolanVariant::NoMetrics],
            Self::Few => &[PortolanVariant::Default, PortolanVariant::NoSegments],
            Self::Churn => &[PortolanVariant::Churn],
            Self::Alias | Self::Wildcard => &[PortolanVariant::CustomRecords],
            _ => &[PortolanVariant::Default],
        };
        let mut servers = Vec::new();
        for variant in variants {
            for build in &options.builds {
                servers.push(start_portolan(build, role, placement, *variant)?);
            }
        }
        for name in [
            USUAL_COREDNS,
            KNOT,
            NSD,
            HICKORY,
            UNBOUND,
            COREDNS,
            NAMED,
            DNSMASQ,
            ECHO,
        ] {
            if self.has_local_peer(name) && options.has_peer(name) {
                servers.push(start_peer(name, role, placement)?);
            }
        }
        Ok(ScenarioSetup {
            servers,
            _upstreams: Vec::new(),
            client,
        })
    }

    /// Returns whether a peer takes part in this part with local names.
    fn has_local_peer(self, name: &str) -> bool {
        match name {
            _ if self == Self::Churn => false,
            _ if matches!(
                self,
                Self::Alias | Self::Wildcard | Self::LoadBalance | Self::Quic
            ) =>
            {
                name == KNOT
            }
            _ if self == Self::Connections => [KNOT, NSD, UNBOUND].contains(&name),
            USUAL_COREDNS => self == Self::Many,
            // The time that hickory takes to deny a name grows with the size of the zone.
            HICKORY => self != Self::Nxdomain,
            UNBOUND => !matches!(self, Self::Zone | Self::Nxdomain),
            // CoreDNS closes a connection after 128 queries, and the client does not reconnect.
            COREDNS => self != Self::Tcp,
            // BIND skips some parts to save time.
            NAMED => !matches!(self, Self::Edns | Self::V6),
            // dnsmasq has one thread and forks for each connection.
            DNSMASQ => matches!(self, Self::Many | Self::Few | Self::Large | Self::Latency),
            ECHO => !matches!(self, Self::Tcp | Self::Nxdomain),
            _ => true,
        }
    }
}

/// Starts Knot DNS as the upstream of forwarders. It shares the first core with their client.
pub(crate) fn start_upstream(names: &NameSet) -> anyhow::Result<MeasuredServer> {
    let placement = ServerPlacement::on(CpuAffinity::First);
    let upstream = start_peer(KNOT, ServerRole::Zone(names), placement)?;
    let (name, address) = names.sample();
    upstream.await_answer(&name, address)?;
    Ok(upstream)
}

/// The number of forwarded zones in the part `forwards`.
const FORWARDED_ZONES: u32 = 2000;

/// A rate that no forwarder reaches on one core.
const MAX_MISSES_PER_MILLISECOND: u32 = 250;
