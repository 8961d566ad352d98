//! The clock, for those who sign and verify: all else here is told the time.

use std::time::SystemTime;
use std::time::UNIX_EPOCH;

/// Seconds since 1970, as signatures have them.
#[expect(clippy::disallowed_methods, reason = "the shell reads the clock")]
pub fn unix_seconds() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    since.map_or(0, |since| since.as_secs())
}
