//! The sources from which certificates are loaded.

use std::path::{Path, PathBuf};

use portolan_client::CertificateKeyPaths;
use portolan_file_watch::FileStamp;
use rcgen::{CertificateParams, KeyPair, PKCS_ECDSA_P256_SHA256};

use crate::certificate::CertificateEntry;
use crate::files::OpenCertificateFiles;
use crate::{CertificateLoadError, ServerCertificate, caddy, traefik};

/// The location from which server certificates are loaded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CertificateSource {
    /// A self-signed certificate that is generated in memory.
    SelfSigned,
    /// A pair of PEM files.
    Files {
        /// The file with the certificate and its intermediates.
        chain: PathBuf,
        /// The file with the private key.
        key: PathBuf,
    },
    /// The path of Traefik's `acme.json`.
    Traefik(PathBuf),
    /// The path of Caddy's data directory.
    Caddy(PathBuf),
}

impl CertificateSource {
    /// Returns the paths in the configuration.
    pub(crate) fn paths(&self) -> Vec<&Path> {
        match self {
            Self::SelfSigned => Vec::new(),
            Self::Files { chain, key } => vec![chain, key],
            Self::Traefik(path) | Self::Caddy(path) => vec![path],
        }
    }

    /// Returns whether the certificates come from a reverse proxy. They may then appear later,
    /// because the proxy may need this server to obtain them.
    pub fn is_proxy(&self) -> bool {
        matches!(self, Self::Traefik(_) | Self::Caddy(_))
    }

    /// Reads the certificates. On success there is at least one entry.
    pub(crate) fn read(
        &self,
        open: &mut OpenCertificateFiles,
    ) -> Result<Vec<CertificateEntry>, CertificateLoadError> {
        let (path, entries) = match self {
            Self::SelfSigned => return Ok(vec![self_signed()?]),
            Self::Files { chain, key } => return Ok(vec![pair(chain, key, open)]),
            Self::Traefik(path) => (path, traefik::read(path, open)?),
            Self::Caddy(path) => {
                // Caddy replaces its files, so keeping them open would not help.
                let read = |[chain, key]: &[PathBuf; 2]| {
                    pair(chain, key, &mut OpenCertificateFiles::default())
                };
                (path, caddy::files(path)?.iter().map(read).collect())
            }
        };
        if entries.is_empty() {
            return Err(CertificateLoadError::Empty(path.clone()));
        }
        Ok(entries)
    }

    /// Returns a metadata stamp for each of the source's files. Comparing stamps detects changed
    /// files.
    pub(crate) fn stamps(&self, open: &OpenCertificateFiles) -> Vec<Option<FileStamp>> {
        let paths = match self {
            Self::SelfSigned => Vec::new(),
            Self::Files { chain, key } => vec![chain.clone(), key.clone()],
            Self::Traefik(path) => vec![path.clone()],
            // The appearance of a directory that this user cannot read is a change too.
            Self::Caddy(path) => {
                caddy::files(path).map_or_else(|_| vec![path.clone()], Vec::into_flattened)
            }
        };
        paths.iter().map(|path| open.stamp(path)).collect()
    }
}

/// Reads a certificate from two files.
fn pair(certificate: &Path, key: &Path, open: &mut OpenCertificateFiles) -> CertificateEntry {
    let files = CertificateKeyPaths { certificate, key };
    // Both are opened even if one is missing, while the process may still be root.
    let chain = open.read(certificate);
    let key = open.read(key);
    CertificateEntry {
        id: certificate.display().to_string(),
        certificate: chain.and_then(|chain| ServerCertificate::parse(files, &chain, &key?)),
    }
}

/// Generates a self-signed certificate.
fn self_signed() -> Result<CertificateEntry, CertificateLoadError> {
    let (chain, key) = generate_pem().map_err(CertificateLoadError::GenerationFailed)?;
    let path = Path::new(OWN_NAME);
    let files = CertificateKeyPaths {
        certificate: path,
        key: path,
    };
    Ok(CertificateEntry {
        id: OWN_NAME.to_owned(),
        certificate: ServerCertificate::parse(files, chain.as_bytes(), key.as_bytes()),
    })
}

/// The name in the self-signed certificate. Clients do not verify it.
const OWN_NAME: &str = "portolan";

/// Returns a new self-signed certificate and its key.
fn generate_pem() -> Result<(String, String), rcgen::Error> {
    // The default of rcgen is P-384, which makes each handshake slower.
    let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?;
    let certificate = CertificateParams::new([OWN_NAME.to_owned()])?.self_signed(&key)?;
    Ok((certificate.pem(), key.serialize_pem()))
}

#[cfg(test)]
mod tests {
    use tokio_rustls::rustls::SignatureScheme;

    use super::*;

    #[test]
    fn the_self_signed_certificate_has_a_p256_key() {
        let certificate = self_signed().unwrap().certificate.unwrap();
        let offered = [SignatureScheme::ECDSA_NISTP256_SHA256];
        assert!(certificate.key.key.choose_scheme(&offered).is_some());
    }
}
