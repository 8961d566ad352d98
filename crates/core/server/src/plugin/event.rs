//! The record of a finished query, and the traits of the logs that receive it.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use portolan_proto::{
    BlockSign, ExtendedDnsError, Flags, Message, Name, Qname, Query, Rcode, Rtype,
};

use crate::{Answerer, DnsRequest, PublicAlias};

/// The transport protocol of a DNS message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Transport {
    /// One datagram each way.
    Udp,
    /// A stream of length-prefixed messages (RFC 7766).
    Tcp,
    /// A stream of length-prefixed messages inside TLS (RFC 7858).
    Tls,
    /// An HTTP request and its response (RFC 8484).
    Https,
    /// One QUIC stream for each query (RFC 9250).
    Quic,
}

/// A finished query with its response, as passed to the query log.
#[derive(Clone, Copy, Debug)]
pub struct QueryEvent<'a> {
    /// The parsed query.
    pub query: &'a Query<'a>,
    /// The query in wire format.
    pub message: &'a [u8],
    /// The client's address and port.
    pub client: SocketAddr,
    /// The local address and port that received the query.
    pub local: SocketAddr,
    /// The transport over which the query arrived.
    pub transport: Transport,
    /// Response code; `None` if no response was sent.
    pub rcode: Option<Rcode>,
    /// Flags of the response.
    pub flags: Flags,
    /// The response; empty if none was sent.
    pub response: &'a [u8],
    /// The part of the server block that answered.
    pub answerer: Answerer,
    /// The upstream that answered, if the query was forwarded.
    pub upstream: Option<&'a str>,
    /// The extended DNS error, also if the client does not use EDNS and so did not receive it.
    pub ede: Option<ExtendedDnsError>,
    /// Why the query was blocked, if it was.
    pub blocked: Option<&'a BlockReason>,
    /// The sign that an upstream has blocked the name, also if its answer came from the cache.
    pub upstream_block: Option<BlockSign>,
    /// Whether the forward policy replaced the name with an alias, as safe search does.
    pub has_policy_alias: bool,
    /// Whether the server itself answered for a name that it does not forward, such as a special-use name.
    pub is_withheld: bool,
    /// The time from reading the query to handing off the response.
    pub duration: Duration,
}

/// The reason why a query is blocked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BlockReason {
    /// The name of the list or rule. Clients see it as the text of the extended DNS error.
    pub list: Arc<str>,
    /// The CNAME target that matched, or `None` if the queried name or an address did.
    pub target: Option<Name>,
}

/// A cause of blocking other than a list. Its name takes the place of [`BlockReason::list`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UnlistedCause {
    /// A `deny` line in the configuration.
    Configured,
    /// A rule that was added at run time.
    Runtime,
    /// The client's group is offline.
    Offline,
    /// The answer has a private address.
    Rebinding,
    /// An upstream has blocked the name.
    Upstream,
}

impl UnlistedCause {
    /// Returns the name, which is stored in query logs and is a label of a metric.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Configured => "deny",
            Self::Runtime => "run-time rule",
            Self::Offline => "offline",
            Self::Rebinding => "rebind_protection",
            Self::Upstream => "upstream",
        }
    }

    /// Returns the cause that has this name.
    pub fn named(name: &str) -> Option<Self> {
        let all = [
            Self::Configured,
            Self::Runtime,
            Self::Offline,
            Self::Rebinding,
            Self::Upstream,
        ];
        all.into_iter().find(|cause| cause.name() == name)
    }
}

/// A sink for the finished queries of a server block, used by the `log` directive.
pub trait QueryLog: Send + Sync {
    /// Logs one query. Must not block.
    fn log(&self, event: &QueryEvent<'_>);

    /// Notes an alias in a forwarded `answer` whose target this server resolves differently. It may be
    /// called several times for one query.
    fn log_public_alias(&self, _alias: &PublicAlias, _answer: &Message) {}
}

/// A sink for the failed queries of a server block, used by the `errors` directive.
pub trait ErrorLog: Send + Sync {
    /// Reports one failed query, the code it was answered with, and the reason. `name` is `None` if
    /// it is [excluded](crate::QueryExclusion). Must not block.
    fn report(&self, name: Option<&Qname>, qtype: Rtype, rcode: Rcode, reason: &str);
}

/// A sink for the results of a server block's lookups in the record table.
pub trait LookupLog: Send + Sync {
    /// Records one record table lookup. `plugin` is the directive that provides the name, or `None`
    /// if the name was not found. Must not block.
    fn record_lookup(&self, qtype: Rtype, plugin: Option<&'static str>);
}

impl<'a> QueryEvent<'a> {
    /// Returns the query as filters and stages have seen it.
    #[inline]
    pub fn request(&self) -> DnsRequest<'a> {
        DnsRequest {
            query: self.query,
            client: self.client,
            local: self.local,
            transport: self.transport,
        }
    }

    /// Returns the label `plugin` of the response's metrics, from which `status` takes its shares.
    #[inline]
    pub(crate) fn counted_directive(&self) -> &'static str {
        // Neither the cache nor an upstream has supplied this answer.
        if self.is_withheld {
            "local"
        } else {
            self.answerer.name()
        }
    }
}

impl Transport {
    /// The number of variants.
    pub(crate) const COUNT: usize = Self::Quic as usize + 1;

    /// Returns the transport's name as used in logs and metrics.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Udp => "udp",
            Self::Tcp => "tcp",
            Self::Tls => "tls",
            Self::Https => "https",
            Self::Quic => "quic",
        }
    }

    /// Returns whether the transport can carry a multi-message response, as zone transfers need.
    pub(crate) fn carries_transfers(self) -> bool {
        matches!(self, Self::Tcp | Self::Tls | Self::Quic)
    }

    /// Returns whether the client's messages are encrypted, either up to this server or up to a
    /// proxy.
    pub(crate) fn is_encrypted(self) -> bool {
        matches!(self, Self::Tls | Self::Https | Self::Quic)
    }
}
