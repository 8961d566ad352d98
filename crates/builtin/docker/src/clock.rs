//! The clocks that the tasks of this crate read.

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// Returns the current time from tokio's clock, which tests can pause.
pub(crate) fn now() -> Instant {
    tokio::time::Instant::now().into_std()
}

/// Sleeps until `at`, or forever if it is `None`. Cancel safe.
pub(crate) async fn sleep_until(at: Option<Instant>) {
    match at {
        Some(at) => tokio::time::sleep_until(at.into()).await,
        None => std::future::pending().await,
    }
}

/// Returns the wall-clock time since the Unix epoch.
#[expect(clippy::disallowed_methods, reason = "the shell reads the clock")]
pub(crate) fn unix_time() -> Duration {
    SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default()
}
