//! Clock access for the I/O layer. The decision logic receives the time as a parameter.

use std::time::Instant;

use portolan_runtime::clock::unix_time;

#[expect(clippy::disallowed_methods, reason = "the shell reads the clock")]
pub(crate) fn now() -> Instant {
    Instant::now()
}

/// Returns the Unix time in seconds as the 32-bit value that RRSIG records use.
pub(crate) fn signature_time() -> u32 {
    u32::try_from(unix_time().as_secs()).unwrap_or(u32::MAX)
}
