//! Why a stanza cannot be built.

use portolan_transport::CertificateError;

use crate::MAX_UPSTREAMS;

/// Why a stanza cannot be built.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StanzaBuildError {
    /// There is no upstream.
    #[error("no valid upstream addresses found")]
    NoUpstreams,
    /// There are too many upstreams.
    #[error("more than {MAX_UPSTREAMS} TOs configured: {0}")]
    TooManyUpstreams(usize),
    /// The name that an upstream has to prove is not valid.
    #[error("not a valid TLS server name: {0}")]
    ServerName(String),
    /// A certificate or key for TLS cannot be used.
    #[error("tls: {0}")]
    Tls(CertificateError),
    /// There is nobody to vouch for upstreams.
    #[error(
        "tls: this system has no certificate authorities: install ca-certificates, or specify a \
         CA file with 'tls'"
    )]
    NoAuthorities,
}

// === impl BuildError ===

// Not by `#[from]`: the error would be told twice, in the text and as its cause.
impl From<CertificateError> for StanzaBuildError {
    fn from(error: CertificateError) -> Self {
        Self::Tls(error)
    }
}
