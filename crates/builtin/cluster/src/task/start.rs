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
    pub(super) pending_joins: Option<usize>,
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
    pub(super) async fn finish_start_if_due(&mut self) {
        if self.start.is_over {
            return;
        }
        let now = Instant::now();
        let has_timed_out = now.duration_since(self.start.began) >= STARTUP_TIMEOUT;
        if self.has_caught_up(now) || has_timed_out {
            self.finish_start(now).await;
        }
    }

    /// Returns whether all reachable members are joined and their records have arrived.
    fn has_caught_up(&self, now: Instant) -> bool {
        if self.start.pending_joins != Some(0) || self.awaits_discovery(now) {
            return false;
        }
        let is_quiet = now.duration_since(self.start.last_change) >= QUIET_PERIOD;
        is_quiet && self.replication.is_settled()
    }

    /// Returns whether discovery still has time to find a first member.
    fn awaits_discovery(&self, now: Instant) -> bool {
        if !self.search.discovery.is_running() {
            return false;
        }
        let is_alone = self.replication.member_statuses(now.into_std()).len() <= 1;
        is_alone && now.duration_since(self.start.began) < DISCOVERY_WAIT
    }

    /// Ends start-up, and signals that once every table shows the records received so far.
    async fn finish_start(&mut self, now: Instant) {
        let settling = Arc::new(StartupCompletionGuard(self.start.settled.clone()));
        self.start.is_over = true;
        // Before the server counts as ready, so that it is not called healthy while alone.
        self.report_membership(&self.replication.member_statuses(now.into_std()));
        for layer in &self.tables.layers {
            drop_when_visible(layer, Arc::clone(&settling)).await;
        }
    }
}

impl StartupProgress {
    pub(super) fn new(settled: watch::Sender<bool>, now: Instant) -> Self {
        Self {
            settled,
            began: now,
            pending_joins: None,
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
async fn drop_when_visible(layer: &TableAttachmentState, settling: Arc<StartupCompletionGuard>) {
    let batch = RecordChangeBatch {
        changes: Vec::new(),
        published: Some(Box::new(move || drop(settling))),
        ..RecordChangeBatch::default()
    };
    // If the table is gone, no query needs the records.
    drop(layer.table.send(batch).await);
}
