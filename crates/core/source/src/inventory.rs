//! The items of one source, and all that happens to them on their way to the record table.
//!
//! A source reports its items, or that a group of them is out of reach. The inventory sends the changed rows to
//! the table, and updates the load state. It holds removed and unreachable items, checks that new ones fit into
//! the memory, and reports outages. It also stores a copy, and passes the items on at a reload.
//!
//! Items from before a restart or a reload are called *earlier* ones. They are served until the source
//! reports them again, or [forgets](InventoryEdit::forget_earlier) them.

mod edit;
mod history;
mod host_rows;
mod ledger;
mod poll;
mod settings;
mod tasks;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Instant, SystemTime};

use anyhow::Context as _;
use parking_lot::Mutex;
use portolan_file_watch::MemoryRetry;
use portolan_problems::{ProblemKind, ProblemReporter};
use portolan_proto::Name;
use portolan_runtime::{Tasks, clock};
use portolan_table::{LoadState, LocalSource, RecordChangeBatch, TableLayerId};
use tokio::sync::{Notify, mpsc, watch};

pub use self::edit::InventoryEdit;
use self::ledger::ItemLedger;
pub use self::ledger::MemoryRefusal;
pub use self::poll::ItemList;
pub use self::settings::InventorySettings;
use crate::{
    GroupStatus, Item, LeftOutSite, NoRowsReason, RowSender, SourceContext, SourceInspector,
    StoredCopy,
};

/// The handle to the items of one source. Clones share them.
#[derive(Clone, Debug)]
pub struct Inventory(Arc<SharedInventory>);

#[derive(Debug)]
struct SharedInventory {
    settings: InventorySettings,
    layers: Vec<TableLayerId>,
    state: Mutex<InventoryState>,
    edit_count: watch::Sender<u64>,
    /// The number of edits that queries see.
    served_count: watch::Receiver<u64>,
    load: watch::Receiver<LoadState>,
    /// The signal that the stored copy may be out of date.
    unstored: Notify,
}

#[derive(Debug)]
struct InventoryState {
    ledger: ItemLedger,
    /// The stored items, until the first edit ends. Most are replaced by then, and need never be charged.
    recalled: Vec<Item>,
    /// The first stored item that did not fit into the memory, until the source forgets it.
    unrestored: Option<MemoryRefusal>,
    /// The last day on which no item was in doubt.
    confirmed_day: u64,
    has_history: bool,
    /// The furthest progress that the source has reported.
    reached: LoadState,
    /// The groups that the source has reported, each with its outage if it has one.
    groups: BTreeMap<Arc<str>, Option<Outage>>,
    /// The kind of the problem that is raised while items do not fit into the memory.
    refusal_kind: Option<ProblemKind>,
    retry: MemoryRetry,
    retry_at: Option<Instant>,
    reporter: ProblemReporter,
}

#[derive(Debug)]
struct Outage {
    since: SystemTime,
    /// The kind and the subject of its problem.
    kind: ProblemKind,
    subject: String,
}

impl Inventory {
    /// Starts the inventory of a source, with the items of its predecessor or else those of the stored copy.
    ///
    /// # Errors
    ///
    /// Fails if the predecessor's items do not fit into the memory twice, as they must during a reload.
    pub async fn start(
        settings: InventorySettings,
        context: &SourceContext<'_>,
    ) -> anyhow::Result<Self> {
        let directive = settings.directive;
        let inventory = Self::spawn(settings, context.layers, context.batches(), &context.tasks);
        let predecessor = context.predecessor.and_then(SourceInspector::inventory);
        inventory
            .take_over(
                predecessor,
                &context.services.state_directory,
                &context.tasks,
            )
            .await
            .with_context(|| format!("cannot apply the change of {directive} without a restart"))?;
        Ok(inventory)
    }

    /// Starts an empty inventory that stores nothing. Its rows stay in the table when `tasks` are cancelled.
    pub fn spawn(
        settings: InventorySettings,
        layers: &[TableLayerId],
        batches: mpsc::Sender<RecordChangeBatch>,
        tasks: &Tasks,
    ) -> Self {
        let rows = RowSender::new(batches);
        let (served, served_count) = watch::channel(0);
        let state = InventoryState {
            ledger: ItemLedger::new(&settings),
            recalled: Vec::new(),
            unrestored: None,
            confirmed_day: 0,
            has_history: false,
            reached: LoadState::Starting,
            groups: BTreeMap::new(),
            refusal_kind: None,
            retry: MemoryRetry::default(),
            retry_at: None,
            reporter: ProblemReporter::new(),
        };
        let inventory = Self(Arc::new(SharedInventory {
            settings,
            layers: layers.to_vec(),
            state: Mutex::new(state),
            edit_count: watch::Sender::new(0),
            served_count,
            load: rows.state(),
            unstored: Notify::new(),
        }));
        tasks.spawn(inventory.clone().send_changes(rows, served));
        inventory
    }

    /// Begins a change. Queries see all of it at once, soon after the returned value is dropped.
    pub fn edit(&self) -> InventoryEdit<'_> {
        InventoryEdit::new(&self.0)
    }

    /// Waits until queries see all edits so far, or until the inventory has stopped.
    pub async fn served(&self) {
        let count = *self.0.edit_count.borrow();
        let mut served = self.0.served_count.clone();
        drop(served.wait_for(|served| *served >= count).await);
    }

    /// Subscribes to the progress, which changes after queries see the rows.
    pub fn load_state(&self) -> watch::Receiver<LoadState> {
        self.0.load.clone()
    }

    /// Returns the time at which the source should offer its items again, because the memory was short.
    pub fn retry_at(&self) -> Option<Instant> {
        self.0.state.lock().retry_at
    }

    /// Returns whether the inventory began with a stored copy, or with the items of a predecessor.
    pub fn has_history(&self) -> bool {
        self.0.state.lock().has_history
    }

    /// Returns whether an earlier item that is still served meets a condition.
    pub fn has_earlier(&self, is_wanted: impl Fn(&LocalSource) -> bool) -> bool {
        let state = self.0.state.lock();
        let recalled = state.recalled.iter().map(|item| &item.source);
        state.ledger.earlier().chain(recalled).any(is_wanted)
    }

    /// Returns the item that has rows under the ID of `source`, whatever its name. Stored items count from the end
    /// of the first edit.
    pub fn last_known(&self, layer: TableLayerId, source: &LocalSource) -> Option<Item> {
        self.0.state.lock().ledger.last_known(layer, source)
    }

    /// Returns the items that would have `name` but have no rows, each with the `why` and the `remedy` of its
    /// [`NoRowsReason::Other`].
    pub fn items_without(&self, name: &Name) -> Vec<(LocalSource, String, String)> {
        let state = self.0.state.lock();
        let mut found = Vec::new();
        for (source, reason) in state.ledger.reasons() {
            if let NoRowsReason::Other {
                name: wanted,
                why,
                remedy,
            } = reason
                && wanted == name
            {
                found.push((source.clone(), why.clone(), remedy.clone()));
            }
        }
        found
    }

    /// Returns the first `limit` items that have no rows, each with its reason.
    pub fn items_without_rows(&self, limit: usize) -> Vec<(LocalSource, NoRowsReason)> {
        let state = self.0.state.lock();
        state
            .ledger
            .reasons()
            .take(limit)
            .map(|(source, reason)| (source.clone(), reason.clone()))
            .collect()
    }

    /// Counts the items that have no rows.
    pub fn count_without_rows(&self) -> usize {
        self.0.state.lock().ledger.reasons().count()
    }

    pub(crate) fn sites_without_rows(&self) -> Arc<[LeftOutSite]> {
        let state = self.0.state.lock();
        state
            .ledger
            .reasons()
            .filter_map(|(_, reason)| match reason {
                NoRowsReason::Site(site) => Some(site.clone()),
                NoRowsReason::Other { .. } => None,
            })
            .collect()
    }

    pub(crate) fn group_statuses(&self) -> Vec<GroupStatus> {
        let Some(kind) = self.0.settings.kinds.first() else {
            return Vec::new();
        };
        let state = self.0.state.lock();
        state
            .groups
            .iter()
            .map(|(name, outage)| GroupStatus {
                kind: kind.group,
                name: Arc::clone(name),
                is_away: outage.is_some(),
                away_since: outage.as_ref().map(|outage| outage.since),
                problem: outage.as_ref().map(|_| "does not answer".to_owned()),
            })
            .collect()
    }
}

impl InventoryState {
    /// Returns the last day on which no item was in doubt, which may be today.
    fn day(&self) -> u64 {
        if self.ledger.has_doubt() {
            return self.confirmed_day;
        }
        StoredCopy::day_of(clock::time_of_day())
    }
}

impl SourceInspector for Inventory {
    fn inventory(&self) -> Option<&Inventory> {
        Some(self)
    }
}
