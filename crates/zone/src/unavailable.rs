//! Zones that cannot be served.

use portolan_proto::Ede;

/// Why a zone that should be served is not.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unavailable {
    /// It was never read: its file is missing or wrong, its primary silent.
    NotReady,
    /// It was not confirmed by its primary for too long (RFC 1035 §3.3.13).
    Expired,
}

// === impl Absence ===

impl From<Unavailable> for Ede {
    /// The extended error that tells the reason (RFC 8914 §4.15, §4.25).
    fn from(reason: Unavailable) -> Self {
        match reason {
            Unavailable::NotReady => Self::NOT_READY,
            Unavailable::Expired => Self(24),
        }
    }
}
