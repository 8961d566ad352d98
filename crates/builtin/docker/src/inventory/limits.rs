//! Limits on the state that the inventory keeps.

use std::time::Duration;

/// Maximum number of tracked containers.
pub(super) const MAX_CONTAINERS: usize = 65_536;

pub(super) const MAX_LINGER: Duration = Duration::from_hours(24 * 365);
