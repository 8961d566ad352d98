//! Telling when the start is over: whoever could be joined was, and what they
//! know can be asked for.

use std::sync::Arc;
use std::time::Duration;

use portolan_table::ChangeBatch;
use tokio::sync::watch;
use tokio::time::Instant;

use super::ClusterTask;
use crate::attachment::AttachmentState;

/// How far the start has come.
pub(super) struct StartupProgress {
    /// Tells when it is over.
    pub(super) settled: watch::Sender<bool>,
    /// When it began.
    pub(super) began: Instant,
    /// Attempts of the first round that have not ended; none before there was
    /// a first round.
    pub(super) waiting: Option<usize>,
    /// When membership last had something new.
    pub(super) last_change: Instant,
    /// Whether it is over but for the tables, which do not yet show all.
    pub(super) is_over: bool,
}

/// Says that the start is over once the last layer has let go of it.
struct SettledGuard(watch::Sender<bool>);

/// However much is missing then, the start is over.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(10);

/// How long the start waits for somebody to be heard, without seeds.
const DISCOVERY_WAIT: Duration = Duration::from_millis(500);

/// How long membership has to be quiet before the start is over: what a member
/// that was joined knows of others arrives within.
pub(super) const QUIET_PERIOD: Duration = Duration::from_millis(60);

// === impl ClusterTask ===

impl ClusterTask {
    /// Notes whether the start is over: whoever could be joined was, and what
    /// they know has arrived.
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
        let listened = self.discovered.is_none()
            || self.replication.views(now.into_std()).len() > 1
            || now.duration_since(*began) >= DISCOVERY_WAIT;
        let quiet = now.duration_since(*last_change) >= QUIET_PERIOD;
        let complete = tried && listened && quiet && self.replication.is_settled();
        if complete || now.duration_since(*began) >= STARTUP_TIMEOUT {
            let settling = Arc::new(SettledGuard(settled.clone()));
            self.start.is_over = true;
            // Before the server counts as ready, so that it is not called healthy while alone.
            self.report_membership(&self.replication.views(now.into_std()));
            for layer in &self.known {
                await_table(layer, Arc::clone(&settling)).await;
            }
        }
    }
}

// === impl Settling ===

impl Drop for SettledGuard {
    fn drop(&mut self) {
        self.0.send_replace(true);
    }
}

/// Lets go of `settling` once a layer shows what it was told.
async fn await_table(layer: &AttachmentState, settling: Arc<SettledGuard>) {
    let batch = ChangeBatch {
        changes: Vec::new(),
        published: Some(Box::new(move || drop(settling))),
    };
    // Without a table nobody asks.
    drop(layer.table.send(batch).await);
}
