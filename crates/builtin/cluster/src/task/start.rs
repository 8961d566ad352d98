//! Decides when start-up has finished: all reachable members are joined and their records are
//! visible to queries.

use std::sync::Arc;
use std::time::Duration;

use portolan_table::RecordChangeBatch;
use tokio::sync::watch;
use tokio::time::Instant;

use super::ClusterTask;
use crate::attachment::TableAttachmentState;

/// The progress of a member's initial join and sync.
pub(super) struct StartupProgress {
    /// Set to `true` when start-up has finished.
    settled: watch::Sender<bool>,
    pub(super) began: Instant,
    /// The number of unfinished join attempts, or `None` before the first round.
    pub(super) waiting: Option<usize>,
    /// The time of the last join event or join result.
    pub(super) last_change: Instant,
    /// Whether start-up has finished, although the tables may not show all records yet.
    pub(super) is_over: bool,
}

/// A guard that signals the end of start-up when its last reference is dropped.
struct StartupCompletionGuard(watch::Sender<bool>);

/// The time after which start-up ends even if records are missing.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(10);

/// The time that start-up waits for discovery to find a member, if there are no seeds.
const DISCOVERY_WAIT: Duration = Duration::from_millis(500);

/// The time without membership changes that ends start-up. A joined member's list of other members
/// arrives within it.
pub(super) const QUIET_PERIOD: Duration = Duration::from_millis(60);

impl ClusterTask {
    /// Ends start-up once all reachable members are joined and their records have arrived.
    pub(super) async fn note_start(&mut self) {
        let StartupProgress {
            settled,
            began,
            waiting,
            last_change,
            is_over,
        } = &self.start;
        if *is_over {
            return;
        }
        let now = Instant::now();
        let tried = *waiting == Some(0);
        let listened = !self.search.discovery.is_running()
            || self.replication.views(now.into_std()).len() > 1
            || now.duration_since(*began) >= DISCOVERY_WAIT;
        let quiet = now.duration_since(*last_change) >= QUIET_PERIOD;
        let complete = tried && listened && quiet && self.replication.is_settled();
        if complete || now.duration_since(*began) >= STARTUP_TIMEOUT {
            let settling = Arc::new(StartupCompletionGuard(settled.clone()));
            self.start.is_over = true;
            // Before the server counts as ready, so that it is not called healthy while alone.
            self.report_membership(&self.replication.views(now.into_std()));
            for layer in &self.tables.layers {
                await_table(layer, Arc::clone(&settling)).await;
            }
        }
    }
}

impl StartupProgress {
    pub(super) fn new(settled: watch::Sender<bool>, now: Instant) -> Self {
        Self {
            settled,
            began: now,
            waiting: None,
            last_change: now,
            is_over: false,
        }
    }
}

impl Drop for StartupCompletionGuard {
    fn drop(&mut self) {
        self.0.send_replace(true);
    }
}

/// Drops `settling`, the guard that signals the end of start-up, once all earlier changes to the
/// record table layer are visible to queries.
async fn await_table(layer: &TableAttachmentState, settling: Arc<StartupCompletionGuard>) {
    let batch = RecordChangeBatch {
        changes: Vec::new(),
        published: Some(Box::new(move || drop(settling))),
        ..RecordChangeBatch::default()
    };
    // If the table is gone, no query needs the records.
    drop(layer.table.send(batch).await);
}
