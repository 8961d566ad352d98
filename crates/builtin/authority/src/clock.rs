//! The clocks that tasks read. Decision logic takes the time as an argument instead.

use std::time::UNIX_EPOCH;

use tokio::time::Instant;

/// A simultaneous reading of the monotonic clock and the wall clock.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ClockReading {
    /// The monotonic time, used to limit how often new zone versions are published.
    pub(crate) instant: Instant,
    /// The Unix time in seconds, used for SOA serials.
    pub(crate) seconds: u32,
}

impl ClockReading {
    /// Reads the monotonic clock and the wall clock.
    #[expect(clippy::disallowed_methods, reason = "this is a shell")]
    pub(crate) fn now() -> Self {
        let since = std::time::SystemTime::now().duration_since(UNIX_EPOCH);
        // RFC 1982: serials are numbers modulo 2^32.
        let seconds = since.map_or(0, |since| since.as_secs() & u64::from(u32::MAX));
        Self {
            instant: Instant::now(),
            seconds: u32::try_from(seconds).unwrap_or_default(),
        }
    }
}

/// Returns the current monotonic time.
pub(crate) fn now() -> Instant {
    Instant::now()
}
