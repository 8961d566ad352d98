//! Compares, charges and holds items. This does no I/O, and reads no clock.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet, HashSet, VecDeque};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use portolan_memory::NotEnoughMemory;
use portolan_proto::Name;
use portolan_table::{
    HoldReason, ItemLink, LocalSource, RecordRow, RecordSource, SourceRecordsUpdate, TableLayerId,
};

use super::{InventorySettings, host_rows};
use crate::{Item, NoRowsReason};

/// The items of one source, and the changes that the record table has yet to get.
#[derive(Debug)]
pub(super) struct ItemLedger {
    removal_hold: Duration,
    marks_doubt: bool,
    name_bytes: usize,
    entries: BTreeMap<ItemKey, Entry>,
    changed: BTreeSet<ItemKey>,
    /// The ends of the holds, in their order. An item may have returned since.
    hold_ends: VecDeque<(Instant, ItemKey)>,
    away_groups: BTreeSet<Arc<str>>,
    /// The addresses to which the source points the names of this host, if it has said so.
    host: Option<Vec<IpAddr>>,
    /// The estimated memory of all entries.
    bytes: usize,
    /// The number of the current complete list.
    list: u32,
}

type ItemKey = (TableLayerId, LocalSource);

#[derive(Debug)]
struct Entry {
    rows: Box<[RecordRow]>,
    reason: Option<Box<NoRowsReason>>,
    tenure: Tenure,
    /// The number of the last list that had the item.
    list: u32,
}

/// The reason why the rows of an item are served.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Tenure {
    /// The source has reported them.
    Reported,
    /// They were taken over from the source before a reload.
    Inherited,
    /// They were read from the stored copy.
    Stored,
    /// The source still has the item, but cannot tell its rows.
    Kept,
    /// The source no longer has them, and they are held until this time.
    Removed(Instant),
}

/// The first item that did not fit into the memory.
#[derive(Clone, Debug)]
pub struct MemoryRefusal {
    /// The item.
    pub source: LocalSource,
    /// The limit, and the room that was left.
    pub error: NotEnoughMemory,
}

/// Takes this many bytes from the budget of an edit.
pub(super) type Spend<'a> = &'a mut dyn FnMut(usize) -> Result<(), NotEnoughMemory>;

/// The most memory that each further row of a name takes.
const ROW_BYTES: usize = 150;

impl ItemLedger {
    pub(super) fn new(settings: &InventorySettings) -> Self {
        Self {
            removal_hold: settings.removal_hold,
            marks_doubt: settings.marks_doubt,
            name_bytes: settings.name_bytes,
            entries: BTreeMap::new(),
            changed: BTreeSet::new(),
            hold_ends: VecDeque::new(),
            away_groups: BTreeSet::new(),
            host: None,
            bytes: 0,
            list: 0,
        }
    }

    /// Adds or replaces an item that the source reports.
    ///
    /// # Errors
    ///
    /// Fails if some of its new names do not fit into the memory. The others are served all the same.
    pub(super) fn put(
        &mut self,
        mut item: Item,
        spend: Spend<'_>,
        now: Instant,
    ) -> Result<(), MemoryRefusal> {
        if item.is_in_doubt && self.keep(item.layer, &item.source) {
            return Ok(());
        }
        let key = (item.layer, item.source.clone());
        let known = self.entries.get_key_value(&key);
        if let Some(((_, source), entry)) = known
            && entry.is_reported_as(&item)
            && source.facts() == item.source.facts()
        {
            self.mark_listed(&key);
            return Ok(());
        }

        // An item that a rule now leaves out has lost its names as if it were removed.
        if item.reason.is_some()
            && let Some((_, entry)) = known
            && let Some(until) = self.hold_end(entry, now)
        {
            item.rows = entry.rows.to_vec();
            self.insert(item, Tenure::Removed(until));
            return Ok(());
        }

        let known_bytes =
            known.map_or(0, |((_, source), entry)| self.estimate(source, &entry.rows));
        let growth = self
            .estimate(&item.source, &item.rows)
            .saturating_sub(known_bytes);
        if growth > 0
            && let Err(error) = spend(growth)
        {
            let source = item.source.clone();
            let known_rows = known.map(|(_, entry)| &*entry.rows);
            let offered = item.rows.len();
            item.rows = self.rows_that_fit(&item.rows, known_rows.unwrap_or_default(), spend);
            if known_rows.is_none() && item.rows.is_empty() {
                return Err(MemoryRefusal { source, error });
            }
            if item.rows.len() < offered {
                self.insert(item, Tenure::Reported);
                return Err(MemoryRefusal { source, error });
            }
        }
        self.insert(item, Tenure::Reported);
        Ok(())
    }

    /// Returns the item that has rows under the ID of `source`, whatever its name.
    pub(super) fn last_known(&self, layer: TableLayerId, source: &LocalSource) -> Option<Item> {
        let ((_, known), entry) = self.find_by_id(layer, source)?;
        Some(Item::new(known.clone(), layer, self.current_rows(entry)))
    }

    /// Adds a stored item, unless the source has reported it or it does not fit into the memory.
    pub(super) fn restore(&mut self, item: Item, spend: Spend<'_>) -> Result<(), MemoryRefusal> {
        let key = (item.layer, item.source.clone());
        if !self.entries.contains_key(&key) {
            let (_, source) = key;
            spend(self.estimate(&source, &item.rows))
                .map_err(|error| MemoryRefusal { source, error })?;
            self.insert(item, Tenure::Stored);
        }
        Ok(())
    }

    /// Adds or replaces an item, without charging it.
    pub(super) fn insert(&mut self, item: Item, tenure: Tenure) {
        let key = (item.layer, item.source);
        // This also removes the known key, whose facts may be older.
        let before = self.take(&key);
        if !item.rows.is_empty() {
            self.changed.replace(key.clone());
        }
        if let Tenure::Removed(until) = tenure
            && before.is_none_or(|before| before.tenure != tenure)
        {
            self.hold_ends.push_back((until, key.clone()));
        }
        self.bytes += self.estimate(&key.1, &item.rows);
        let entry = Entry {
            rows: item.rows.into(),
            reason: item.reason,
            tenure,
            list: self.list,
        };
        self.entries.insert(key, entry);
    }

    /// Removes an item. Its rows are held first, if there is room to write them again.
    pub(super) fn remove(&mut self, key: &ItemKey, spend: Spend<'_>, now: Instant) {
        let Some(((layer, source), entry)) = self.entries.get_key_value(key) else {
            return;
        };
        let is_held = matches!(entry.tenure, Tenure::Removed(_));
        if is_held && entry.reason.is_none() {
            return;
        }
        if let Some(until) = self.hold_end(entry, now)
            && (is_held || spend(self.estimate(source, &entry.rows)).is_ok())
        {
            let item = Item::new(source.clone(), *layer, entry.rows.to_vec());
            self.insert(item, Tenure::Removed(until));
        } else {
            self.take(key);
        }
    }

    /// Begins a complete list of items.
    pub(super) fn begin_list(&mut self) {
        self.list = self.list.wrapping_add(1);
    }

    /// Removes the items that the current list lacks, apart from earlier ones and those that are out of reach.
    pub(super) fn end_list(&mut self, spend: Spend<'_>, now: Instant) {
        let missing = self.keys_where(|source, entry| {
            entry.list != self.list
                && !entry.is_earlier()
                && !self.away_groups.contains(&source.group)
        });
        for key in missing {
            self.remove(&key, spend, now);
        }
    }

    pub(super) fn forget_earlier(&mut self, is_gone: &dyn Fn(&LocalSource) -> bool) {
        for key in self.keys_where(|source, entry| entry.is_earlier() && is_gone(source)) {
            self.take(&key);
        }
    }

    pub(super) fn forget_earlier_names(&mut self, is_gone: &dyn Fn(&Name) -> bool) {
        let has_gone_name = |entry: &Entry| entry.rows.iter().any(|row| is_gone(&row.owner));
        for key in self.keys_where(|_, entry| entry.is_earlier() && has_gone_name(entry)) {
            let Some(entry) = self.take(&key) else {
                continue;
            };
            let mut rows = entry.rows.into_vec();
            rows.retain(|row| !is_gone(&row.owner));
            if !rows.is_empty() {
                let (layer, source) = key;
                self.insert(Item::new(source, layer, rows), entry.tenure);
            }
        }
    }

    /// Records whether a group is out of reach.
    pub(super) fn set_away(&mut self, group: &Arc<str>, is_away: bool) {
        let has_changed = if is_away {
            self.away_groups.insert(Arc::clone(group))
        } else {
            self.away_groups.remove(group)
        };
        if has_changed && self.marks_doubt {
            let of_group = self.keys_where(|source, _| source.group == *group);
            self.changed.extend(of_group);
        }
    }

    pub(super) fn set_host(&mut self, addresses: &[IpAddr]) {
        if self.host() != Some(addresses) {
            self.host = Some(addresses.to_vec());
            let earlier = self.keys_where(|_, entry| entry.is_earlier());
            self.changed.extend(earlier);
        }
    }

    pub(super) fn host(&self) -> Option<&[IpAddr]> {
        self.host.as_deref()
    }

    /// Ends the holds that are over.
    pub(super) fn expire(&mut self, now: Instant) {
        while let Some((until, key)) = self.hold_ends.pop_front_if(|(until, _)| *until <= now) {
            let Some(((layer, source), entry)) = self.entries.get_key_value(&key) else {
                continue;
            };
            if entry.tenure != Tenure::Removed(until) {
                continue;
            }
            match entry.reason.as_deref() {
                Some(reason) => {
                    let item = Item::without_rows(source.clone(), *layer, reason.clone());
                    self.insert(item, Tenure::Reported);
                }
                None => drop(self.take(&key)),
            }
        }
    }

    /// Returns the time at which [`expire`](Self::expire) must be called next.
    pub(super) fn next_expiry(&self) -> Option<Instant> {
        self.hold_ends.front().map(|(until, _)| *until)
    }

    pub(super) fn has_changes(&self) -> bool {
        !self.changed.is_empty()
    }

    /// Returns what the record table has yet to get.
    pub(super) fn take_changes(&mut self) -> Vec<SourceRecordsUpdate> {
        std::mem::take(&mut self.changed)
            .into_iter()
            .map(|key| self.update(key))
            .collect()
    }

    /// Iterates over the items that have rows and are not about to go, in the form for a successor.
    pub(super) fn lasting_items(&self) -> impl Iterator<Item = (Item, Tenure)> {
        self.entries
            .iter()
            .filter(|(_, entry)| !entry.rows.is_empty())
            .filter(|(_, entry)| !matches!(entry.tenure, Tenure::Removed(_)))
            .map(|((layer, source), entry)| {
                let rows = host_rows::generalize(&entry.rows, self.host().unwrap_or_default());
                (Item::new(source.clone(), *layer, rows), entry.tenure)
            })
    }

    pub(super) fn earlier(&self) -> impl Iterator<Item = &LocalSource> {
        self.entries
            .iter()
            .filter(|(_, entry)| entry.is_earlier())
            .map(|((_, source), _)| source)
    }

    /// Iterates over the items that have a reason for their lack of rows.
    pub(super) fn reasons(&self) -> impl Iterator<Item = (&LocalSource, &NoRowsReason)> {
        self.entries
            .iter()
            .filter_map(|((_, source), entry)| Some((source, entry.reason.as_deref()?)))
    }

    /// Returns whether some items may be out of date.
    pub(super) fn has_doubt(&self) -> bool {
        !self.away_groups.is_empty() || self.earlier().next().is_some()
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    fn update(&self, key: ItemKey) -> SourceRecordsUpdate {
        let Some(((layer, source), entry)) = self.entries.get_key_value(&key) else {
            let (layer, source) = key;
            return SourceRecordsUpdate {
                layer,
                source: RecordSource::Local(source),
                rows: Vec::new(),
            };
        };
        let mut update = SourceRecordsUpdate {
            layer: *layer,
            source: RecordSource::Local(source.clone()),
            rows: self.current_rows(entry),
        };
        let is_in_doubt = matches!(entry.tenure, Tenure::Stored | Tenure::Kept)
            || self.away_groups.contains(&source.group);
        if matches!(entry.tenure, Tenure::Removed(_)) {
            update.hold(HoldReason::Removed);
        } else if is_in_doubt && self.marks_doubt {
            update.hold(HoldReason::SourceAway);
        }
        update
    }

    /// Goes on serving the rows that are known under the ID of `source`. Returns whether there are any.
    fn keep(&mut self, layer: TableLayerId, source: &LocalSource) -> bool {
        let Some((key, entry)) = self.find_by_id(layer, source) else {
            return false;
        };
        let key = key.clone();
        if entry.tenure == Tenure::Kept {
            self.mark_listed(&key);
        } else {
            let item = Item::new(key.1, layer, self.current_rows(entry));
            self.insert(item, Tenure::Kept);
        }
        true
    }

    fn find_by_id(&self, layer: TableLayerId, source: &LocalSource) -> Option<(&ItemKey, &Entry)> {
        let mut first = source.clone();
        first.name = Arc::default();
        let has_id = |known: &LocalSource| {
            known.kind == source.kind && known.group == source.group && known.id == source.id
        };
        self.entries
            .range((layer, first)..)
            .take_while(|((known_layer, known), _)| *known_layer == layer && has_id(known))
            .find(|(_, entry)| {
                !entry.rows.is_empty() && !matches!(entry.tenure, Tenure::Removed(_))
            })
    }

    fn current_rows(&self, entry: &Entry) -> Vec<RecordRow> {
        if entry.is_earlier() {
            return host_rows::resolve(&entry.rows, self.host().unwrap_or_default());
        }
        entry.rows.to_vec()
    }

    /// Returns the time until which the rows of an entry stay if the source no longer has them.
    fn hold_end(&self, entry: &Entry, now: Instant) -> Option<Instant> {
        match entry.tenure {
            Tenure::Removed(until) => Some(until),
            Tenure::Reported if !entry.rows.is_empty() && !self.removal_hold.is_zero() => {
                Some(now + self.removal_hold)
            }
            _ => None,
        }
    }

    /// Returns the rows of the names that are `known` already, and of as many others as fit.
    fn rows_that_fit(
        &self,
        rows: &[RecordRow],
        known: &[RecordRow],
        spend: Spend<'_>,
    ) -> Vec<RecordRow> {
        let known: HashSet<_> = known.iter().map(|row| &row.owner).collect();
        rows.chunk_by(|one, next| one.owner == next.owner)
            .filter(|of_name| {
                known.contains(&of_name[0].owner) || spend(self.estimate_name(of_name)).is_ok()
            })
            .flatten()
            .cloned()
            .collect()
    }

    /// Estimates the most memory that an item takes.
    fn estimate(&self, source: &LocalSource, rows: &[RecordRow]) -> usize {
        let of_names: usize = rows
            .chunk_by(|one, next| one.owner == next.owner)
            .map(|of_name| self.estimate_name(of_name))
            .sum();
        let of_link = match &source.facts().link {
            Some(ItemLink::Page(url)) => url.as_str().len(),
            _ => 0,
        };
        let of_backend = source.facts().backend.as_deref().map_or(0, str::len);
        of_names.max(self.name_bytes) + source.id.len() + source.name.len() + of_link + of_backend
    }

    fn estimate_name(&self, rows: &[RecordRow]) -> usize {
        self.name_bytes + ROW_BYTES * (rows.len() - 1)
    }

    /// Removes an entry at once.
    fn take(&mut self, key: &ItemKey) -> Option<Entry> {
        let (key, entry) = self.entries.remove_entry(key)?;
        self.bytes -= self.estimate(&key.1, &entry.rows);
        if !entry.rows.is_empty() {
            self.changed.replace(key);
        }
        Some(entry)
    }

    fn mark_listed(&mut self, key: &ItemKey) {
        if let Some(entry) = self.entries.get_mut(key) {
            entry.list = self.list;
        }
    }

    fn keys_where(&self, is_wanted: impl Fn(&LocalSource, &Entry) -> bool) -> Vec<ItemKey> {
        self.entries
            .iter()
            .filter(|((_, source), entry)| is_wanted(source, entry))
            .map(|(key, _)| key.clone())
            .collect()
    }
}

impl Entry {
    fn is_earlier(&self) -> bool {
        matches!(self.tenure, Tenure::Inherited | Tenure::Stored)
    }

    fn is_reported_as(&self, item: &Item) -> bool {
        self.tenure == Tenure::Reported && *self.rows == *item.rows && self.reason == item.reason
    }
}
