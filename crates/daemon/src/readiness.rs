//! What `/ready` waits for: the first load of each engine and of each cluster.

use std::time::Duration;

use portolan_telemetry::readiness::{Readiness, ReadinessLatch};
use tokio::sync::watch;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// Makes readiness wait.
#[derive(Debug)]
pub(crate) struct ReadinessGate {
    /// What `/ready` looks at.
    pub(crate) readiness: Readiness,
    /// The tasks that follow what it waits for.
    pub(crate) tasks: TaskTracker,
}

/// An engine that is out of reach for longer counts as lost.
const UNREACHABLE_GRACE_PERIOD: Duration = Duration::from_secs(1);

// === impl Holder ===

impl ReadinessGate {
    /// Holds readiness back until something of a directive is over. From then on it counts
    /// whether that is `in_reach`, where readiness is monitored; what cannot be lost always
    /// is.
    pub(crate) fn hold(
        &self,
        plugin: &'static str,
        loaded: &watch::Receiver<bool>,
        reachable: watch::Receiver<bool>,
        stop: CancellationToken,
    ) {
        let latch = self.readiness.latch(plugin);
        if *loaded.borrow() {
            latch.release();
        }
        let held = drive_latch(loaded.clone(), reachable, latch);
        self.tasks.spawn(stop.run_until_cancelled_owned(held));
    }
}

/// Releases a latch once something is over, and holds it again while that is out of
/// reach. Never ends, since a latch that is dropped no longer counts.
async fn drive_latch(
    mut loaded: watch::Receiver<bool>,
    mut reachable: watch::Receiver<bool>,
    latch: ReadinessLatch,
) {
    if loaded.wait_for(|loaded| *loaded).await.is_err() {
        return;
    }
    latch.release();
    loop {
        // An engine that restarts is back before anybody has to know.
        let back = timeout(UNREACHABLE_GRACE_PERIOD, reachable.wait_for(|is| *is));
        if back.await.is_err() {
            latch.hold();
        }
        let is_lost = async {
            reachable.wait_for(|is| *is).await?;
            latch.release();
            reachable.wait_for(|is| !*is).await.map(drop)
        };
        if is_lost.await.is_err() {
            return std::future::pending().await;
        }
    }
}
