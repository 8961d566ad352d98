//! Address and protection of an upstream.

use std::fmt;
use std::net::SocketAddr;

use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::ServerName;

use crate::Transport;

/// One address of an upstream, and the transport it is asked over.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Target {
    /// Address and port.
    pub(crate) addr: SocketAddr,
    /// Whether the upstream is asked in the clear, over TLS or over HTTPS.
    pub(crate) protection: Protection,
}

/// Protection against others who read along, or answer instead.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Protection {
    /// Nothing: UDP and TCP.
    None,
    /// DNS over TLS (RFC 7858).
    Tls(Proof),
    /// DNS over HTTPS (RFC 8484).
    Https(Proof),
}

/// What an upstream has to prove, and to whom.
///
/// The connector is a part of it, so that there is no protection without one.
#[derive(Clone)]
pub(crate) struct Proof {
    /// Name of the upstream.
    pub(crate) server_name: ServerName<'static>,
    /// Whom to trust, who we are, sessions to be resumed.
    pub(crate) connector: TlsConnector,
}

// === impl Target ===

impl Target {
    /// A target that is asked in the clear.
    pub(crate) fn plain(addr: SocketAddr) -> Self {
        Self {
            addr,
            protection: Protection::None,
        }
    }

    /// Whether nobody can read along.
    pub(crate) fn is_encrypted(&self) -> bool {
        self.protection != Protection::None
    }

    /// The network in logs: `udp`, `tcp`, `tcp-tls` or `https`.
    pub(crate) fn network(&self, transport: Transport) -> &'static str {
        match (&self.protection, transport) {
            (Protection::None, Transport::Udp) => "udp",
            (Protection::None, Transport::Tcp) => "tcp",
            (Protection::Tls(_), _) => "tcp-tls",
            (Protection::Https(_), _) => "https",
        }
    }
}

// === impl Protection ===

impl Protection {
    /// Returns the transport that the list of upstreams shows.
    pub(crate) fn via(&self) -> &'static str {
        match self {
            Self::None => "udp",
            Self::Tls(_) => "tls",
            Self::Https(_) => "https",
        }
    }
}

// === impl Proof ===

// The connector is that of the stanza.
impl PartialEq for Proof {
    fn eq(&self, other: &Self) -> bool {
        self.server_name == other.server_name
    }
}

impl Eq for Proof {}

impl fmt::Debug for Proof {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Proof").field(&self.server_name).finish()
    }
}
