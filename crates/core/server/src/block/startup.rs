//! The startup phase, during which sources have not loaded all names yet.
//!
//! A starting server is queried at once by clients that have been waiting for it. If it denied a
//! name whose source has not reported yet, clients would cache the denial for its TTL. So queries
//! for unknown names wait briefly, and responses have short TTLs until all sources have loaded.

use std::sync::atomic::{AtomicU8, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;

/// A shared handle to the initial loading progress of a server block's record sources, such as
/// containers and hosts files.
#[derive(Clone, Debug)]
pub struct SourceStartupProgress(Arc<SourceStartupState>);

/// The state shared by the clones of a `SourceStartupProgress`.
#[derive(Debug)]
struct SourceStartupState {
    /// The current phase of the initial load, from `WAITING` to `OVER`.
    stage: AtomicU8,
    /// The deadline after which queries for unknown names stop waiting, even if some record sources
    /// have not reported their first result.
    until: Instant,
    /// Cancelled once all record sources have reported their first result.
    reported: CancellationToken,
    /// The time at which all record sources had reported their first result.
    reported_at: OnceLock<Instant>,
    /// The time at which the startup phase ended, if there was one.
    finished_at: OnceLock<Instant>,
}

/// The startup phase in which at least one record source has not reported its first result, so
/// queries for unknown names wait.
const WAITING: u8 = 0;

/// The startup phase in which queries no longer wait for a first result.
const PARTIAL: u8 = 1;

/// The startup phase in which every first attempt has ended, also those that failed.
const SETTLED: u8 = 2;

/// The final startup phase, in which all record sources have loaded.
const OVER: u8 = 3;

/// The interval at which a waiting query looks up its name again.
const RETRY_INTERVAL: Duration = Duration::from_millis(50);

impl SourceStartupProgress {
    /// Starts the phase in which queries for unknown names wait for record sources to load, at most
    /// until `until`.
    pub fn begin(until: Instant) -> Self {
        Self::with_stage(WAITING, until)
    }

    /// Records that all record sources have reported their first result or timed out, so that
    /// queries stop waiting.
    pub fn report(&self) {
        self.0.reported_at.get_or_init(Instant::now);
        self.0.stage.fetch_max(PARTIAL, Ordering::AcqRel);
        self.0.reported.cancel();
    }

    /// Records that the first attempt of every source has ended, also of those that were late.
    pub fn settle(&self) {
        self.0.stage.fetch_max(SETTLED, Ordering::AcqRel);
    }

    /// Returns whether the first attempt of every source has ended, or the startup phase has.
    pub fn is_settled(&self) -> bool {
        self.0.stage.load(Ordering::Acquire) >= SETTLED
    }

    /// Ends the startup phase: all sources have loaded, or will not do so soon.
    pub fn finish(&self) {
        self.0.reported_at.get_or_init(Instant::now);
        self.0.finished_at.get_or_init(Instant::now);
        self.0.stage.fetch_max(OVER, Ordering::AcqRel);
        self.0.reported.cancel();
    }

    /// Returns whether the startup phase has ended.
    #[inline]
    pub fn is_over(&self) -> bool {
        self.0.stage.load(Ordering::Acquire) == OVER
    }

    /// Returns whether queries for unknown names should still wait for record sources to load.
    pub fn is_waiting(&self) -> bool {
        self.0.stage.load(Ordering::Acquire) == WAITING && Instant::now() < self.0.until
    }

    /// Returns whether a name that was missing from the record table at time `at` may still appear
    /// or may have appeared since, because its source was still loading. Sources update the table
    /// before they report their progress.
    pub(crate) fn was_waiting(&self, at: std::time::Instant) -> bool {
        // The stage is read first, because it changes after the time has been set.
        self.is_waiting() || is_later(&self.0.reported_at, at)
    }

    /// Returns whether the startup phase had ended at time `at`, so that a lookup since then has
    /// seen the names of all sources.
    pub(crate) fn was_over(&self, at: std::time::Instant) -> bool {
        self.is_over() && !is_later(&self.0.finished_at, at)
    }

    /// Waits until a query that is held during startup should look up its name again.
    pub(crate) async fn progress(&self) {
        // The name is looked up again whether or not this times out.
        drop(timeout(RETRY_INTERVAL, self.0.reported.cancelled()).await);
    }

    fn with_stage(stage: u8, until: Instant) -> Self {
        Self(Arc::new(SourceStartupState {
            stage: AtomicU8::new(stage),
            until,
            reported: CancellationToken::new(),
            reported_at: OnceLock::new(),
            finished_at: OnceLock::new(),
        }))
    }
}

impl Default for SourceStartupProgress {
    /// Returns a handle whose startup phase has already ended.
    fn default() -> Self {
        Self::with_stage(OVER, Instant::now())
    }
}

/// Returns whether `event` has happened, and after `at`.
fn is_later(event: &OnceLock<Instant>, at: std::time::Instant) -> bool {
    event.get().is_some_and(|event| at < event.into_std())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn waiting_ends_as_soon_as_all_sources_have_reported() {
        let start = Instant::now();
        let startup = SourceStartupProgress::begin(start + RETRY_INTERVAL * 5);
        startup.progress().await;
        assert_eq!(
            (start.elapsed(), startup.is_waiting()),
            (RETRY_INTERVAL, true)
        );
        startup.report();
        startup.progress().await;
        assert_eq!(
            (start.elapsed(), startup.is_waiting()),
            (RETRY_INTERVAL, false)
        );
        let late = SourceStartupProgress::begin(start + RETRY_INTERVAL * 5);
        tokio::time::sleep(RETRY_INTERVAL * 4).await;
        assert!(!late.is_waiting(), "nobody said that it is over");
        // The stage never goes backwards.
        startup.finish();
        startup.report();
        assert!(startup.is_over());
    }
}
