//! What TLS to an upstream needs: whom to trust, and who we are.
//!
//! The profile is the strict one of RFC 8310 §5: an upstream has to prove its
//! name by a certificate that a trusted authority vouches for, or it is not
//! asked. There is no way around that, and none to the clear.

use std::sync::Arc;

use portolan_transport::IdentityPaths;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::client::Resumption;

use crate::StanzaBuildError;
use crate::UpstreamTlsConfig;

/// Sessions that are kept for resumption: some for each upstream of a stanza.
const SESSION_CACHE_SIZE: usize = 128;

/// The TLS of one stanza. Its upstreams share the sessions to be resumed.
#[derive(Clone)]
pub(crate) struct TlsConnectors {
    /// For DNS over TLS.
    pub(crate) dns: TlsConnector,
    /// For DNS over HTTPS, which is HTTP/2 only.
    pub(crate) https: TlsConnector,
}

// === impl Connectors ===

impl TlsConnectors {
    /// Reads the files of a stanza.
    ///
    /// # Errors
    ///
    /// If a file is missing or cannot be used, which the error names, or if
    /// this system trusts nobody and the stanza does not say whom to trust.
    pub(crate) fn read(config: &UpstreamTlsConfig) -> Result<Self, StanzaBuildError> {
        let authorities = match &config.authority {
            Some(path) => portolan_transport::authorities(path)?,
            None => {
                portolan_transport::system_authorities()?.ok_or(StanzaBuildError::NoAuthorities)?
            }
        };
        let identity = config
            .identity
            .as_ref()
            .map(|(certificate, key)| IdentityPaths { certificate, key });
        let mut client = portolan_transport::client_config(authorities, identity)?;
        client.resumption = Resumption::in_memory_sessions(SESSION_CACHE_SIZE);
        let mut https = client.clone();
        // RFC 8484 §5.2: HTTP/2 is the least version.
        https.alpn_protocols = vec![b"h2".to_vec()];
        https.resumption = Resumption::in_memory_sessions(SESSION_CACHE_SIZE);
        Ok(Self {
            dns: TlsConnector::from(Arc::new(client)),
            https: TlsConnector::from(Arc::new(https)),
        })
    }
}

impl std::fmt::Debug for TlsConnectors {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Connectors").finish_non_exhaustive()
    }
}
