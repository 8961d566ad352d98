//! The wall clock. Everything else receives the time as an argument.

use portolan_runtime::clock::unix_time;

/// Returns the time in microseconds since the Unix epoch.
#[inline]
pub(crate) fn now_us() -> u64 {
    unix_time().as_micros().try_into().unwrap_or(u64::MAX)
}

/// Returns the time in milliseconds since the Unix epoch.
pub(crate) fn now_ms() -> u64 {
    now_us() / 1_000
}
