//! The `proxyproto` directive: proxies in front tell who their clients are.

mod header;

use std::net::IpAddr;
use std::net::SocketAddr;

use portolan_forward::Clients;

use self::header::Header;
use crate::Families;

/// Who may tell the addresses of clients.
#[derive(Clone, Debug)]
pub struct Proxies {
    /// Those that are believed.
    pub allowed: Clients,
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
pub(crate) enum Opening {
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

impl Proxies {
    /// Judges the first octets from `sender`, and counts a header that is not believed.
    pub(crate) fn open(&self, sender: IpAddr, octets: &[u8], families: &Families) -> Opening {
        let policy = if self.allowed.contain(sender) {
            ProxyPolicy::Use
        } else {
            self.others
        };
        let of_sender = |length| Opening::Accepted {
            length,
            client: None,
        };
        let disbelieved = match (Header::read(octets), policy) {
            (_, ProxyPolicy::Skip) | (Header::Absent, _) => return of_sender(0),
            (Header::Incomplete, _) => return Opening::Incomplete,
            (Header::Whole { length, client }, ProxyPolicy::Use) => {
                return Opening::Accepted { length, client };
            }
            (Header::Whole { length, .. }, ProxyPolicy::Ignore) => of_sender(length),
            (Header::Whole { .. }, ProxyPolicy::Reject) | (Header::Malformed, _) => {
                Opening::Refused
            }
        };
        families.listeners.headers_refused.inc();
        disbelieved
    }
}

/// Whether a datagram begins as a PROXY header does.
pub(crate) fn has_header(datagram: &[u8]) -> bool {
    Header::read(datagram) != Header::Absent
}
