//! Types and constants that all transports to an upstream share.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use portolan_proto::{Message, Rcode};
use tokio::time::Instant;

use crate::upstream::stream::started::StartedStreamExchange;
use crate::upstream::udp::StartedUdpExchange;

/// The UDP payload size advertised to upstreams, in octets. It avoids fragmentation on any path
/// (RFC 9715 §3).
pub(crate) const UDP_PAYLOAD: u16 = 1232;

/// The remote address and the optional source address for exchanges with an upstream.
#[derive(Clone, Copy, Debug)]
pub(crate) struct UpstreamEndpoints {
    /// The upstream's address.
    pub(crate) peer: SocketAddr,
    /// The address to send from, or `None` to let the system choose.
    pub(crate) source: Option<IpAddr>,
}

/// The time at which an exchange gives up.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ExchangeDeadline {
    /// The deadline if the exchange need not wait for a handshake.
    pub(crate) response: Instant,
    /// The time up to which a handshake can postpone it.
    pub(crate) latest: Instant,
}

/// An upstream's response, and whether it came over a reused socket or connection.
pub(crate) struct ExchangeResponse {
    pub(crate) message: Message,
    /// Whether the socket or connection had been used before.
    pub(crate) reused: bool,
}

/// An exchange that a UDP worker thread has started, and left for an async task to finish.
#[derive(Debug)]
pub(crate) enum StartedExchange {
    Udp(Box<StartedUdpExchange>),
    Stream(Box<StartedStreamExchange>),
}

impl StartedExchange {
    /// Returns the time at which the query was sent.
    pub(crate) fn started(&self) -> Instant {
        match self {
            Self::Udp(exchange) => exchange.started,
            Self::Stream(exchange) => exchange.started,
        }
    }

    /// Returns whether the query has an OPT record.
    pub(crate) fn has_edns(&self) -> bool {
        match self {
            Self::Udp(exchange) => exchange.edns,
            Self::Stream(exchange) => exchange.edns,
        }
    }

    /// Returns whether the upstream, which has now refused `refusals` datagrams, has probably refused this
    /// query.
    pub(crate) fn is_refused(&self, refusals: u64) -> bool {
        matches!(self, Self::Udp(exchange) if exchange.is_refused(refusals))
    }
}

impl ExchangeDeadline {
    /// Creates a deadline that no handshake postpones.
    pub(crate) fn fixed(at: Instant) -> Self {
        Self {
            response: at,
            latest: at,
        }
    }
}

impl UpstreamEndpoints {
    /// Returns the local address to bind, with port 0.
    pub(crate) fn local(&self) -> SocketAddr {
        let unspecified = || match self.peer {
            SocketAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
            SocketAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
        };
        SocketAddr::new(self.source.unwrap_or_else(unspecified), 0)
    }
}

/// Returns whether a response code says something about the name, rather than only about the
/// upstream (RFC 6895 §2.3). YXDOMAIN is returned for a name that a DNAME makes too long (RFC 6672
/// §2.2).
pub(crate) fn is_usable_rcode(rcode: Rcode) -> bool {
    matches!(rcode, Rcode::NOERROR | Rcode::NXDOMAIN | Rcode::YXDOMAIN)
}
