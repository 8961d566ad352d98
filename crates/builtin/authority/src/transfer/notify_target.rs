//! A secondary that receives NOTIFY.

use std::net::{IpAddr, SocketAddr};

use portolan_proto::Name;
use portolan_tsig::TsigKey;

/// A secondary server to which NOTIFY messages are sent.
#[derive(Clone, Debug)]
pub(crate) struct NotifyTarget {
    /// The secondary is notified about the zones at or below these names.
    pub(crate) zones: Vec<Name>,
    /// The address and port of the secondary.
    pub(crate) server: SocketAddr,
    /// The source address for NOTIFY, or `None` to let the system choose.
    pub(crate) source: Option<IpAddr>,
    /// The TSIG key with which NOTIFY messages are signed.
    pub(crate) key: Option<TsigKey>,
}

impl NotifyTarget {
    /// Returns whether the secondary should be notified about the zone `apex`.
    pub(crate) fn covers(&self, apex: &Name) -> bool {
        self.zones.iter().any(|zone| apex.is_within(zone))
    }
}
