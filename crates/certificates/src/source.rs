//! Where certificates are kept.

use std::path::Path;
use std::path::PathBuf;

use portolan_transport::IdentityPaths;

use crate::CertificateLoadError;
use crate::ServerCertificate;
use crate::caddy;
use crate::certificate::CertificateEntry;
use crate::files::FileStamp;
use crate::files::OpenFiles;
use crate::traefik;

/// Where certificates are kept.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CertificateSource {
    /// Nowhere: one is made, for which nobody vouches.
    SelfSigned,
    /// In two files.
    Files {
        /// The certificate, and those between it and an authority.
        chain: PathBuf,
        /// Its key.
        key: PathBuf,
    },
    /// In Traefik's `acme.json`.
    Traefik(PathBuf),
    /// In Caddy's data directory.
    Caddy(PathBuf),
}

// === impl Origin ===

impl CertificateSource {
    /// Whether certificates may come later: a proxy may need this very server to obtain them.
    pub fn is_proxy(&self) -> bool {
        matches!(self, Self::Traefik(_) | Self::Caddy(_))
    }

    /// Reads the certificates: one entry at least.
    pub(crate) fn read(
        &self,
        open: &mut OpenFiles,
    ) -> Result<Vec<CertificateEntry>, CertificateLoadError> {
        let (path, entries) = match self {
            Self::SelfSigned => return Ok(vec![self_signed()?]),
            Self::Files { chain, key } => return Ok(vec![pair(chain, key, open)]),
            Self::Traefik(path) => (path, traefik::read(path, open)?),
            Self::Caddy(path) => {
                // Caddy replaces its files: open ones would be of no use.
                let read =
                    |[chain, key]: &[PathBuf; 2]| pair(chain, key, &mut OpenFiles::default());
                (path, caddy::files(path)?.iter().map(read).collect())
            }
        };
        if entries.is_empty() {
            return Err(CertificateLoadError::Empty(path.clone()));
        }
        Ok(entries)
    }

    /// The stamps of its files.
    pub(crate) fn stamps(&self, open: &OpenFiles) -> Vec<Option<FileStamp>> {
        let paths = match self {
            Self::SelfSigned => Vec::new(),
            Self::Files { chain, key } => vec![chain.clone(), key.clone()],
            Self::Traefik(path) => vec![path.clone()],
            // A directory that has come and is closed to this user is a change, too.
            Self::Caddy(path) => {
                caddy::files(path).map_or_else(|_| vec![path.clone()], Vec::into_flattened)
            }
        };
        paths.iter().map(|path| open.stamp(path)).collect()
    }
}

/// Reads a certificate from two files.
fn pair(certificate: &Path, key: &Path, open: &mut OpenFiles) -> CertificateEntry {
    let files = IdentityPaths { certificate, key };
    // Both are opened even if one is missing, while the process may still be root.
    let (chain, key) = (open.read(certificate), open.read(key));
    CertificateEntry {
        id: certificate.display().to_string(),
        certificate: chain.and_then(|chain| ServerCertificate::parse(files, &chain, &key?)),
    }
}

/// Makes a certificate.
fn self_signed() -> Result<CertificateEntry, CertificateLoadError> {
    let generated = rcgen::generate_simple_self_signed([OWN_NAME.to_owned()])
        .map_err(CertificateLoadError::GenerationFailed)?;
    let (chain, key) = (generated.cert.pem(), generated.signing_key.serialize_pem());
    let path = Path::new(OWN_NAME);
    let files = IdentityPaths {
        certificate: path,
        key: path,
    };
    Ok(CertificateEntry {
        id: OWN_NAME.to_owned(),
        certificate: ServerCertificate::parse(files, chain.as_bytes(), key.as_bytes()),
    })
}

/// The name in a certificate of our own, which nobody checks.
const OWN_NAME: &str = "portolan";
