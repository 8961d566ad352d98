//! Telling a server block how far its sources have come.

use std::time::Duration;

use portolan_server::StartupProgress;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::source::RunningSource;

/// What the names of a server block come from.
#[derive(Debug, Default)]
pub(crate) struct AwaitedSources {
    /// When the last of the sources began.
    began: Option<Instant>,
    /// Whether each has loaded, or failed.
    loads: Vec<watch::Receiver<bool>>,
    /// Whether each has loaded all.
    complete: Vec<watch::Receiver<bool>>,
}

/// For so long a query about an unknown name waits for sources to report.
/// Clients give up after 5 s.
const FIRST_LOAD_TIMEOUT: Duration = Duration::from_secs(4);

/// An engine that has not shown its containers by then may not be there at all.
const STARTUP_TIMEOUT: Duration = Duration::from_mins(2);

// === impl Awaited ===

impl AwaitedSources {
    /// Adds a source.
    pub(crate) fn source(&mut self, source: &RunningSource) {
        self.began = self.began.max(Some(source.began));
        self.loads.extend(source.awaited().iter().cloned());
        for load in source.loads() {
            self.loads.push(load.is_finished.clone());
            self.complete.push(load.is_complete.clone());
        }
    }

    /// Follows all of them.
    pub(crate) fn track(self, tasks: &TaskTracker, stop: &CancellationToken) -> StartupProgress {
        let Self {
            began,
            mut loads,
            mut complete,
        } = self;
        loads.retain(|load| !*load.borrow());
        complete.retain(|load| !*load.borrow());
        let Some(began) = began.filter(|_| !loads.is_empty() || !complete.is_empty()) else {
            return StartupProgress::default();
        };
        let startup = StartupProgress::begin(began + FIRST_LOAD_TIMEOUT);
        let progress = startup.clone();
        tasks.spawn(stop.clone().run_until_cancelled_owned(async move {
            // One that is late is as good as one that failed.
            drop(timeout_at(began + FIRST_LOAD_TIMEOUT, wait_for_all(&mut loads)).await);
            progress.report();
            let everything = async {
                wait_for_all(&mut loads).await;
                wait_for_all(&mut complete).await;
            };
            drop(timeout_at(began + STARTUP_TIMEOUT, everything).await);
            progress.finish();
        }));
        startup
    }
}

/// Waits until all have come so far; those that have ended come no further.
async fn wait_for_all(watched: &mut [watch::Receiver<bool>]) {
    for one in watched {
        drop(one.wait_for(|is_set| *is_set).await);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn startup_is_over_at_once_if_all_sources_have_loaded() {
        let loaded = AwaitedSources {
            began: Some(Instant::now()),
            loads: vec![watch::channel(true).1],
            complete: vec![watch::channel(true).1],
        };
        for awaited in [AwaitedSources::default(), loaded] {
            let startup = awaited.track(&TaskTracker::new(), &CancellationToken::new());
            assert!(startup.is_over());
        }
    }

    #[tokio::test(start_paused = true)]
    async fn queries_stop_waiting_for_a_silent_engine_but_startup_continues() {
        let (load, loads) = watch::channel(false);
        let (completion, complete) = watch::channel(false);
        let began = Instant::now();
        let awaited = AwaitedSources {
            began: Some(began),
            loads: vec![loads],
            complete: vec![complete],
        };
        let startup = awaited.track(&TaskTracker::new(), &CancellationToken::new());
        let after = |duration| tokio::time::sleep_until(began + duration);
        let second = Duration::from_secs(1);
        after(FIRST_LOAD_TIMEOUT - second).await;
        assert!(startup.is_waiting());
        after(FIRST_LOAD_TIMEOUT + second).await;
        assert!(!startup.is_waiting() && !startup.is_over());
        load.send_replace(true);
        after(STARTUP_TIMEOUT - second).await;
        assert!(!startup.is_over());
        completion.send_replace(true);
        after(STARTUP_TIMEOUT - second / 2).await;
        assert!(startup.is_over());
    }
}
