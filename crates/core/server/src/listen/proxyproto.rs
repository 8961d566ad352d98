//! The `proxyproto` directive: takes client addresses from the PROXY protocol headers of trusted
//! proxies.

mod header;

use std::net::IpAddr;
use std::net::SocketAddr;

use portolan_forward::AllowedClients;

use self::header::ParsedProxyHeader;
use crate::Families;

/// The proxies whose PROXY protocol headers are trusted, and the policy for other senders.
#[derive(Clone, Debug)]
pub struct TrustedProxies {
    /// The address ranges of the trusted proxies.
    pub allowed: AllowedClients,
    /// The policy for headers from any other sender.
    pub others: ProxyPolicy,
}

/// The treatment of a PROXY protocol header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProxyPolicy {
    /// Trust the client address in the header.
    Use,
    /// Strip the header and treat its sender as the client.
    Ignore,
    /// Close the connection or drop the datagram.
    Reject,
    /// Do not look for a header.
    Skip,
}

/// The result of checking the start of a connection or datagram for a PROXY protocol header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ProxyCheck {
    /// The data after the header, if any, is served.
    Accepted {
        /// The length of the header in octets; 0 if there is none.
        length: usize,
        /// The client's address, if it is not the sender's.
        client: Option<SocketAddr>,
    },
    /// More octets are needed to decide.
    Incomplete,
    /// The connection or datagram is rejected.
    Refused,
}

impl TrustedProxies {
    /// Checks the first octets from `sender` for a PROXY protocol header. Malformed and untrusted
    /// headers are counted in the metrics.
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

/// Returns whether a datagram starts like a PROXY protocol header.
pub(crate) fn has_header(datagram: &[u8]) -> bool {
    ParsedProxyHeader::read(datagram) != ParsedProxyHeader::Absent
}
