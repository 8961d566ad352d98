//! The changes that a source makes to its inventory.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::MutexGuard;
use portolan_file_watch::MemoryRetry;
use portolan_memory::{GrowthBudget, NotEnoughMemory};
use portolan_problems::{Problem, ProblemReporter};
use portolan_proto::Name;
use portolan_runtime::clock;
use portolan_table::{LoadState, LocalSource, RecordRow, TableLayerId};

use super::{InventoryState, ItemList, MemoryRefusal, Outage, SharedInventory};
use crate::Item;

/// One change to an [`Inventory`](crate::Inventory), which ends when this value is dropped. It holds the
/// inventory's lock.
#[derive(Debug)]
pub struct InventoryEdit<'a> {
    shared: &'a SharedInventory,
    pub(super) state: MutexGuard<'a, InventoryState>,
    budget: EditBudget,
    now: Instant,
    refusal: Option<MemoryRefusal>,
    /// Whether the source has offered all its items, so that an earlier lack of memory may be over.
    is_attempt: bool,
    lacks_memory: bool,
    reached: LoadState,
}

/// The memory by which an edit may let the items grow.
#[derive(Debug)]
struct EditBudget {
    growth: GrowthBudget,
    /// The memory of the stored items. It counts as used, but each of them is dropped or charged by the end of the edit.
    credit: usize,
}

/// The least memory that a stored item takes.
const RECALLED_ITEM_BYTES: usize = size_of::<Item>() + size_of::<RecordRow>();

impl<'a> InventoryEdit<'a> {
    pub(super) fn new(shared: &'a SharedInventory) -> Self {
        let state = shared.state.lock();
        Self {
            shared,
            budget: EditBudget {
                growth: GrowthBudget::new(state.ledger.bytes()),
                credit: state.recalled.len() * RECALLED_ITEM_BYTES,
            },
            state,
            now: clock::now(),
            refusal: None,
            is_attempt: false,
            lacks_memory: false,
            reached: LoadState::Starting,
        }
    }

    /// Replaces all items, apart from earlier ones and those of groups that are out of reach. New ones are
    /// admitted in their order, as far as the memory goes.
    pub fn replace(&mut self, items: impl IntoIterator<Item = Item>) {
        self.is_attempt = true;
        self.state.ledger.begin_list();
        for item in items {
            self.put(item);
        }
        let spend = &mut |bytes| self.budget.spend(bytes);
        self.state.ledger.end_list(spend, self.now);
    }

    /// Replaces all items with those of a complete list, and drops the earlier ones that it lacks.
    pub fn apply(&mut self, list: ItemList<impl IntoIterator<Item = Item>>) {
        self.replace(list.items);
        self.forget_earlier(|_| true);
        self.advance(list.reached);
    }

    /// Adds or replaces one item.
    pub fn put(&mut self, item: Item) {
        let is_charged = self.shared.settings.refusal_problem.is_some();
        let spend = &mut |bytes| {
            if is_charged {
                self.budget.spend(bytes)?;
            }
            Ok(())
        };
        if let Err(refusal) = self.state.ledger.put(item, spend, self.now) {
            self.refusal.get_or_insert(refusal);
        }
    }

    /// Removes one item, after its hold.
    pub fn remove(&mut self, layer: TableLayerId, source: LocalSource) {
        let key = (layer, source);
        let spend = &mut |bytes| self.budget.spend(bytes);
        self.state.ledger.remove(&key, spend, self.now);
    }

    /// Drops the earlier items that the source now knows to be gone.
    pub fn forget_earlier(&mut self, is_gone: impl Fn(&LocalSource) -> bool) {
        self.state.recalled.retain(|item| !is_gone(&item.source));
        self.state.ledger.forget_earlier(&is_gone);
        self.state
            .unrestored
            .take_if(|refusal| is_gone(&refusal.source));
    }

    /// Drops the rows of earlier items for the names that the source can no longer have.
    pub fn forget_earlier_names(&mut self, is_gone: impl Fn(&Name) -> bool) {
        self.state.recalled.retain_mut(|item| {
            item.rows.retain(|row| !is_gone(&row.owner));
            !item.rows.is_empty()
        });
        self.state.ledger.forget_earlier_names(&is_gone);
    }

    /// Sets the addresses to which the source points the names that lead to this host. The rows of earlier
    /// items follow them.
    pub fn set_host_addresses(&mut self, addresses: &[IpAddr]) {
        self.state.ledger.set_host(addresses);
    }

    /// Keeps the items of a group that is out of reach, and raises `problem` until it is back.
    pub fn unreachable(&mut self, group: &Arc<str>, problem: Problem) {
        self.begin_outage(group, &problem).raise(problem);
    }

    /// Does the same as [`unreachable`](Self::unreachable) for a source that writes its own line to the log.
    pub fn unreachable_unlogged(&mut self, group: &Arc<str>, problem: Problem) {
        self.begin_outage(group, &problem)
            .raise_with(problem, |_| {});
    }

    /// Records that a group responds, which ends its outage.
    pub fn reachable(&mut self, group: &Arc<str>) {
        let state = &mut *self.state;
        state.ledger.set_away(group, false);
        if let Some(outage) = state.groups.insert(Arc::clone(group), None).flatten() {
            state.reporter.clear(outage.kind, &outage.subject);
        }
    }

    /// Records that the source could not list its items for lack of memory, and [should try
    /// again](crate::Inventory::retry_at).
    pub fn note_lack_of_memory(&mut self) {
        self.is_attempt = true;
        self.lacks_memory = true;
    }

    /// Raises the progress. It stops at [`LoadState::Partial`] while items do not fit into the memory.
    pub fn advance(&mut self, reached: LoadState) {
        self.reached = self.reached.max(reached);
    }

    /// Returns whether any rows are about to change.
    pub fn has_changes(&self) -> bool {
        self.state.ledger.has_changes()
    }

    /// Records an outage with this problem, and returns the reporter that is to raise it.
    fn begin_outage(&mut self, group: &Arc<str>, problem: &Problem) -> &ProblemReporter {
        let state = &mut *self.state;
        state.confirmed_day = state.day();
        state.ledger.set_away(group, true);
        let known = state.groups.remove(group).flatten();
        if let Some(known) = &known
            && (known.kind != problem.kind || *known.subject != *problem.subject)
        {
            state.reporter.clear(known.kind, &known.subject);
        }
        let outage = Outage {
            since: known.map_or_else(clock::wall_time, |known| known.since),
            kind: problem.kind,
            subject: problem.subject.to_string(),
        };
        state.groups.insert(Arc::clone(group), Some(outage));
        &state.reporter
    }

    fn report_refusal(&mut self) {
        let state = &mut *self.state;
        let refusal = self.refusal.as_ref().or(state.unrestored.as_ref());
        if let (Some(refusal), Some(describe)) = (refusal, self.shared.settings.refusal_problem) {
            let problem = describe(refusal).with_plugin(self.shared.settings.directive);
            state.refusal_kind = Some(problem.kind);
            state.reporter.replace(problem.kind, [problem]);
        } else if self.is_attempt
            && !self.lacks_memory
            && let Some(kind) = state.refusal_kind.take()
        {
            state.reporter.replace(kind, []);
        }
    }

    fn schedule_retry(&mut self) {
        let state = &mut *self.state;
        let is_short = self.refusal.is_some() || self.lacks_memory;
        if !is_short && !self.is_attempt {
            return;
        }
        // An attempt before the retry is due comes from a changed input, so the delays start again.
        let now = clock::now();
        let cost = state
            .retry_at
            .and_then(|due| now.checked_duration_since(due));
        if cost.is_none() {
            state.retry = MemoryRetry::default();
        }
        let cost = cost.unwrap_or(Duration::ZERO);
        state.retry_at = is_short.then(|| now + state.retry.next_delay(cost));
    }
}

impl EditBudget {
    fn spend(&mut self, bytes: usize) -> Result<(), NotEnoughMemory> {
        self.growth.spend(bytes.saturating_sub(self.credit))?;
        self.credit = self.credit.saturating_sub(bytes);
        Ok(())
    }
}

impl Drop for InventoryEdit<'_> {
    fn drop(&mut self) {
        let spend = &mut |bytes| self.budget.spend(bytes);
        for item in std::mem::take(&mut self.state.recalled) {
            if let Err(refusal) = self.state.ledger.restore(item, spend) {
                self.state.unrestored.get_or_insert(refusal);
            }
        }
        self.report_refusal();
        self.schedule_retry();
        if self.state.refusal_kind.is_some() {
            self.reached = self.reached.min(LoadState::Partial);
        }
        self.state.reached = self.state.reached.max(self.reached);
        self.shared.edit_count.send_modify(|count| *count += 1);
    }
}
