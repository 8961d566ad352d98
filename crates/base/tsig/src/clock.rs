//! The wall clock for callers that sign and verify. The rest of the crate takes the time as an
//! argument.

use std::time::{SystemTime, UNIX_EPOCH};

/// Returns the current Unix time in seconds, as TSIG records use it.
#[expect(clippy::disallowed_methods, reason = "the shell reads the clock")]
pub fn unix_seconds() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    since.map_or(0, |since| since.as_secs())
}
