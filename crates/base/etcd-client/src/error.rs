//! The errors of requests to etcd.

use std::error::Error;

use tonic::{Code, Status};

/// The maximum number of characters that are kept of a message from etcd.
const MAX_MESSAGE_LENGTH: usize = 300;

/// The reason why a request to etcd failed. It never contains a password.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EtcdError {
    /// A certificate or key file cannot be used.
    #[error("cannot load the certificates for etcd: {0}")]
    Certificates(String),
    /// The member cannot be reached, did not respond in time, or has no leader. A write may or may
    /// not have been applied.
    #[error("{endpoint}: {reason}")]
    Unavailable {
        /// The URL of the member.
        endpoint: String,
        /// The description of the failure.
        reason: String,
    },
    /// etcd requires a user, or does not accept the password or the token.
    #[error("{0}; check 'credentials'")]
    Unauthenticated(String),
    /// etcd refused the request, for example for lack of permission or space.
    #[error("{0}")]
    Refused(String),
    /// The requested revision has been compacted, or does not exist yet.
    #[error("etcd does not have the requested revision")]
    RevisionUnavailable,
    /// The response exceeds the client's limit.
    #[error("the response of etcd is too large")]
    ResponseTooLarge,
    /// The prefix of a mirror contains more than the given number of keys.
    #[error("there are more than {0} keys")]
    TooManyKeys(usize),
    /// The keys and values of a mirror exceed the given number of bytes.
    #[error("the keys and values are larger than {0} bytes")]
    TooManyBytes(usize),
    /// The keys and values of a mirror do not fit into the memory limit.
    #[error(transparent)]
    Memory(#[from] portolan_memory::NotEnoughMemory),
}

impl EtcdError {
    /// Returns whether a mirror has exceeded one of its limits.
    pub fn is_over_limit(&self) -> bool {
        matches!(
            self,
            Self::TooManyKeys(_) | Self::TooManyBytes(_) | Self::Memory(_)
        )
    }

    /// Classifies a gRPC status. etcd uses one code for several errors, which its own client also
    /// tells apart by their messages.
    pub(crate) fn from_status(endpoint: &str, status: &Status) -> Self {
        let message = printable(status.message());
        let is_about_user = [
            "user name is empty",
            "authentication failed",
            "auth store is old",
        ]
        .iter()
        .any(|text| message.contains(text));
        match status.code() {
            Code::Unauthenticated => Self::Unauthenticated(message),
            _ if is_about_user => Self::Unauthenticated(message),
            Code::OutOfRange if message.contains("revision") => Self::RevisionUnavailable,
            Code::OutOfRange if message.contains("too large") => Self::ResponseTooLarge,
            // A learner replies with FailedPrecondition since etcd 3.6, and with Unavailable before.
            Code::InvalidArgument
            | Code::NotFound
            | Code::PermissionDenied
            | Code::FailedPrecondition
            | Code::ResourceExhausted
                if status.source().is_none() && !message.contains("not supported for learner") =>
            {
                Self::Refused(message)
            }
            _ => Self::Unavailable {
                endpoint: endpoint.to_owned(),
                reason: status.source().map_or(message, root_cause),
            },
        }
    }
}

/// Returns the message of the innermost cause of an error.
pub(crate) fn root_cause(mut error: &(dyn Error + 'static)) -> String {
    while let Some(cause) = error.source() {
        error = cause;
    }
    printable(&error.to_string())
}

/// Shortens a message from etcd and removes its control characters.
pub(crate) fn printable(message: &str) -> String {
    message
        .chars()
        .filter(|character| !character.is_control())
        .take(MAX_MESSAGE_LENGTH)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_learner_is_unavailable_with_the_code_of_any_version() {
        for code in [Code::Unavailable, Code::FailedPrecondition] {
            let status = Status::new(code, "etcdserver: rpc not supported for learner");
            let error = EtcdError::from_status("member", &status);
            assert!(matches!(error, EtcdError::Unavailable { .. }), "{error:?}");
        }
    }
}
