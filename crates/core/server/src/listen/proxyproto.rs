//! The PROXY protocol: takes client addresses from the headers of trusted proxies.

mod header;
pub mod setup;

use std::net::{IpAddr, SocketAddr};
use std::sync::LazyLock;

use portolan_forward::AllowedClients;

use self::header::ParsedProxyHeader;
use self::setup::{ProxyHeaderPolicy, TrustedProxies};
use crate::ServerMetrics;

/// The result of checking the start of a connection or datagram for a PROXY protocol header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ProxyHeaderVerdict {
    /// The connection or datagram is accepted. Its DNS data starts after the PROXY header, if there
    /// is one.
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
    /// Returns whether `sender` is a trusted proxy.
    pub(crate) fn trusts(&self, sender: IpAddr) -> bool {
        static PRIVATE: LazyLock<AllowedClients> = LazyLock::new(AllowedClients::default);
        match &self.allowed {
            Some(allowed) => allowed.contains(sender),
            None => PRIVATE.contains(sender),
        }
    }

    /// Checks the first octets from `sender` for a PROXY protocol header. Malformed and untrusted
    /// headers are counted in the metrics.
    pub(crate) fn check(
        &self,
        sender: IpAddr,
        octets: &[u8],
        families: &ServerMetrics,
    ) -> ProxyHeaderVerdict {
        let policy = if self.trusts(sender) {
            ProxyHeaderPolicy::Use
        } else {
            self.others
        };
        let from_sender = |length| ProxyHeaderVerdict::Accepted {
            length,
            client: None,
        };
        let untrusted = match (ParsedProxyHeader::read(octets), policy) {
            (_, ProxyHeaderPolicy::Skip) | (ParsedProxyHeader::Absent, _) => return from_sender(0),
            (ParsedProxyHeader::Incomplete, _) => return ProxyHeaderVerdict::Incomplete,
            (ParsedProxyHeader::Complete { length, client }, ProxyHeaderPolicy::Use) => {
                return ProxyHeaderVerdict::Accepted { length, client };
            }
            (ParsedProxyHeader::Complete { length, .. }, ProxyHeaderPolicy::Ignore) => {
                from_sender(length)
            }
            (ParsedProxyHeader::Complete { .. }, ProxyHeaderPolicy::Reject)
            | (ParsedProxyHeader::Malformed, _) => ProxyHeaderVerdict::Refused,
        };
        families.listeners.headers_refused.inc();
        untrusted
    }
}

/// Returns whether a datagram starts like a PROXY protocol header.
pub(crate) fn has_header(datagram: &[u8]) -> bool {
    ParsedProxyHeader::read(datagram) != ParsedProxyHeader::Absent
}
