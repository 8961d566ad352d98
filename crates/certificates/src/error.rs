//! Why a certificate cannot be loaded.

use std::io;
use std::path::PathBuf;

use portolan_transport::CertificateError;

/// A certificate cannot be loaded.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum CertificateLoadError {
    /// A file or a directory cannot be read.
    #[error("{}: {}{}", .0.display(), .1, remedy(.1))]
    Unreadable(PathBuf, io::Error),
    /// Traefik's file is closed to this user. Traefik refuses one that is open to others.
    #[error(
        "{}: permission denied: start the server as root once the file exists, or with --user \
         root; do not change the file's mode",
        .0.display()
    )]
    TraefikPermissionDenied(PathBuf),
    /// The certificate or its key is refused.
    #[error(transparent)]
    Invalid(#[from] CertificateError),
    /// The names or times of the certificate cannot be read.
    #[error("{}: the certificate is malformed: {}", .0.display(), .1)]
    Malformed(PathBuf, x509_cert::der::Error),
    /// A file is not Traefik's.
    #[error("{}: the file is not in the format of Traefik's acme.json: {}", .0.display(), .1)]
    NotTraefik(PathBuf, String),
    /// The proxy has obtained none so far.
    #[error("{}: the file contains no certificate yet", .0.display())]
    Empty(PathBuf),
    /// The system gives no randomness.
    #[error("cannot generate a certificate: {0}")]
    GenerationFailed(rcgen::Error),
}

/// What to do about a file that cannot be read, where that is not plain.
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
