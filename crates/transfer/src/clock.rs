//! The clock, for what speaks to other servers: decisions are told the time.

use tokio::time::Instant;

/// What time it is.
pub(crate) fn now() -> Instant {
    Instant::now()
}
