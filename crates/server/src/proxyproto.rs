//! The `proxyproto` directive: proxies in front tell who their clients are.

mod header;

use std::net::IpAddr;
use std::net::SocketAddr;

use portolan_forward::AllowedClients;

use self::header::ParsedProxyHeader;
use crate::Families;

/// Who may tell the addresses of clients.
#[derive(Clone, Debug)]
pub struct TrustedProxies {
    /// Those that are believed.
    pub allowed: AllowedClients,
    /// What is done with a header of anybody else.
    pub others: ProxyPolicy,
}

/// What is done with a PROXY header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProxyPolicy {
    /// It is believed.
    Use,
    /// It is taken off, and its sender is the client.
    Ignore,
    /// Its connection is closed, its datagram dropped.
    Reject,
    /// It is not looked for.
    Skip,
}

/// What the first octets of a connection or a datagram come to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ProxyCheck {
    /// What follows is served.
    Accepted {
        /// Octets of the header; 0 without one.
        length: usize,
        /// The client, if that is not the sender.
        client: Option<SocketAddr>,
    },
    /// They are too few to tell.
    Incomplete,
    /// Nothing is served.
    Refused,
}

// === impl Proxies ===

impl TrustedProxies {
    /// Judges the first octets from `sender`, and counts a header that is not believed.
    pub(crate) fn check(&self, sender: IpAddr, octets: &[u8], families: &Families) -> ProxyCheck {
        let policy = if self.allowed.contains(sender) {
            ProxyPolicy::Use
        } else {
            self.others
        };
        let from_sender = |length| ProxyCheck::Accepted {
            length,
            client: None,
        };
        let untrusted = match (ParsedProxyHeader::read(octets), policy) {
            (_, ProxyPolicy::Skip) | (ParsedProxyHeader::Absent, _) => return from_sender(0),
            (ParsedProxyHeader::Incomplete, _) => return ProxyCheck::Incomplete,
            (ParsedProxyHeader::Complete { length, client }, ProxyPolicy::Use) => {
                return ProxyCheck::Accepted { length, client };
            }
            (ParsedProxyHeader::Complete { length, .. }, ProxyPolicy::Ignore) => {
                from_sender(length)
            }
            (ParsedProxyHeader::Complete { .. }, ProxyPolicy::Reject)
            | (ParsedProxyHeader::Malformed, _) => ProxyCheck::Refused,
        };
        families.listeners.headers_refused.inc();
        untrusted
    }
}

/// Whether a datagram begins as a PROXY header does.
pub(crate) fn has_header(datagram: &[u8]) -> bool {
    ParsedProxyHeader::read(datagram) != ParsedProxyHeader::Absent
}
