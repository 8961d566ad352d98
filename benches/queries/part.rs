//! The configurations and loads under which queries are measured.

use std::net::Ipv4Addr;
use std::time::Duration;

use crate::load::encrypted::EncryptedTransport;
use crate::load::spec::{LoadShape, NameSelection};
use crate::names::NameSet;
use crate::servers::UpstreamTransport;
use crate::{names, servers};

/// A combination of server role, transport and load that the query benchmark measures.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum QueryPart {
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
    /// Forwarded names that are each queried once, and then cached.
    CacheMiss,
    /// Like `CacheMiss`, over connections to the upstream.
    StreamMiss(UpstreamTransport, Concurrency),
    /// Names from a zone file, with EDNS.
    Zone,
    /// Names that a zone file lacks, with EDNS.
    Nxdomain,
    /// Cached names beside rules that do not match.
    Rules,
    /// Cached names, with each query logged to a file.
    Log,
    /// Cached names beside 2,000 forwarded zones.
    Forwards,
    /// Cached names and blocked names, with a long block list.
    Blocklist,
    /// Cached names, with each query recorded in the history.
    QueryHistory,
    /// Cached names, with a rule that depends on the client's name.
    Clients,
    /// Cached names in a full household.
    Household,
    /// Forwarded names in a full household.
    HouseholdMiss,
    /// Forwarded names, with an upstream from the settings.
    Settings,
    /// Cached names over TLS.
    Tls,
    /// Cached names over HTTPS.
    Https,
    /// The home set-up, with new names one at a time.
    HomeMiss,
    /// The home set-up, with cached, blocked and local names.
    HomeMix,
    /// Names from a zone file over QUIC.
    Quic,
    /// Local names, with a TCP connection for each query.
    Connections,
    /// An alias among the custom records.
    Alias,
    /// Names below a wildcard among the custom records.
    Wildcard,
    /// A name of a zone whose addresses rotate.
    LoadBalance,
    /// IPv6 addresses that are made from cached IPv4 addresses.
    Dns64,
    /// Addresses that are made from a match of a regular expression.
    Template,
    /// One address for the names that match a regular expression.
    FixedTemplate,
    /// Full TLS handshakes with a P-256 key.
    Handshake,
    /// Latency at half of a server's capacity.
    Latency,
    /// Latency with 100,000 names during container churn.
    Churn,
}

/// The number of queries that are outstanding at a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Concurrency {
    One = 1,
    Many = 32,
}

impl QueryPart {
    pub(crate) const ALL: [Self; 41] = [
        Self::Many,
        Self::Few,
        Self::Edns,
        Self::V6,
        Self::Tcp,
        Self::Large,
        Self::Two,
        Self::CacheHit,
        Self::CacheMiss,
        Self::StreamMiss(UpstreamTransport::Tcp, Concurrency::One),
        Self::StreamMiss(UpstreamTransport::Tcp, Concurrency::Many),
        Self::StreamMiss(UpstreamTransport::Tls, Concurrency::One),
        Self::StreamMiss(UpstreamTransport::Tls, Concurrency::Many),
        Self::StreamMiss(UpstreamTransport::Https, Concurrency::One),
        Self::StreamMiss(UpstreamTransport::Https, Concurrency::Many),
        Self::Zone,
        Self::Nxdomain,
        Self::Rules,
        Self::Log,
        Self::Forwards,
        Self::Blocklist,
        Self::QueryHistory,
        Self::Clients,
        Self::Household,
        Self::HouseholdMiss,
        Self::Settings,
        Self::Tls,
        Self::Https,
        Self::HomeMiss,
        Self::HomeMix,
        Self::Quic,
        Self::Connections,
        Self::Alias,
        Self::Wildcard,
        Self::LoadBalance,
        Self::Dns64,
        Self::Template,
        Self::FixedTemplate,
        Self::Handshake,
        Self::Latency,
        Self::Churn,
    ];

    /// Returns the part's name on the command line.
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
            Self::StreamMiss(UpstreamTransport::Tcp, Concurrency::One) => "miss-tcp",
            Self::StreamMiss(UpstreamTransport::Tcp, Concurrency::Many) => "miss-tcp-32",
            Self::StreamMiss(UpstreamTransport::Tls, Concurrency::One) => "miss-tls",
            Self::StreamMiss(UpstreamTransport::Tls, Concurrency::Many) => "miss-tls-32",
            Self::StreamMiss(UpstreamTransport::Https, Concurrency::One) => "miss-https",
            Self::StreamMiss(UpstreamTransport::Https, Concurrency::Many) => "miss-https-32",
            Self::Zone => "zone",
            Self::Nxdomain => "nxdomain",
            Self::Rules => "rules",
            Self::Log => "log",
            Self::Forwards => "forwards",
            Self::Blocklist => "blocklist",
            Self::QueryHistory => "querylog",
            Self::Clients => "clients",
            Self::Household => "household",
            Self::HouseholdMiss => "household-miss",
            Self::Settings => "settings",
            Self::Tls => "tls",
            Self::Https => "https",
            Self::HomeMiss => "home-miss",
            Self::HomeMix => "home-mix",
            Self::Quic => "quic",
            Self::Connections => "connections",
            Self::Alias => "alias",
            Self::Wildcard => "wildcard",
            Self::LoadBalance => "loadbalance",
            Self::Dns64 => "dns64",
            Self::Template => "template",
            Self::FixedTemplate => "template-fixed",
            Self::Handshake => "handshake",
            Self::Latency => "latency",
            Self::Churn => "churn",
        }
    }

    /// Returns the part's title in reports.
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
            Self::CacheMiss => "forwarded names, each asked for once and then cached",
            Self::StreamMiss(UpstreamTransport::Tcp, Concurrency::One) => {
                "names forwarded over TCP, one at a time"
            }
            Self::StreamMiss(UpstreamTransport::Tcp, Concurrency::Many) => {
                "names forwarded over TCP, 32 at a time"
            }
            Self::StreamMiss(UpstreamTransport::Tls, Concurrency::One) => {
                "names forwarded over TLS, one at a time"
            }
            Self::StreamMiss(UpstreamTransport::Tls, Concurrency::Many) => {
                "names forwarded over TLS, 32 at a time"
            }
            Self::StreamMiss(UpstreamTransport::Https, Concurrency::One) => {
                "names forwarded over HTTPS, one at a time"
            }
            Self::StreamMiss(UpstreamTransport::Https, Concurrency::Many) => {
                "names forwarded over HTTPS, 32 at a time"
            }
            Self::Zone => "answers from a zone file, with EDNS",
            Self::Nxdomain => "NXDOMAIN from a zone file, with EDNS",
            Self::Rules => "cache hits beside acl, rewrite and template rules that do not match",
            Self::Log => "cache hits, each logged to a file",
            Self::Forwards => "cache hits beside 2,000 forwarded zones",
            Self::Blocklist => "cache hits and blocked names, with a long block list",
            Self::QueryHistory => "cache hits, each recorded in the query history",
            Self::Clients => "cache hits, with a rule that depends on the name of the client",
            Self::Household => "cache hits in a full household, with 500,000 listed names",
            Self::HouseholdMiss => "forwarded names in a full household, no cache",
            Self::Settings => "forwarded names, with the upstream in the Corefile or the settings",
            Self::Tls => "names in the cache over TLS, 10 connections",
            Self::Https => "names in the cache over HTTPS, 10 connections",
            Self::HomeMiss => "the home set-up, names forwarded over TLS, one at a time",
            Self::HomeMix => "the home set-up, cached, blocked and local names",
            Self::Quic => "answers from a zone file over QUIC, 10 connections",
            Self::Connections => "local names, a TCP connection for each query",
            Self::Alias => "a custom alias of a local name",
            Self::Wildcard => "names below a custom wildcard",
            Self::LoadBalance => "four addresses of a zone in rotation",
            Self::Dns64 => "addresses that dns64 makes from cached ones",
            Self::Template => "addresses that a template makes from the name",
            Self::FixedTemplate => "one address that a template gives to matching names",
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
            Self::Tcp
            | Self::Zone
            | Self::Nxdomain
            | Self::Connections
            | Self::Alias
            | Self::Wildcard
            | Self::Quic
            | Self::LoadBalance => servers::KNOT,
            Self::HomeMiss | Self::HomeMix => "dnsdist, home",
            Self::Dns64 => "unbound, dns64",
            Self::Template | Self::FixedTemplate => "dnsdist, template",
            Self::CacheHit
            | Self::CacheMiss
            | Self::StreamMiss(..)
            | Self::Tls
            | Self::Https
            | Self::Handshake => servers::DNSDIST,
            _ if self == Self::Churn || self.compares_features() => servers::PORTOLAN,
            _ => servers::ECHO,
        }
    }

    /// Returns whether the part compares a bare forwarder with forwarders that have a feature.
    pub(crate) fn compares_features(self) -> bool {
        matches!(
            self,
            Self::Rules
                | Self::Log
                | Self::Forwards
                | Self::Blocklist
                | Self::QueryHistory
                | Self::Clients
                | Self::Household
                | Self::HouseholdMiss
                | Self::Settings
        )
    }

    /// Returns whether each name is asked for only once.
    pub(crate) fn has_new_names(self) -> bool {
        matches!(
            self,
            Self::CacheMiss
                | Self::StreamMiss(..)
                | Self::HouseholdMiss
                | Self::Settings
                | Self::HomeMiss
                | Self::Wildcard
        )
    }

    /// Returns the connections over which the forwarders ask their upstream, unless they use UDP.
    pub(crate) fn upstream_transport(self) -> Option<UpstreamTransport> {
        match self {
            Self::StreamMiss(transport, _) => Some(transport),
            Self::HomeMiss | Self::HomeMix => Some(UpstreamTransport::Tls),
            _ => None,
        }
    }

    /// Returns whether the queries have an OPT record.
    pub(crate) fn uses_edns(self) -> bool {
        matches!(self, Self::Edns | Self::Zone | Self::Nxdomain)
    }

    /// Returns whether the part measures latency.
    pub(crate) fn is_timed(self) -> bool {
        matches!(self, Self::Latency | Self::Churn)
    }

    /// Returns the part's names: `requested` many, unless the part fixes the number.
    pub(crate) fn names(self, requested: u32) -> NameSet {
        NameSet::new(match self {
            Self::Large | Self::Churn => MANY_NAMES,
            // The cache of the home set-up has its default size.
            Self::HomeMix => requested / 5,
            _ => requested,
        })
    }

    /// Returns the number of rounds, scaled from `requested`.
    pub(crate) fn rounds(self, requested: u32) -> u32 {
        match self {
            // Slow responses are rare, and there is only one server to measure.
            Self::Churn => requested * 3,
            // Each round takes a second or two.
            Self::Tls | Self::Https | Self::Quic | Self::Handshake => requested.div_ceil(5),
            _ => requested,
        }
    }

    /// Returns the encrypted transport that the servers offer, if any.
    pub(crate) fn encryption(self) -> Option<EncryptedTransport> {
        match self {
            Self::Tls | Self::Handshake => Some(EncryptedTransport::Tls),
            Self::Https => Some(EncryptedTransport::Https),
            Self::Quic => Some(EncryptedTransport::Quic),
            _ => None,
        }
    }

    /// Returns the load shape. `pause` is the query interval of open-loop loads.
    pub(crate) fn shape(self, pause: Duration) -> LoadShape {
        match self {
            Self::Few => LoadShape::Few,
            Self::Tcp => LoadShape::Tcp,
            Self::StreamMiss(_, concurrency) => LoadShape::Sockets(concurrency as usize),
            Self::Tls => LoadShape::Encrypted(EncryptedTransport::Tls),
            Self::Https => LoadShape::Encrypted(EncryptedTransport::Https),
            Self::Quic => LoadShape::Encrypted(EncryptedTransport::Quic),
            Self::HomeMiss => LoadShape::Sockets(1),
            Self::Connections => LoadShape::Connections,
            Self::Handshake => LoadShape::Handshakes,
            Self::Latency => LoadShape::Paced(pause),
            Self::Churn => LoadShape::Stamped(pause),
            _ => LoadShape::Many,
        }
    }

    /// Returns the names to query in `round`.
    pub(crate) fn selection(self, names: &NameSet, round: u32) -> NameSelection {
        match self {
            _ if self.has_new_names() => NameSelection::Unknown(round),
            Self::Nxdomain => NameSelection::Absent(names.count()),
            Self::HomeMix => NameSelection::Mixed(names.count()),
            Self::Alias => NameSelection::Only(names::ALIAS),
            Self::LoadBalance => NameSelection::Only(names::BALANCED),
            Self::Dns64 => NameSelection::Translated(names.count()),
            _ => NameSelection::Known(names.count()),
        }
    }

    /// Returns a name that the servers resolve, and its address.
    pub(crate) fn sample(self, names: &NameSet) -> (String, Ipv4Addr) {
        match self {
            _ if self.has_new_names() => (names::below_wildcard(9_999, 0), names::WILDCARD_ADDRESS),
            Self::Alias => (names::ALIAS.to_owned(), names::address(0)),
            Self::Template | Self::FixedTemplate => (names::owner(1), names::address(1)),
            _ => names.sample(),
        }
    }
}

/// The number of names in the large parts.
const MANY_NAMES: u32 = 100_000;
