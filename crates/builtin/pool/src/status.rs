//! The status of pools and their targets.

use std::net::IpAddr;
use std::sync::Arc;

use portolan_targets::HealthVoteTally;

/// A snapshot of a pool's answer and of the health of its targets.
#[derive(Clone, Debug)]
pub struct PoolStatus {
    /// The pool's first name, without the final dot.
    pub name: Arc<str>,
    /// The addresses that the pool currently serves.
    pub addresses: Vec<IpAddr>,
    /// Whether no target is up, so that the `all_down` policy chose the addresses.
    pub is_all_down: bool,
    /// Each target, with a description of the check that fails on this server, if any.
    pub targets: Vec<(PoolTargetStatus, Option<String>)>,
    /// The host names among the targets, except those that are switched off.
    pub hosts: Vec<HostLookupStatus>,
}

/// The result of looking up a host name. It has neither addresses nor an error until the first
/// lookup ends.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HostLookupStatus {
    /// The host name.
    pub name: Arc<str>,
    /// The addresses of the last successful lookup, in ascending order.
    pub addresses: Vec<IpAddr>,
    /// Whether the last successful lookup returned more addresses than are used.
    pub is_truncated: bool,
    /// The error of the latest lookup, if it failed.
    pub error: Option<String>,
}

/// The health of one address of a pool.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PoolTargetStatus {
    /// The address of the target.
    pub address: IpAddr,
    /// The failover tier, where 0 is the preferred one.
    pub tier: u8,
    /// The target's health state, as decided by this server's probes and the votes of other cluster
    /// members.
    pub state: TargetHealthState,
    /// The count of the cluster members' valid votes on the target's health, including that of this
    /// server.
    pub votes: HealthVoteTally,
    /// Whether this server's latest probes contradict the earlier ones.
    pub is_in_doubt: bool,
}

/// The health state of a pool's target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TargetHealthState {
    /// The probes have not decided yet. The target is served.
    Unknown,
    /// The target passes its checks, or has none.
    Up,
    /// The target fails at least one check.
    Down,
    /// The target is switched off in the configuration.
    Off,
}

impl HostLookupStatus {
    pub(crate) fn is_pending(&self) -> bool {
        self.addresses.is_empty() && self.error.is_none()
    }
}

impl TargetHealthState {
    /// Returns the state's name in metrics and status output.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Unknown => "unknown",
            Self::Up => "up",
            Self::Down => "down",
            Self::Off => "off",
        }
    }
}
