//! The time, as keys and signatures have it: seconds since 1970.

use std::time::{SystemTime, UNIX_EPOCH};

use crate::version::BUILD_TIME;

/// What time it is.
#[expect(clippy::disallowed_methods, reason = "this is a shell")]
pub(crate) fn now() -> u32 {
    unix_seconds(SystemTime::now())
}

/// A clock that says an earlier time is wrong.
pub(crate) fn earliest_plausible() -> u32 {
    let built = humantime::parse_rfc3339_weak(BUILD_TIME).map_or(FALLBACK_BUILD_TIME, unix_seconds);
    built.saturating_sub(TOLERANCE)
}

/// A time in seconds.
fn unix_seconds(time: SystemTime) -> u32 {
    let since = time.duration_since(UNIX_EPOCH).unwrap_or_default();
    u32::try_from(since.as_secs()).unwrap_or(u32::MAX)
}

/// 2026-01-01, for builds that do not tell their time.
const FALLBACK_BUILD_TIME: u32 = 1_767_225_600;

/// By how many seconds the clock of the build may have been ahead.
const TOLERANCE: u32 = 86_400;
