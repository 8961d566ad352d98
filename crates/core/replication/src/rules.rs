//! The limits that a member applies to the records of others.

use std::time::Duration;

use portolan_proto::Name;

/// Limits on which records other members may announce, and on how long records are kept.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplicationRules {
    /// The zones that other members' names must be in. Empty allows any.
    pub allowed_zones: Vec<Name>,
    /// The time for which a failed member's records are kept. With `None`, they are held while its
    /// host is up, for at most `hold_limit`.
    pub dead_hold: Option<Duration>,
    /// The time for which other members keep our records after we leave. With `None`, they hold
    /// them while our host is up, for at most their `hold_limit`.
    pub leave_hold: Option<Duration>,
    /// The maximum time of a hold. Default [`HOLD_LIMIT`].
    pub hold_limit: Duration,
    /// The limit on records per member. Default 65,536.
    pub max_records: usize,
    /// The limit on the wire size of one member's records, in octets. The default of 8 MiB is also
    /// the maximum.
    pub max_octets: usize,
}

/// The maximum time for which the records of a member are held while its server is down and its
/// host is up.
pub const HOLD_LIMIT: Duration = Duration::from_hours(7 * 24);

const DEFAULT_MAX_RECORDS: usize = 65_536;

/// The limit on the wire size of one member's records.
pub(crate) const MAX_OCTETS: usize = 8 << 20;

impl Default for ReplicationRules {
    fn default() -> Self {
        Self {
            allowed_zones: Vec::new(),
            dead_hold: None,
            leave_hold: None,
            hold_limit: HOLD_LIMIT,
            max_records: DEFAULT_MAX_RECORDS,
            max_octets: MAX_OCTETS,
        }
    }
}
