//! The address and encryption of an upstream.

use std::fmt;
use std::net::SocketAddr;

use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::ServerName;

use crate::question::UpstreamProtocol;
use crate::upstream::error::{ExchangeError, ExchangeErrorKind, UpstreamExchangeStep};
use crate::{DohPath, Transport, UpstreamTransport};

/// One address of an upstream, and the encryption used to query it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct UpstreamTarget {
    pub(crate) addr: SocketAddr,
    pub(crate) encryption: UpstreamEncryption,
}

/// The encryption of the transport to an upstream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum UpstreamEncryption {
    /// Plain UDP and TCP.
    None,
    /// DNS over TLS (RFC 7858).
    Tls(TlsPeer),
    /// DNS over HTTPS (RFC 8484).
    Https(TlsPeer, DohPath),
}

/// The server name that an upstream's certificate must match, and the TLS connector that verifies
/// it.
///
/// Including the connector makes it impossible to configure encryption without one.
#[derive(Clone)]
pub(crate) struct TlsPeer {
    /// The name that the certificate must be valid for.
    pub(crate) server_name: ServerName<'static>,
    /// The trusted CAs, our client certificate and the session cache.
    pub(crate) connector: TlsConnector,
    /// A hash of the connector's certificates.
    pub(crate) certificates_hash: u64,
}

impl UpstreamTarget {
    /// Creates a target without encryption.
    pub(crate) fn plain(addr: SocketAddr) -> Self {
        Self {
            addr,
            encryption: UpstreamEncryption::None,
        }
    }

    pub(crate) fn is_encrypted(&self) -> bool {
        self.encryption != UpstreamEncryption::None
    }

    /// Returns the error for a response that is missing or of no use.
    pub(crate) fn read_error(
        &self,
        transport: Transport,
        cause: ExchangeErrorKind,
    ) -> ExchangeError {
        ExchangeError {
            step: UpstreamExchangeStep::Read,
            protocol: self.protocol(transport),
            local: None,
            peer: self.addr,
            cause,
        }
    }

    /// Returns the protocol of a query over `transport`.
    pub(crate) fn protocol(&self, transport: Transport) -> UpstreamProtocol {
        match (&self.encryption, transport) {
            (UpstreamEncryption::None, Transport::Udp) => UpstreamProtocol::Udp,
            (UpstreamEncryption::None, Transport::Tcp) => UpstreamProtocol::Tcp,
            (UpstreamEncryption::Tls(_), _) => UpstreamProtocol::Tls,
            (UpstreamEncryption::Https(..), _) => UpstreamProtocol::Https,
        }
    }
}

impl UpstreamEncryption {
    /// Returns the TLS peer, or `None` for plain text.
    pub(crate) fn peer(&self) -> Option<&TlsPeer> {
        match self {
            Self::None => None,
            Self::Tls(peer) | Self::Https(peer, _) => Some(peer),
        }
    }

    /// Returns the transport, for status output.
    pub(crate) fn via(&self) -> UpstreamTransport {
        match self {
            Self::None => UpstreamTransport::Plain,
            Self::Tls(_) => UpstreamTransport::Tls,
            Self::Https(..) => UpstreamTransport::Https,
        }
    }
}

// Connectors cannot be compared, so the hash stands for them.
impl PartialEq for TlsPeer {
    fn eq(&self, other: &Self) -> bool {
        self.server_name == other.server_name && self.certificates_hash == other.certificates_hash
    }
}

impl Eq for TlsPeer {}

impl fmt::Debug for TlsPeer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("TlsPeer").field(&self.server_name).finish()
    }
}
