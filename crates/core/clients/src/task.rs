//! The background task that keeps the snapshot up to date, and the state that it shares with
//! workers.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use parking_lot::{Mutex, MutexGuard};
use portolan_runtime::clock::{now, sleep_until};
use portolan_server::ClientLookup;
use tokio::runtime::Handle;
use tokio::sync::{Notify, mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::activity::{ClientActivity, MAX_WAITING_REPORTS};
use crate::held::{self, HeldQuerySender};
use crate::snapshot::ClientSnapshot;
use crate::tracker::ClientTracker;

/// The state behind a `ClientDirectory`.
#[derive(Debug)]
pub(crate) struct ClientDirectoryState {
    pub(crate) snapshot: ArcSwap<ClientSnapshot>,
    pub(crate) activity: ClientActivity,
    held: HeldQuerySender,
    /// Requests an update before the next periodic one.
    pub(crate) wake: Notify,
    /// The lock is also held while a snapshot is stored, so that an older one cannot replace it.
    tracker: Mutex<ClientTracker>,
}

/// The shortest pause between two updates.
const MIN_PAUSE: Duration = Duration::from_millis(5);

/// The longest pause that a slow update causes.
const MAX_PAUSE: Duration = Duration::from_millis(250);

/// The longest pause while a query is held. A lookup takes at least two updates.
const MAX_PAUSE_WHILE_HELD: Duration = Duration::from_millis(20);

/// The pause after an update as a multiple of the time that it took, which limits the processor
/// time that a flood of new addresses can use.
const IDLE_FACTOR: u32 = 10;

impl ClientDirectoryState {
    /// Updates the snapshot periodically and on request, and sends PTR queries on `queries`.
    /// Returns once the tracker is no longer at `generation`.
    pub(crate) async fn run(self: Arc<Self>, queries: Handle, generation: u64) {
        // The rate limit and the forwarder's timeout bound the number of running lookups.
        let mut lookups = JoinSet::new();
        loop {
            let start = now();
            let delay = {
                let mut tracker = self.tracker();
                // A replaced task is about to be dropped, so its lookups would never finish.
                if tracker.generation != generation {
                    return;
                }
                let update = tracker.update(&self.activity, start);
                self.snapshot.store(Arc::new(update.snapshot));
                // These queries must find their clients in the new snapshot.
                drop(update.released);
                for (address, query) in update.lookups {
                    lookups.spawn_on(async move { (address, query.send().await) }, &queries);
                }
                update.delay
            };
            let elapsed = now().saturating_duration_since(start);
            let pause = (elapsed * IDLE_FACTOR).clamp(MIN_PAUSE, MAX_PAUSE);
            let finished = tokio::select! {
                () = sleep_until(Some(start + delay)) => None,
                () = self.wake.notified() => None,
                Some(finished) = lookups.join_next() => Some(finished),
            };
            self.pause((start + elapsed + pause).saturating_duration_since(now()))
                .await;
            let others = std::iter::from_fn(|| lookups.try_join_next());
            for (address, result) in finished.into_iter().chain(others).flatten() {
                self.tracker().table.finish_lookup(address, result, now());
            }
        }
    }

    /// Pauses between two updates, but not for so long that a held query would miss its lookup.
    async fn pause(&self, mut rest: Duration) {
        while !rest.is_zero() {
            sleep(rest.min(MAX_PAUSE_WHILE_HELD)).await;
            rest = rest.saturating_sub(MAX_PAUSE_WHILE_HELD);
            if !self.held.is_idle() {
                return;
            }
        }
    }

    /// Locks the tracker.
    pub(crate) fn tracker(&self) -> MutexGuard<'_, ClientTracker> {
        self.tracker.lock()
    }
}

impl ClientLookup for ClientDirectoryState {
    fn start(&self, client: IpAddr) -> Option<watch::Receiver<()>> {
        let end = self.held.hold(client.to_canonical())?;
        self.wake.notify_one();
        Some(end)
    }
}

impl Default for ClientDirectoryState {
    fn default() -> Self {
        let (sender, reports) = mpsc::channel(MAX_WAITING_REPORTS);
        let (held, held_queries) = held::queue();
        Self {
            held,
            snapshot: ArcSwap::default(),
            activity: ClientActivity::new(sender),
            wake: Notify::new(),
            tracker: Mutex::new(ClientTracker::new(reports, held_queries)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_held_query_shortens_the_pause_after_a_slow_update() {
        let state = ClientDirectoryState::default();
        let start = now();
        state.pause(MAX_PAUSE).await;
        assert_eq!(now() - start, MAX_PAUSE);
        let _end = state.start([192, 0, 2, 7].into()).unwrap();
        state.pause(MAX_PAUSE).await;
        assert_eq!(now() - start, MAX_PAUSE + MAX_PAUSE_WHILE_HELD);
    }
}
