//! The TLS client configuration for upstreams.
//!
//! It follows the strict profile of RFC 8310 §5: an upstream is queried only if it presents a
//! certificate for its name from a trusted authority. Verification cannot be disabled, and there is
//! no fallback to plain text.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::Arc;

use portolan_client::CertificateKeyPaths;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::client::Resumption;

use crate::{StanzaBuildError, UpstreamTlsConfig};

/// The size of the TLS session cache, which allows several sessions for each upstream of a
/// `forward` directive.
const SESSION_CACHE_SIZE: usize = 128;

/// The TLS connectors of one `forward` directive, whose upstreams share the connectors' session
/// caches.
#[derive(Clone)]
pub(crate) struct TlsConnectors {
    /// The connector for DNS over TLS.
    pub(crate) dns: TlsConnector,
    /// The connector for DNS over HTTPS, which offers only HTTP/2.
    pub(crate) https: TlsConnector,
    /// A hash of the trusted CAs and our client certificate. A reload keeps connections only if it
    /// stays the same.
    pub(crate) certificates_hash: u64,
}

impl TlsConnectors {
    /// Loads the certificate files of a `forward` directive.
    ///
    /// # Errors
    ///
    /// Fails, naming the file, if one is missing or unusable. Also fails if neither the directive
    /// nor the system provides trusted CAs.
    pub(crate) fn read(config: &UpstreamTlsConfig) -> Result<Self, StanzaBuildError> {
        let authorities = match &config.authority {
            Some(path) => portolan_client::authorities(path)?,
            None => {
                portolan_client::system_authorities()?.ok_or(StanzaBuildError::NoAuthorities)?
            }
        };
        let identity = config
            .identity
            .as_ref()
            .map(|(certificate, key)| CertificateKeyPaths { certificate, key });

        let mut hasher = DefaultHasher::new();
        authorities.roots.hash(&mut hasher);
        let mut client = portolan_client::client_config(authorities, identity)?;
        let all_schemes = client.crypto_provider().signature_verification_algorithms;
        let resolver = &client.client_auth_cert_resolver;
        let client_key = resolver.resolve(&[], &all_schemes.supported_schemes());
        client_key.as_ref().map(|key| &key.cert).hash(&mut hasher);

        client.resumption = Resumption::in_memory_sessions(SESSION_CACHE_SIZE);
        let mut https = client.clone();
        // RFC 8484 §5.2: HTTP/2 is the minimum version.
        https.alpn_protocols = vec![b"h2".to_vec()];
        https.resumption = Resumption::in_memory_sessions(SESSION_CACHE_SIZE);
        Ok(Self {
            dns: TlsConnector::from(Arc::new(client)),
            https: TlsConnector::from(Arc::new(https)),
            certificates_hash: hasher.finish(),
        })
    }
}

impl std::fmt::Debug for TlsConnectors {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("TlsConnectors").finish_non_exhaustive()
    }
}
