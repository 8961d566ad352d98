//! Handling of NOTIFY messages from other servers (RFC 1996).

use std::fmt;
use std::net::IpAddr;

use portolan_proto::Name;

/// A directive that serves secondary zones and accepts NOTIFY messages for them.
pub trait NotifyHandler: fmt::Debug + Send + Sync {
    /// Handles a NOTIFY for a zone, and returns whether it came from one of the zone's primaries.
    /// Must not block.
    fn on_notify(&self, apex: &Name, from: IpAddr) -> bool;
}
