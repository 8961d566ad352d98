//! Decides which certificates belong to the cluster.
//!
//! A node's certificate is renewed every two years, and each node has its own. So once a fingerprint has matched,
//! the cluster's CA is trusted too. It is kept in the [`RecoveryFile`] `HASH.ca`, as a [`StoredAuthority`]. `HASH` is
//! that of the fingerprints, so replacing them ends the trust.

use std::fmt;
use std::path::Path;
use std::str::FromStr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock};

use data_encoding::HEXUPPER_PERMISSIVE;
use parking_lot::Mutex;
use portolan_client::{client_config_with, crypto_provider, parse_authorities, system_authorities};
use portolan_source::hashed_file_name;
use portolan_state::{RecoveryFile, StateDirectory};
use ring::digest::{SHA256, SHA256_OUTPUT_LEN, digest};
use serde::{Deserialize, Serialize};
use tokio::task::spawn_blocking;
use tokio_rustls::rustls::client::danger::{
    HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier,
};
use tokio_rustls::rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use tokio_rustls::rustls::crypto::{
    WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature,
};
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::ParsedCertificate;
use tokio_rustls::rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, Error, OtherError, RootCertStore,
    SignatureScheme,
};

use crate::Proxmox;

/// The verifier of the certificates of one cluster.
#[derive(Debug)]
pub(crate) struct ClusterTrust {
    fingerprints: Vec<Fingerprint>,
    /// The CAs of `ca_file`.
    configured: RootCertStore,
    cluster: Mutex<RootCertStore>,
    has_matched: AtomicBool,
    directory: StateDirectory,
    algorithms: WebPkiSupportedAlgorithms,
}

/// The SHA-256 digest of a certificate. It is displayed as Proxmox shows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Fingerprint([u8; SHA256_OUTPUT_LEN]);

/// The error for a certificate that is not trusted.
#[derive(Clone, Debug, thiserror::Error)]
#[error("its certificate is not trusted")]
pub(crate) struct UntrustedCertificate {
    pub(crate) fingerprint: Fingerprint,
    /// The verification error, unless the issuer is merely unknown.
    pub(crate) fault: Option<String>,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct StoredAuthority {
    pem: String,
}

/// The CAs of the system, which most set-ups never load.
static SYSTEM_AUTHORITIES: LazyLock<RootCertStore> = LazyLock::new(|| {
    system_authorities()
        .ok()
        .flatten()
        .unwrap_or_else(RootCertStore::empty)
});

impl ClusterTrust {
    /// Creates the verifier, with the CA that an earlier process has remembered.
    pub(crate) async fn load(settings: &Proxmox, directory: &StateDirectory) -> Arc<Self> {
        let mut fingerprints = settings.fingerprints.clone();
        fingerprints.sort_unstable();
        let trust = Self {
            fingerprints,
            configured: RootCertStore {
                roots: settings.authorities.clone(),
            },
            cluster: Mutex::new(RootCertStore::empty()),
            has_matched: AtomicBool::new(false),
            directory: directory.clone(),
            algorithms: crypto_provider().signature_verification_algorithms,
        };
        let file = trust.file();
        if let Ok(Some(stored)) = spawn_blocking(move || file.read()).await {
            trust.accept_authority(&stored.pem);
        }
        Arc::new(trust)
    }

    pub(crate) fn client_config(self: &Arc<Self>) -> ClientConfig {
        let mut config = client_config_with(RootCertStore::empty(), None);
        config
            .dangerous()
            .set_certificate_verifier(Arc::<Self>::clone(self));
        config
    }

    /// Returns whether a fingerprint has matched, also in an earlier process. Only then is the CA remembered.
    pub(crate) fn has_matched(&self) -> bool {
        self.has_matched.load(Ordering::Relaxed) || !self.cluster.lock().is_empty()
    }

    /// Trusts the CA that a verified server has named. Returns whether it is a valid certificate.
    pub(crate) fn accept_authority(&self, pem: &str) -> bool {
        parse_authorities(Path::new(""), pem.as_bytes())
            .map(|authorities| *self.cluster.lock() = authorities)
            .is_ok()
    }

    /// Keeps the CA for the next start. Without the file, only a fingerprint that still matches helps then.
    pub(crate) async fn store_authority(self: Arc<Self>, pem: String) {
        self.directory.wait_for_final_user().await;
        let file = self.file();
        let authority = StoredAuthority { pem };
        let store = move || {
            if file.read().as_ref() != Some(&authority)
                && let Err(error) = file.write(&authority)
            {
                tracing::debug!(%error, "cannot store the CA of Proxmox");
            }
        };
        drop(spawn_blocking(store).await);
    }

    fn file(&self) -> RecoveryFile<StoredAuthority> {
        let fingerprints: Vec<_> = self.fingerprints.iter().map(ToString::to_string).collect();
        RecoveryFile::new(
            &self.directory,
            &hashed_file_name(&fingerprints.join("\n"), "ca"),
        )
    }

    fn verify_chain(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        now: UnixTime,
    ) -> Result<(), Error> {
        let certificate = ParsedCertificate::try_from(certificate)?;
        let signed_by = |authorities: &RootCertStore| {
            verify_server_cert_signed_by_trust_anchor(
                &certificate,
                authorities,
                intermediates,
                now,
                self.algorithms.all,
            )
        };
        // The cluster's CA signs only its nodes, whose certificates have just one of their addresses.
        if signed_by(&self.cluster.lock()).is_ok() {
            return Ok(());
        }
        signed_by(&self.configured).or_else(|_| signed_by(&SYSTEM_AUTHORITIES))?;
        verify_server_name(&certificate, name)
    }
}

impl ServerCertVerifier for ClusterTrust {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let fingerprint = Fingerprint::of(certificate);
        if self.fingerprints.contains(&fingerprint) {
            self.has_matched.store(true, Ordering::Relaxed);
            return Ok(ServerCertVerified::assertion());
        }
        let fault = match self.verify_chain(certificate, intermediates, name, now) {
            Ok(()) => return Ok(ServerCertVerified::assertion()),
            Err(Error::InvalidCertificate(CertificateError::UnknownIssuer)) => None,
            Err(error) => Some(error.to_string()),
        };
        let untrusted = UntrustedCertificate { fingerprint, fault };
        Err(CertificateError::Other(OtherError(Arc::new(untrusted))).into())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

impl UntrustedCertificate {
    /// Finds the verifier's error in that of a handshake.
    pub(crate) fn find(error: &std::io::Error) -> Option<&Self> {
        match error.get_ref()?.downcast_ref()? {
            Error::InvalidCertificate(CertificateError::Other(OtherError(cause))) => {
                cause.downcast_ref()
            }
            _ => None,
        }
    }
}

impl Fingerprint {
    fn of(certificate: &[u8]) -> Self {
        let mut octets = [0; SHA256_OUTPUT_LEN];
        octets.copy_from_slice(digest(&SHA256, certificate).as_ref());
        Self(octets)
    }
}

impl FromStr for Fingerprint {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        HEXUPPER_PERMISSIVE
            .decode(text.replace(':', "").as_bytes())
            .ok()
            .and_then(|octets| octets.try_into().ok())
            .map(Self)
            .ok_or_else(|| {
                "expected a SHA-256 fingerprint of 32 pairs of hexadecimal digits, as a node shows it \
                 under System, Certificates"
                    .to_owned()
            })
    }
}

impl fmt::Display for Fingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.map(|octet| format!("{octet:02X}")).join(":"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fingerprint_is_read_in_any_case_and_with_or_without_colons() {
        let fingerprint = Fingerprint::of(b"certificate");
        let shown = fingerprint.to_string();
        assert_eq!(shown.parse(), Ok(fingerprint));
        assert_eq!(
            shown.to_lowercase().replace(':', "").parse(),
            Ok(fingerprint)
        );
        shown
            .trim_prefix(shown.get(..3).unwrap())
            .parse::<Fingerprint>()
            .unwrap_err();
    }

    #[test]
    fn the_file_of_version_1_is_read() {
        let samples =
            StateDirectory::new(Some(Path::new(env!("CARGO_MANIFEST_DIR")).join("samples")));
        let stored: StoredAuthority = RecoveryFile::new(&samples, "sample.ca").read().unwrap();
        assert_eq!(
            parse_authorities(Path::new(""), stored.pem.as_bytes())
                .unwrap()
                .len(),
            1
        );
    }
}
