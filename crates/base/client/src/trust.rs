//! Shared TLS configurations for one-off requests, built on first use.

use std::io;
use std::sync::{Arc, OnceLock};

use tokio_rustls::rustls::client::Resumption;
use tokio_rustls::rustls::client::danger::{
    HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier,
};
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::{
    ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
};

use crate::certificates::{client_config, system_authorities};

/// The policy for verifying a server's TLS certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TlsVerification {
    /// Verifies the certificate against the system's CA bundle.
    System,
    /// Accepts any certificate, for health checks configured as `insecure`.
    Insecure,
}

/// A certificate verifier that accepts any certificate.
#[derive(Debug)]
struct InsecureVerifier;

impl TlsVerification {
    /// Returns the cached TLS configuration for this policy, building it on first use.
    ///
    /// # Errors
    ///
    /// Fails if the system has no usable CA bundle.
    pub fn config(self) -> io::Result<&'static Arc<ClientConfig>> {
        static SYSTEM: OnceLock<Arc<ClientConfig>> = OnceLock::new();
        static INSECURE: OnceLock<Arc<ClientConfig>> = OnceLock::new();
        let cached = if self == Self::System {
            &SYSTEM
        } else {
            &INSECURE
        };
        if let Some(config) = cached.get() {
            return Ok(config);
        }
        let authorities = match self {
            Self::System => system_authorities()
                .map_err(io::Error::other)?
                .ok_or_else(|| io::Error::other("no certificate authorities: set SSL_CERT_FILE"))?,
            Self::Insecure => RootCertStore::empty(),
        };
        let mut config = client_config(authorities, None).map_err(io::Error::other)?;
        // A resumed session would hide that a certificate has expired.
        config.resumption = Resumption::disabled();
        if self == Self::Insecure {
            config
                .dangerous()
                .set_certificate_verifier(Arc::new(InsecureVerifier));
        }
        Ok(cached.get_or_init(|| Arc::new(config)))
    }
}

impl ServerCertVerifier for InsecureVerifier {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        crate::crypto_provider()
            .signature_verification_algorithms
            .supported_schemes()
    }
}
