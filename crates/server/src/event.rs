//! What there is to say about one query once it is answered.

use std::net::SocketAddr;
use std::time::Duration;

use portolan_proto::Flags;
use portolan_proto::Query;
use portolan_proto::Rcode;
use portolan_proto::Rtype;

/// How a message travels.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Transport {
    /// One datagram each way.
    Udp,
    /// A stream of length-prefixed messages (RFC 7766).
    Tcp,
    /// Such a stream within TLS (RFC 7858).
    Tls,
    /// A request of HTTP and its response (RFC 8484).
    Https,
    /// A stream of QUIC for each query (RFC 9250).
    Quic,
}

/// A query and what became of it.
#[derive(Clone, Copy, Debug)]
pub struct QueryEvent<'a> {
    /// The query.
    pub query: &'a Query<'a>,
    /// Its octets.
    pub message: &'a [u8],
    /// Who asked.
    pub client: SocketAddr,
    /// Where it was received.
    pub local: SocketAddr,
    /// How it was received.
    pub transport: Transport,
    /// Response code; `None` if no response was sent.
    pub rcode: Option<Rcode>,
    /// Flags of the response.
    pub flags: Flags,
    /// The response; empty if none was sent.
    pub response: &'a [u8],
    /// Directive that answered; empty if none did.
    pub plugin: &'static str,
    /// Upstream that was asked.
    pub upstream: Option<&'a str>,
    /// From reading the query to handing over the response.
    pub duration: Duration,
}

/// Takes the queries of a server block for the query log.
pub trait QueryLog: Send + Sync {
    /// Logs one query. Must not block.
    fn log(&self, event: &QueryEvent<'_>);
}

/// Takes the errors of a server block.
pub trait ErrorLog: Send + Sync {
    /// Reports one failed query, the code it was answered with, and the
    /// reason. Must not block.
    fn report(&self, query: &Query<'_>, rcode: Rcode, reason: &str);
}

/// Takes what the local layers of a server block say of names.
pub trait LookupLog: Send + Sync {
    /// A name of a query was looked up; `plugin` is the directive of the layer
    /// that knows it. Must not block.
    fn record_lookup(&self, qtype: Rtype, plugin: Option<&'static str>);
}

// === impl Transport ===

impl Transport {
    /// How many there are.
    pub(crate) const COUNT: usize = Self::Quic as usize + 1;

    /// As logs and metrics spell it.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Udp => "udp",
            Self::Tcp => "tcp",
            Self::Tls => "tls",
            Self::Https => "https",
            Self::Quic => "quic",
        }
    }

    /// Whether a response may be several messages, as that of a transfer is.
    pub(crate) fn carries_transfers(self) -> bool {
        matches!(self, Self::Tcp | Self::Tls | Self::Quic)
    }

    /// Whether messages are encrypted, here or up to a proxy.
    pub(crate) fn is_encrypted(self) -> bool {
        matches!(self, Self::Tls | Self::Https | Self::Quic)
    }
}
