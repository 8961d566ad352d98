//! The clock, for what reads and writes messages: decisions are told the time.

use std::time::Instant;

use portolan_tsig::unix_seconds;

/// What time it is.
#[expect(clippy::disallowed_methods, reason = "the shell reads the clock")]
pub(crate) fn now() -> Instant {
    Instant::now()
}

/// Seconds since 1970 in the 32 bits of an RRSIG record.
pub(crate) fn signature_time() -> u32 {
    u32::try_from(unix_seconds()).unwrap_or(u32::MAX)
}
