//! How pools and their targets are.

use std::net::IpAddr;
use std::sync::Arc;

use portolan_target::VoteTally;

/// How a pool is.
#[derive(Clone, Debug)]
pub struct PoolStatus {
    /// Its first name, without the final dot.
    pub name: Arc<str>,
    /// What it answers with.
    pub addresses: Vec<IpAddr>,
    /// Whether `all_down` decides that.
    pub is_all_down: bool,
    /// Its targets, each with the check that fails here and the cause.
    pub targets: Vec<(TargetStatus, Option<String>)>,
    /// The host names among its targets, except those that are switched off.
    pub hosts: Vec<HostStatus>,
}

/// The result of looking up a host name. It has neither addresses nor an error until the first
/// lookup ends.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HostStatus {
    /// The host name.
    pub name: Arc<str>,
    /// The addresses of the last successful lookup, in ascending order.
    pub addresses: Vec<IpAddr>,
    /// Whether that lookup had more addresses than are used.
    pub is_truncated: bool,
    /// Why the latest lookup failed, if it did.
    pub error: Option<String>,
}

/// How a target is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TargetStatus {
    /// Its address.
    pub address: IpAddr,
    /// Its tier, from 0.
    pub tier: u8,
    /// Its state, by the votes.
    pub state: TargetState,
    /// The votes that count, that of this server among them.
    pub votes: VoteTally,
    /// Whether the last probes from here contradict those before.
    pub is_in_doubt: bool,
}

/// The state of a target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TargetState {
    /// Probes have not decided yet. It is served.
    Unknown,
    /// It passes its checks, or has none.
    Up,
    /// It fails one.
    Down,
    /// It was taken out by hand.
    Off,
}

// === impl HostStatus ===

impl HostStatus {
    pub(crate) fn is_pending(&self) -> bool {
        self.addresses.is_empty() && self.error.is_none()
    }
}

// === impl State ===

impl TargetState {
    /// In a word.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Unknown => "unknown",
            Self::Up => "up",
            Self::Down => "down",
            Self::Off => "off",
        }
    }
}
