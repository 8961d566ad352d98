//! The clocks that tasks read. Decision logic takes the time as an argument instead.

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
    pub(crate) fn now() -> Self {
        Self {
            instant: Instant::now(),
            seconds: portolan_runtime::clock::wrapping_seconds(),
        }
    }
}

/// Returns the current monotonic time.
pub(crate) fn now() -> Instant {
    Instant::now()
}
