//! Reports the loading progress of a block's sources to the block.

use std::time::Duration;

use portolan_runtime::Tasks;
use portolan_server::SourceStartupProgress;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

use crate::source::RunningRecordSource;

/// The loading progress of all sources of a server block, which queries for unknown names wait for.
#[derive(Debug, Default)]
pub(crate) struct AwaitedRecordSources {
    /// The time at which the last source was started.
    began: Option<Instant>,
    /// For each input of a source, such as a Docker engine, whether its first load has finished or
    /// failed.
    loads: Vec<watch::Receiver<bool>>,
    /// For each input of a source, such as a Docker engine, whether all its records have loaded.
    complete: Vec<watch::Receiver<bool>>,
}

/// The startup phase of a server block, and the conditions that end it.
#[derive(Debug, Default)]
pub(crate) struct BlockStartup {
    pub(crate) progress: SourceStartupProgress,
    conditions: Vec<watch::Receiver<bool>>,
}

/// The time that a query for an unknown name waits for sources to load. Clients give up after 5 s.
const FIRST_LOAD_TIMEOUT: Duration = Duration::from_secs(4);

/// The time after which startup ends even if a source is incomplete. An engine that has not listed
/// its containers by then may not exist.
const STARTUP_TIMEOUT: Duration = Duration::from_mins(2);

impl AwaitedRecordSources {
    pub(crate) fn source(&mut self, source: &RunningRecordSource) {
        self.began = self.began.max(Some(source.began));
        self.loads.extend(source.awaited().iter().cloned());
        for load in source.loads() {
            self.loads.push(load.is_finished.clone());
            self.complete.push(load.is_complete.clone());
        }
    }

    /// Returns the block's startup state, and spawns a task that advances it as the sources load.
    pub(crate) fn track(self, tasks: &Tasks) -> BlockStartup {
        let Self {
            began,
            mut loads,
            mut complete,
        } = self;
        loads.retain(|load| !*load.borrow());
        complete.retain(|load| !*load.borrow());
        let Some(began) = began.filter(|_| !loads.is_empty() || !complete.is_empty()) else {
            return BlockStartup::default();
        };
        let progress = SourceStartupProgress::begin(began + FIRST_LOAD_TIMEOUT);
        let startup = BlockStartup {
            progress: progress.clone(),
            conditions: loads.iter().chain(&complete).cloned().collect(),
        };
        tasks.spawn(async move {
            // A source that is late is treated like one that failed.
            drop(timeout_at(began + FIRST_LOAD_TIMEOUT, wait_for_all(&mut loads)).await);
            progress.report();
            let everything = async {
                wait_for_all(&mut loads).await;
                wait_for_all(&mut complete).await;
            };
            drop(timeout_at(began + STARTUP_TIMEOUT, everything).await);
            progress.finish();
        });
        startup
    }
}

impl BlockStartup {
    /// Ends the startup phase if all sources have loaded. The task that tracks them may not run
    /// before the first query arrives, which would then get a short TTL.
    pub(crate) fn finish_if_loaded(&self) {
        if self.conditions.iter().all(|it| *it.borrow()) {
            self.progress.finish();
        }
    }
}

/// Waits until every flag is true or its sender is dropped.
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
        let loaded = AwaitedRecordSources {
            began: Some(Instant::now()),
            loads: vec![watch::channel(true).1],
            complete: vec![watch::channel(true).1],
        };
        for awaited in [AwaitedRecordSources::default(), loaded] {
            let startup = awaited.track(&Tasks::default());
            assert!(startup.progress.is_over());
        }
    }

    #[tokio::test(start_paused = true)]
    async fn startup_can_end_before_its_task_has_run() {
        let (load, loads) = watch::channel(false);
        let awaited = AwaitedRecordSources {
            began: Some(Instant::now()),
            loads: vec![loads],
            complete: Vec::new(),
        };
        let startup = awaited.track(&Tasks::default());
        startup.finish_if_loaded();
        assert!(startup.progress.is_waiting());
        load.send_replace(true);
        startup.finish_if_loaded();
        assert!(startup.progress.is_over());
    }

    #[tokio::test(start_paused = true)]
    async fn queries_stop_waiting_for_a_silent_engine_but_startup_continues() {
        let (load, loads) = watch::channel(false);
        let (completion, complete) = watch::channel(false);
        let began = Instant::now();
        let awaited = AwaitedRecordSources {
            began: Some(began),
            loads: vec![loads],
            complete: vec![complete],
        };
        let startup = awaited.track(&Tasks::default());
        let startup = startup.progress;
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
