//! Address and protection of an upstream.

use std::fmt;
use std::net::SocketAddr;

use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::ServerName;

use crate::Transport;

/// One address of an upstream, and the transport it is asked over.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct UpstreamTarget {
    /// Address and port.
    pub(crate) addr: SocketAddr,
    /// Whether the upstream is asked in the clear, over TLS or over HTTPS.
    pub(crate) encryption: UpstreamEncryption,
}

/// Protection against others who read along, or answer instead.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum UpstreamEncryption {
    /// Nothing: UDP and TCP.
    None,
    /// DNS over TLS (RFC 7858).
    Tls(TlsPeer),
    /// DNS over HTTPS (RFC 8484).
    Https(TlsPeer),
}

/// What an upstream has to prove, and to whom.
///
/// The connector is a part of it, so that there is no protection without one.
#[derive(Clone)]
pub(crate) struct TlsPeer {
    /// Name of the upstream.
    pub(crate) server_name: ServerName<'static>,
    /// Whom to trust, who we are, sessions to be resumed.
    pub(crate) connector: TlsConnector,
}

// === impl Target ===

impl UpstreamTarget {
    /// A target that is asked in the clear.
    pub(crate) fn plain(addr: SocketAddr) -> Self {
        Self {
            addr,
            encryption: UpstreamEncryption::None,
        }
    }

    /// Whether nobody can read along.
    pub(crate) fn is_encrypted(&self) -> bool {
        self.encryption != UpstreamEncryption::None
    }

    /// The network in logs: `udp`, `tcp`, `tcp-tls` or `https`.
    pub(crate) fn network(&self, transport: Transport) -> &'static str {
        match (&self.encryption, transport) {
            (UpstreamEncryption::None, Transport::Udp) => "udp",
            (UpstreamEncryption::None, Transport::Tcp) => "tcp",
            (UpstreamEncryption::Tls(_), _) => "tcp-tls",
            (UpstreamEncryption::Https(_), _) => "https",
        }
    }
}

// === impl Protection ===

impl UpstreamEncryption {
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
impl PartialEq for TlsPeer {
    fn eq(&self, other: &Self) -> bool {
        self.server_name == other.server_name
    }
}

impl Eq for TlsPeer {}

impl fmt::Debug for TlsPeer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Proof").field(&self.server_name).finish()
    }
}
