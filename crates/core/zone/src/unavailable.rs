//! The reasons why a zone cannot be served.

use portolan_proto::Ede;

/// The reason why a configured zone cannot be served.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unavailable {
    /// The zone has never been loaded: its file is missing or invalid, or its primary does not
    /// respond.
    NotReady,
    /// The zone has expired because its primary was unreachable for too long (RFC 1035 §3.3.13).
    Expired,
}

impl From<Unavailable> for Ede {
    /// Returns the matching extended DNS error (RFC 8914 §4.15, §4.25).
    fn from(reason: Unavailable) -> Self {
        match reason {
            Unavailable::NotReady => Self::NOT_READY,
            Unavailable::Expired => Self(24),
        }
    }
}
