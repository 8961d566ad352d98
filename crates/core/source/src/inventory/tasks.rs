//! The two tasks of an inventory: one sends its changes to the record table, and one stores its items.

use std::io;
use std::time::Duration;

use portolan_problems::ProblemReporter;
use portolan_runtime::{Tasks, clock};
use portolan_state::StateDirectory;
use portolan_table::LoadState;
use tokio::sync::watch;

use super::Inventory;
use super::history::GroupStore;
use crate::{RowSender, WritePace};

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

    /// Keeps the stored copies up to date, also when the source stops.
    pub(super) async fn keep_stored(
        self,
        mut stores: Vec<GroupStore>,
        directory: StateDirectory,
        tasks: Tasks,
    ) {
        let mut pace = WritePace::default();
        let mut interval = REFRESH_INTERVAL;
        loop {
            tokio::select! {
                biased;
                () = self.0.unstored.notified() => {}
                () = clock::tick(interval) => {}
                () = tasks.cancelled() => return,
            }
            let may_write = async {
                directory.wait_for_final_user().await;
                pace.wait().await;
            };
            let is_stopping = tasks.token().run_until_cancelled(may_write).await.is_none();

            let mut has_written = false;
            let mut has_failed = false;
            for store in &mut stores {
                match self.store(store).await {
                    Ok(is_written) => has_written |= is_written,
                    Err(_) => has_failed = true,
                }
            }
            if is_stopping {
                return;
            }
            if has_written || has_failed {
                pace.note_write();
            }
            interval = if has_failed {
                WritePace::INTERVAL
            } else {
                REFRESH_INTERVAL
            };
        }
    }

    /// Updates one copy, unless that may be better than what is known now. Returns whether it was written.
    pub(super) async fn store(
        &self,
        GroupStore { group, store }: &mut GroupStore,
    ) -> io::Result<bool> {
        let encoded = {
            let state = self.0.state.lock();
            // The names of a host without an address have no rows.
            let lacks_address = state.ledger.host().is_some_and(<[_]>::is_empty);
            // The file has items that did not fit into the memory, and a higher limit brings them back.
            let is_incomplete = state.unrestored.is_some();
            if state.reached == LoadState::Starting || lacks_address || is_incomplete {
                return Ok(false);
            }
            let items = state
                .ledger
                .lasting_items()
                .map(|(item, _)| item)
                .filter(|item| {
                    group
                        .as_ref()
                        .is_none_or(|group| item.source.group == *group)
                });
            store.encode(items, &[], state.day())
        };
        store.write_encoded(encoded).await
    }
}

/// Withdraws the problems of an inventory when it is dropped.
struct ProblemWithdrawal<'a>(&'a Inventory);

impl Drop for ProblemWithdrawal<'_> {
    fn drop(&mut self) {
        self.0.0.state.lock().reporter = ProblemReporter::new();
    }
}
