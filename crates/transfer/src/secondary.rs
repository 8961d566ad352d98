//! A secondary that receives NOTIFY.

use std::net::{IpAddr, SocketAddr};

use portolan_proto::Name;
use portolan_tsig::TsigKey;

/// A server that is told of zones.
#[derive(Clone, Debug)]
pub struct NotifyTarget {
    /// The zones within these.
    pub zones: Vec<Name>,
    /// Where it is.
    pub server: SocketAddr,
    /// The address that it is told from; `None` for what the system takes.
    pub source: Option<IpAddr>,
    /// What messages are signed with.
    pub key: Option<TsigKey>,
}

// === impl Secondary ===

impl NotifyTarget {
    /// Whether it is told of a zone.
    pub(crate) fn covers(&self, apex: &Name) -> bool {
        self.zones.iter().any(|zone| apex.is_within(zone))
    }
}
