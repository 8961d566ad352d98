//! The timer that triggers the forwarding loop check for a query in flight.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::Instant;

/// A timer that fires when a query shared by several clients has taken suspiciously long: it may be
/// waiting for itself in a forwarding loop ([`super::loops`]).
#[derive(Debug)]
pub(crate) struct LoopCheckTimer {
    /// The time at which the query was first sent.
    since: Instant,
    /// The delay from `since` until the timer fires, in microseconds: the shortest that any joining
    /// client requested, or [`u64::MAX`] if none has joined.
    micros: AtomicU64,
    /// Notified when the delay is shortened.
    shortened: Notify,
}

impl LoopCheckTimer {
    /// Creates an unarmed timer for a query that was sent at `since`.
    pub(super) fn since(since: Instant) -> Self {
        Self {
            since,
            micros: AtomicU64::new(u64::MAX),
            shortened: Notify::new(),
        }
    }

    /// Waits until the timer fires.
    pub(crate) async fn wait(&self) {
        loop {
            let shortened = self.shortened.notified();
            match self.due() {
                None => shortened.await,
                Some(due) => {
                    if tokio::time::timeout_at(self.since + due, shortened)
                        .await
                        .is_err()
                    {
                        return;
                    }
                }
            }
        }
    }

    /// Makes the timer fire `delay` after the query's start, unless it already fires earlier.
    pub(super) fn shorten(&self, delay: Duration) {
        let micros = u64::try_from(delay.as_micros()).unwrap_or(u64::MAX - 1);
        if self.micros.fetch_min(micros, Ordering::Relaxed) > micros {
            self.shortened.notify_one();
        }
    }

    /// Returns the delay from the query's start until the timer fires, or `None` if it is not
    /// armed.
    pub(super) fn due(&self) -> Option<Duration> {
        let micros = self.micros.load(Ordering::Relaxed);
        (micros != u64::MAX).then_some(Duration::from_micros(micros))
    }
}

impl Default for LoopCheckTimer {
    fn default() -> Self {
        Self::since(Instant::now())
    }
}
