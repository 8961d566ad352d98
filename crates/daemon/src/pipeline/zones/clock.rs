//! The clocks by which versions of zones are paced and numbered.

use std::time::UNIX_EPOCH;

use tokio::time::Instant;

/// The time at which something is done.
#[derive(Clone, Copy, Debug)]
pub(super) struct ClockReading {
    /// For the pace of versions.
    pub(super) instant: Instant,
    /// For serials: seconds of Unix time.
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
