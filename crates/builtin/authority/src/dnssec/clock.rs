//! The wall clock in the form that DNSSEC keys and signatures use: seconds since 1970.

use std::time::{SystemTime, UNIX_EPOCH};

use portolan_runtime::clock::wall_time;

/// Returns the current time in seconds since 1970.
pub fn now() -> u32 {
    unix_seconds(wall_time())
}

/// Converts a time to seconds since 1970, saturating at both ends.
pub(super) fn unix_seconds(time: SystemTime) -> u32 {
    let since = time.duration_since(UNIX_EPOCH).unwrap_or_default();
    u32::try_from(since.as_secs()).unwrap_or(u32::MAX)
}
