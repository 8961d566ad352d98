//! The error type of requests to a Docker Engine.

use std::io;

use bollard::errors::Error as BollardError;
use portolan_client::{CertificateError, HttpError, SshError};
use serde::de::Error as _;

/// The failure of a request to a Docker Engine.
#[derive(Debug, thiserror::Error)]
pub(crate) enum EngineError {
    /// The TLS certificates cannot be loaded.
    #[error(transparent)]
    Certificate(#[from] CertificateError),
    /// The response is missing or incomplete.
    #[error(transparent)]
    Http(#[from] HttpError),
    /// A request over SSH got no response.
    #[error(transparent)]
    Ssh(#[from] SshError),
    #[error("the request timed out")]
    Timeout,
    #[error("the event stream ended")]
    EndOfEvents,
    #[error("the clock was set back")]
    ClockSetBack,
    /// The engine, or a proxy in front of it, returned an error status.
    #[error("HTTP status {status}: {message}")]
    Refused {
        status: u16,
        /// The error message from the response body.
        message: String,
    },
    /// The response is not the expected JSON.
    #[error("the answer cannot be read: {0}")]
    Json(#[from] serde_json::Error),
}

impl From<BollardError> for EngineError {
    fn from(error: BollardError) -> Self {
        match error {
            BollardError::IOError { err } => err
                .downcast()
                .unwrap_or_else(|err| HttpError::Io(err).into()),
            BollardError::JsonSerdeError { err } => err.into(),
            // The rest of this error is the response, which may contain passwords.
            BollardError::JsonDataError { message, .. } => {
                serde_json::Error::custom(message).into()
            }
            other => HttpError::Io(io::Error::other(other)).into(),
        }
    }
}

impl EngineError {
    /// Returns the I/O error kind, or `None` for other errors.
    pub(crate) fn io_kind(&self) -> Option<io::ErrorKind> {
        match self {
            Self::Http(HttpError::Io(error)) => Some(error.kind()),
            _ => None,
        }
    }

    /// Returns whether the engine reports that it is a Swarm worker or not in a swarm. A manager
    /// that is still starting sends a similar message, which does not count.
    pub(crate) fn is_not_swarm_manager(&self) -> bool {
        matches!(self, Self::Refused { status: 503, message }
            if message.contains("not a swarm manager") && !message.contains("being prepared"))
    }

    /// Returns whether a proxy blocks the request (403) or the engine has no such path (404).
    pub(crate) fn is_blocked(&self) -> bool {
        matches!(self.status(), Some(403 | 404))
    }

    /// Returns whether the engine itself has failed the request, so that another one may succeed.
    pub(crate) fn is_from_engine(&self) -> bool {
        matches!(self.status(), Some(400 | 500))
    }

    /// Returns the HTTP status code if the engine or a proxy returned an error status.
    pub(crate) fn status(&self) -> Option<u16> {
        match self {
            Self::Refused { status, .. } => Some(*status),
            _ => None,
        }
    }
}
