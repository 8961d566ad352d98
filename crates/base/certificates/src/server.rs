//! The server-side TLS configuration, and certificate selection for each connection.

use std::iter::repeat;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use portolan_runtime::clock::wall_time;
use tokio_rustls::rustls;
use tokio_rustls::rustls::crypto::ring::kx_group;
use tokio_rustls::rustls::crypto::{CryptoProvider, ring};
use tokio_rustls::rustls::server::{
    ClientHello, ResolvesServerCert, VerifierBuilderError, WebPkiClientVerifier,
};
use tokio_rustls::rustls::sign::CertifiedKey;
use tokio_rustls::rustls::{RootCertStore, ServerConfig};

use crate::key_log::KeyLogFile;
use crate::{CertificateStore, ServerCertificate};

/// The TLS configuration and certificates of one listener.
#[derive(Debug)]
pub struct ServerTls {
    /// The certificates, in the order of the configuration.
    stores: Arc<[Arc<CertificateStore>]>,
    /// The base configuration, which is cloned for each connection.
    config: ServerConfig,
}

/// The settings for verifying client certificates (mutual TLS).
#[derive(Debug)]
pub struct ClientAuth {
    /// The CAs that issue client certificates.
    pub authorities: RootCertStore,
    /// Whether clients without a certificate are accepted too.
    pub is_optional: bool,
}

/// The error for a server TLS configuration that cannot be built.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum TlsSetupError {
    /// rustls failed, for example because the system provides no randomness.
    #[error(transparent)]
    Rustls(#[from] rustls::Error),
    /// There is no usable CA for verifying clients.
    #[error("clients cannot be verified")]
    ClientVerifier(#[from] VerifierBuilderError),
}

/// A rustls resolver that selects the certificate for one connection.
#[derive(Debug)]
struct CertificateResolver {
    stores: Arc<[Arc<CertificateStore>]>,
    /// The address that the client has connected to, which rustls does not know.
    address: Option<IpAddr>,
}

impl ServerTls {
    /// Builds a configuration that serves the certificates of `stores` and optionally verifies
    /// clients.
    ///
    /// # Errors
    ///
    /// See [`TlsSetupError`].
    pub fn new(
        stores: Vec<Arc<CertificateStore>>,
        clients: Option<ClientAuth>,
    ) -> Result<Self, TlsSetupError> {
        let provider = Arc::new(CryptoProvider {
            // Most clients send a key share for one of these in their first message; any other group
            // costs a round trip.
            kx_groups: vec![kx_group::X25519, kx_group::SECP256R1],
            ..portolan_client::crypto_provider()
        });
        let verifier = match clients {
            None => WebPkiClientVerifier::no_client_auth(),
            Some(ClientAuth {
                authorities,
                is_optional,
            }) => {
                let authorities = Arc::new(authorities);
                let provider = Arc::clone(&provider);
                let verifier = WebPkiClientVerifier::builder_with_provider(authorities, provider);
                if is_optional {
                    verifier.allow_unauthenticated().build()?
                } else {
                    verifier.build()?
                }
            }
        };
        let stores: Arc<[_]> = stores.into();
        let resolver = CertificateResolver {
            stores: Arc::clone(&stores),
            address: None,
        };
        let mut config = ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()?
            .with_client_cert_verifier(verifier)
            .with_cert_resolver(Arc::new(resolver));
        // Phones reconnect for nearly every query. A session ticket saves a signature and needs no
        // per-client state on the server. The ticket keys rotate every six hours.
        config.ticketer = ring::Ticketer::new()?;
        // RFC 9250 §7.1: early data can be replayed to learn what was queried.
        config.max_early_data_size = 0;
        Ok(Self { stores, config })
    }

    /// Appends the secrets of each connection to a file.
    pub fn log_keys(&mut self, file: Arc<KeyLogFile>) {
        self.config.key_log = file;
    }

    /// Returns the configuration for a connection to the local `address`. If the client offers ALPN
    /// protocols, one must be in `protocols`.
    pub fn config(&self, address: IpAddr, protocols: &[&str]) -> Arc<ServerConfig> {
        let mut config = self.config.clone();
        config.alpn_protocols = protocols
            .iter()
            .map(|name| name.as_bytes().to_vec())
            .collect();
        config.cert_resolver = Arc::new(CertificateResolver {
            stores: Arc::clone(&self.stores),
            address: Some(address),
        });
        Arc::new(config)
    }

    /// Returns the certificate that is presented to a client that sends the SNI `name` and connects
    /// to `address`.
    pub fn certificate(
        &self,
        name: Option<&str>,
        address: Option<IpAddr>,
    ) -> Option<Arc<ServerCertificate>> {
        choose(&self.stores, name, address)
    }
}

impl ResolvesServerCert for CertificateResolver {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let chosen = choose(&self.stores, hello.server_name(), self.address)?;
        chosen.is_used.store(true, Ordering::Relaxed);
        Some(Arc::clone(&chosen.key))
    }
}

/// Selects a certificate that covers the name, else one that covers the address, else the first.
///
/// Proxies keep the certificates of former issuers, and their files do not say which issuer is in use.
/// So among equals, one that clients can accept comes first. Then, as in Caddy, the exact name comes
/// before a wildcard, and the newest of a proxy's certificates before the others.
fn choose(
    stores: &[Arc<CertificateStore>],
    name: Option<&str>,
    address: Option<IpAddr>,
) -> Option<Arc<ServerCertificate>> {
    let now = wall_time();
    stores
        .iter()
        .enumerate()
        .flat_map(|(position, store)| repeat(position).zip(store.certificates()))
        .min_by_key(|(position, certificate)| {
            let has_name = name.is_some_and(|name| certificate.has_name(name));
            let has_exact_name = name.is_some_and(|name| certificate.has_exact_name(name));
            let fits = has_name || address.is_some_and(|address| certificate.has_address(address));
            (
                !has_name,
                !fits,
                certificate.defects(now),
                !has_exact_name,
                *position,
                // The default certificate must not change with each renewal of another site.
                fits.then(|| certificate.age()),
            )
        })
        .map(|(_, certificate)| certificate)
}

#[cfg(test)]
mod tests;
