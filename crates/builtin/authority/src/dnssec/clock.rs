//! The wall clock in the form that DNSSEC keys and signatures use: seconds since 1970.

use std::time::{SystemTime, UNIX_EPOCH};

use portolan_runtime::clock::wall_time;

/// Returns the current time in seconds since 1970.
pub fn now() -> u32 {
    unix_seconds(wall_time())
}

/// Returns the earliest plausible current time in Unix seconds, derived from `build_time`, an RFC
/// 3339 timestamp. A clock that shows an earlier time is wrong.
pub(super) fn earliest_plausible(build_time: &str) -> u32 {
    let built = humantime::parse_rfc3339_weak(build_time).map_or(FALLBACK_BUILD_TIME, unix_seconds);
    built.saturating_sub(TOLERANCE)
}

/// Converts a time to seconds since 1970, saturating at both ends.
fn unix_seconds(time: SystemTime) -> u32 {
    let since = time.duration_since(UNIX_EPOCH).unwrap_or_default();
    u32::try_from(since.as_secs()).unwrap_or(u32::MAX)
}

/// 2026-01-01, the fallback for builds that do not record their time.
const FALLBACK_BUILD_TIME: u32 = 1_767_225_600;

/// The number of seconds by which the build machine's clock may have been ahead.
const TOLERANCE: u32 = 86_400;
