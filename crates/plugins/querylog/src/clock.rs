//! The wall clock. Everything else receives the time as an argument.

use portolan_runtime::clock::{time_of_day, unix_time};

use crate::limits::milliseconds;

/// Returns the reading of the clock in microseconds since the Unix epoch.
#[inline]
pub(crate) fn now_us() -> u64 {
    unix_time().as_micros().try_into().unwrap_or(u64::MAX)
}

/// Returns the time that new entries get, in milliseconds since the Unix epoch. With the time of a
/// clock that is behind, they would be too old as soon as it is corrected.
pub(crate) fn now_ms() -> u64 {
    milliseconds(time_of_day().latest())
}

/// Returns [`now_ms`] if it is not the reading of the clock.
pub(crate) fn corrected_ms() -> Option<u64> {
    let time = time_of_day();
    (time.clock < time.latest()).then(|| milliseconds(time.latest()))
}

/// Returns the time by which entries become too old. A clock that is ahead would delete all of them.
pub(crate) fn expiry_ms() -> u64 {
    milliseconds(time_of_day().earliest())
}
