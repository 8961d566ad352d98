//! The clock for the tasks that talk to other servers. Decision logic takes the time as an argument
//! instead.

use tokio::time::Instant;

/// Returns the current time.
pub(crate) fn now() -> Instant {
    Instant::now()
}
