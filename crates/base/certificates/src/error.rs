//! Errors from loading certificates.

use std::io;
use std::path::PathBuf;

use portolan_client::CertificateError;

/// The error for a server certificate that cannot be loaded.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum CertificateLoadError {
    /// A file or a directory cannot be read.
    #[error("{}: {}{}", .0.display(), .1, remedy(.1))]
    Unreadable(PathBuf, io::Error),
    /// This user may not read Traefik's file. Traefik refuses to use the file if others can read
    /// it.
    #[error(
        "{}: permission denied: start the server as root once the file exists, or with --user \
         root; do not change the file's mode",
        .0.display()
    )]
    TraefikPermissionDenied(PathBuf),
    /// The certificate or its key is invalid.
    #[error(transparent)]
    Invalid(#[from] CertificateError),
    /// The certificate's names or validity period cannot be parsed.
    #[error("{}: the certificate is malformed: {}", .0.display(), .1)]
    Malformed(PathBuf, x509_cert::der::Error),
    /// The file is not in the format of Traefik's `acme.json`.
    #[error("{}: the file is not in the format of Traefik's acme.json: {}", .0.display(), .1)]
    NotTraefik(PathBuf, String),
    /// The reverse proxy (Traefik or Caddy) has not stored any certificate at this path yet.
    #[error("{}: the file contains no certificate yet", .0.display())]
    Empty(PathBuf),
    /// A self-signed certificate cannot be generated, because the system provides no randomness.
    #[error("cannot generate a certificate: {0}")]
    GenerationFailed(rcgen::Error),
}

/// Returns a hint to append to a read error, or an empty string if none is needed.
fn remedy(error: &io::Error) -> &'static str {
    match error.kind() {
        io::ErrorKind::PermissionDenied => {
            ": let the server's user read it, or start the server as root with --user root"
        }
        io::ErrorKind::IsADirectory => {
            ": specify a file; Docker creates a directory when the source of a mount does not \
             exist"
        }
        _ => "",
    }
}
