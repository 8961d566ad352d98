//! Errors from building a `forward` stanza.

use portolan_client::CertificateError;

use crate::MAX_UPSTREAMS;

/// The reason why a `forward` stanza cannot be built.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StanzaBuildError {
    /// There is no upstream.
    #[error("no valid upstream addresses found")]
    NoUpstreams,
    /// There are too many upstreams.
    #[error("more than {MAX_UPSTREAMS} TOs configured: {0}")]
    TooManyUpstreams(usize),
    /// An upstream's address names a network interface that does not exist.
    #[error("no interface {0:?}")]
    NoInterface(String, #[source] nix::Error),
    /// An upstream's TLS server name is not valid.
    #[error("not a valid TLS server name: {0}")]
    ServerName(String),
    /// A certificate or key for TLS cannot be used.
    #[error("tls: {0}")]
    Tls(CertificateError),
    /// No trusted CA certificates are available.
    #[error(
        "tls: this system has no certificate authorities: install ca-certificates, or specify a \
         CA file with 'tls'"
    )]
    NoAuthorities,
}

// Not `#[from]`, which would report the error twice: in the text and as its source.
impl From<CertificateError> for StanzaBuildError {
    fn from(error: CertificateError) -> Self {
        Self::Tls(error)
    }
}
