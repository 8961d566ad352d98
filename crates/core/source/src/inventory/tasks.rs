//! The two tasks of an inventory: one sends its changes to the record table, and one stores its items.

use std::time::Duration;

use portolan_problems::ProblemReporter;
use portolan_runtime::{Tasks, clock};
use portolan_table::LoadState;
use tokio::sync::watch;

use super::Inventory;
use crate::store::StoredItems;
use crate::{ItemStore, RowSender, WritePace};

/// The interval at which unchanged items are compared with their copy, whose date must advance.
const REFRESH_INTERVAL: Duration = Duration::from_hours(1);

impl Inventory {
    /// Sends a batch after each edit and at the end of each hold. Edits that come meanwhile share the next batch.
    pub(super) async fn send_changes(self, mut rows: RowSender, served: watch::Sender<u64>) {
        let mut edits = self.0.edit_count.subscribe();
        // A retired source may be referenced for longer, but its problems end with its tasks.
        let _problems = ProblemWithdrawal(&self);
        loop {
            let count = *edits.borrow_and_update();
            let (changes, reached, next_expiry) = {
                let mut state = self.0.state.lock();
                state.ledger.expire(clock::now());
                let changes = state.ledger.take_changes();
                (changes, state.reached, state.ledger.next_expiry())
            };
            let is_news = !changes.is_empty() || rows.is_fresh();
            if rows.send_and_wait(changes, reached).await.is_err() {
                return;
            }
            served.send_replace(count);
            if is_news {
                self.0.unstored.notify_one();
            }
            tokio::select! {
                _ = edits.changed() => {}
                () = clock::sleep_until(next_expiry) => {}
            }
        }
    }

    /// Keeps the copy in `store` up to date, also when the source stops.
    pub fn keep_stored(&self, mut store: ItemStore, tasks: &Tasks) {
        if !store.is_configured() {
            return;
        }
        let inventory = self.clone();
        let stop = tasks.token().clone();
        tasks.spawn_to_end(async move {
            let mut pace = WritePace::default();
            let mut is_behind = false;
            loop {
                let interval = if is_behind {
                    WritePace::INTERVAL
                } else {
                    REFRESH_INTERVAL
                };
                tokio::select! {
                    biased;
                    () = inventory.0.unstored.notified() => {}
                    () = clock::tick(interval) => {}
                    () = stop.cancelled() => return,
                }
                let may_write = async {
                    store.wait_until_writable().await;
                    pace.wait().await;
                };
                let is_stopping = stop.run_until_cancelled(may_write).await.is_none();
                if let Some(items) = inventory.items_to_store(&store) {
                    let outcome = store.write_encoded(items).await;
                    is_behind = outcome.is_err();
                    if outcome.unwrap_or(true) {
                        pace.note_write();
                    }
                }
                if is_stopping {
                    return;
                }
            }
        });
    }

    /// Returns the copy to store, unless the one on the disk may be better.
    fn items_to_store(&self, store: &ItemStore) -> Option<std::io::Result<StoredItems>> {
        let state = self.0.state.lock();
        if state.reached == LoadState::Starting || state.ledger.awaits_host_address() {
            return None;
        }
        let items = state.ledger.lasting_items().map(|(item, _)| item);
        Some(store.encode(items, state.ledger.host_addresses(), state.day()))
    }
}

/// Withdraws the problems of an inventory when it is dropped.
struct ProblemWithdrawal<'a>(&'a Inventory);

impl Drop for ProblemWithdrawal<'_> {
    fn drop(&mut self) {
        self.0.0.state.lock().reporter = ProblemReporter::new();
    }
}
