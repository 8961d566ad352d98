//! The reasons why a zone cannot be served.

use portolan_proto::ExtendedDnsError;

/// The reason why a configured zone cannot be served.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ZoneUnavailable {
    /// The zone has never been loaded: its file is missing or invalid, or its primary does not
    /// respond.
    NotReady,
    /// The zone has expired because its primary was unreachable for too long (RFC 1035 §3.3.13).
    Expired,
}

impl From<ZoneUnavailable> for ExtendedDnsError {
    /// Returns the matching extended DNS error (RFC 8914 §4.15, §4.25).
    fn from(reason: ZoneUnavailable) -> Self {
        match reason {
            ZoneUnavailable::NotReady => Self::NOT_READY,
            ZoneUnavailable::Expired => Self(24),
        }
    }
}
