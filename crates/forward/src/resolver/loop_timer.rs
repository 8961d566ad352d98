//! When a question in flight is suspected of a forwarding loop.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::Instant;

/// Tells when a question that several clients ask has taken suspiciously long:
/// it may have gone through a forwarding loop and wait for itself
/// ([`super::loops`]).
#[derive(Debug)]
pub(crate) struct LoopCheckTimer {
    /// When the question was first asked.
    since: Instant,
    /// Microseconds from then until the question is suspicious: the least that
    /// one of the later clients calls for; [`u64::MAX`] while there is none.
    micros: AtomicU64,
    /// Notified when that has become less.
    shortened: Notify,
}

// === impl LoopTimer ===

impl LoopCheckTimer {
    /// A timer for a question that one client asks since then.
    pub(super) fn since(since: Instant) -> Self {
        Self {
            since,
            micros: AtomicU64::new(u64::MAX),
            shortened: Notify::new(),
        }
    }

    /// Waits until the question is suspicious.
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

    /// Makes the question suspicious so long after its beginning, if not before.
    pub(super) fn shorten(&self, delay: Duration) {
        let micros = u64::try_from(delay.as_micros()).unwrap_or(u64::MAX - 1);
        if self.micros.fetch_min(micros, Ordering::Relaxed) > micros {
            self.shortened.notify_one();
        }
    }

    /// How long after its beginning the question is suspicious.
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
