//! Makes `/ready` wait for the first load of each engine and each cluster.

use std::time::Duration;

use tokio::sync::watch;
use tokio::time::timeout;

use super::{Readiness, ReadinessLatch};
use crate::Tasks;

/// The time that a source of names, such as the Docker Engine, may be unreachable before the server
/// reports not ready.
const UNREACHABLE_GRACE_PERIOD: Duration = Duration::from_secs(1);

impl Readiness {
    /// Keeps the server unready until `state` has reached `loaded`. With continuous monitoring, it is unready
    /// again while `reachable` is false. Callers that have no connection to lose keep `reachable`
    /// true.
    pub fn hold<T: Copy + Ord + Send + Sync + 'static>(
        &self,
        plugin: &'static str,
        state: &watch::Receiver<T>,
        loaded: T,
        reachable: watch::Receiver<bool>,
        tasks: &Tasks,
    ) {
        let latch = self.latch(plugin);
        if *state.borrow() >= loaded {
            latch.release();
        }
        let held = drive_latch(state.clone(), loaded, reachable, latch);
        tasks.spawn(held);
    }
}

/// Marks a component as ready through `latch` once `state` has reached `loaded`, and as unready while
/// `reachable` is false. Keeps running, because a dropped latch no longer affects readiness.
async fn drive_latch<T: Ord>(
    mut state: watch::Receiver<T>,
    loaded: T,
    mut reachable: watch::Receiver<bool>,
    latch: ReadinessLatch,
) {
    if state.wait_for(|state| *state >= loaded).await.is_err() {
        return;
    }
    latch.release();
    loop {
        // A quick restart of an engine should not affect readiness.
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
