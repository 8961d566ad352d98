//! Bounds of what the inventory keeps.

use std::time::Duration;

/// How many containers are followed.
pub(super) const MAX_CONTAINERS: usize = 65_536;

/// Longest linger time.
pub(super) const MAX_LINGER: Duration = Duration::from_hours(24 * 365);
