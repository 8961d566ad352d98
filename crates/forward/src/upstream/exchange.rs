//! What all transports to an upstream have in common.

use std::net::IpAddr;
use std::net::Ipv4Addr;
use std::net::Ipv6Addr;
use std::net::SocketAddr;

use portolan_proto::Message;
use portolan_proto::Rcode;

/// UDP payload that is offered to upstreams, in octets: what passes any path
/// without fragments (RFC 9715 §3).
pub(crate) const UDP_PAYLOAD: u16 = 1232;

/// The two ends of an exchange.
#[derive(Clone, Copy, Debug)]
pub(crate) struct UpstreamEndpoints {
    /// The upstream.
    pub(crate) peer: SocketAddr,
    /// Address to send from; `None` leaves it to the system.
    pub(crate) source: Option<IpAddr>,
}

/// The response to a query.
pub(crate) struct ExchangeResponse {
    /// The response.
    pub(crate) message: Message,
    /// Whether the socket or connection had been used before.
    pub(crate) reused: bool,
}

// === impl Link ===

impl UpstreamEndpoints {
    /// The local address to bind: any port.
    pub(crate) fn local(&self) -> SocketAddr {
        let unspecified = || match self.peer {
            SocketAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
            SocketAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
        };
        SocketAddr::new(self.source.unwrap_or_else(unspecified), 0)
    }
}

/// Whether an answer with this code says something about the name, or about the
/// upstream alone: RFC 6895 §2.3 has codes for queries, and others. YXDOMAIN is
/// that of a name which DNAME makes too long (RFC 6672 §2.2).
pub(crate) fn is_usable_rcode(rcode: Rcode) -> bool {
    matches!(rcode, Rcode::NOERROR | Rcode::NXDOMAIN | Rcode::YXDOMAIN)
}
