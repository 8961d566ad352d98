//! Why an engine did not do what it was asked for.

use std::io;

use portolan_transport::CertificateError;
use portolan_transport::HttpError;

/// Why an engine did not do what it was asked for.
#[derive(Debug, thiserror::Error)]
pub(crate) enum EngineError {
    /// The certificates for TLS are of no use.
    #[error(transparent)]
    Certificate(#[from] CertificateError),
    /// There is no answer, or not all of it.
    #[error(transparent)]
    Http(#[from] HttpError),
    /// There was no answer in time.
    #[error("the request timed out")]
    Timeout,
    /// The engine ended the event stream.
    #[error("the event stream ended")]
    EndOfEvents,
    /// The engine, or a proxy in front of it, says no.
    #[error("HTTP status {status}: {message}")]
    Refused {
        /// The status code.
        status: u16,
        /// Why, in its own words.
        message: String,
    },
    /// The answer is not what was asked for.
    #[error("the answer cannot be read: {0}")]
    Json(#[from] serde_json::Error),
}

// === impl Error ===

impl EngineError {
    /// The kind of the I/O error, if it is one.
    pub(crate) fn io_kind(&self) -> Option<io::ErrorKind> {
        match self {
            Self::Http(HttpError::Io(error)) => Some(error.kind()),
            _ => None,
        }
    }

    /// Whether the engine says that it is a worker, or in no swarm. A manager that is
    /// starting begins with the same words.
    pub(crate) fn is_not_swarm_manager(&self) -> bool {
        matches!(self, Self::Refused { status: 503, message }
            if message.contains("not a swarm manager") && !message.contains("being prepared"))
    }

    /// Whether a proxy does not let the request pass, or the engine has no such path.
    pub(crate) fn is_blocked(&self) -> bool {
        matches!(self.status(), Some(403 | 404))
    }

    /// The status code, if the engine or a proxy says no.
    pub(crate) fn status(&self) -> Option<u16> {
        match self {
            Self::Refused { status, .. } => Some(*status),
            _ => None,
        }
    }
}
