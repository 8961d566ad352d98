//! The clocks used to pace and number zone versions.

use std::time::UNIX_EPOCH;

use tokio::time::Instant;

/// A simultaneous reading of the monotonic clock and the wall clock.
#[derive(Clone, Copy, Debug)]
pub(super) struct ClockReading {
    /// The monotonic time, for pacing versions.
    pub(super) instant: Instant,
    /// The Unix time in seconds, for serials.
    pub(super) seconds: u32,
}

/// Reads the clocks.
#[expect(clippy::disallowed_methods, reason = "this is a shell")]
pub(super) fn now() -> ClockReading {
    let since = std::time::SystemTime::now().duration_since(UNIX_EPOCH);
    // RFC 1982: serials are numbers modulo 2^32.
    let seconds = since.map_or(0, |since| since.as_secs() & u64::from(u32::MAX));
    ClockReading {
        instant: Instant::now(),
        seconds: u32::try_from(seconds).unwrap_or_default(),
    }
}
