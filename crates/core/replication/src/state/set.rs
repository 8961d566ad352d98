//! The local copy of another member's record set.

use std::collections::{BTreeMap, BTreeSet};

use portolan_memory::GrowthBudget;

use super::size::RecordSetSize;
use crate::member::MemberId;
use crate::rules::ReplicationRules;
use crate::validate::RecordRejection;
use crate::wire;
use crate::wire::{
    EncodedRecordSet, RecordSetChange, RecordSetDelta, RecordSetSnapshot, RecordSetVersion,
    SourceRecords,
};

/// Maximum number of out-of-order deltas that are buffered per member.
const MAX_BUFFERED_DELTAS: usize = 64;

/// The local copy of another member's record set.
///
/// It keeps all records as the owner wrote them, including those that are not served here, because
/// members with other rules may pull the set from us.
#[derive(Debug, Default)]
pub(super) struct RemoteRecordSet {
    /// The epoch and version of the copy. Two zeros mean that nothing has been received.
    stamp: RecordSetVersion,
    /// Whether the member that owns the record set has finished the initial sync of its sources.
    complete: bool,
    sources: BTreeMap<u64, SourceRecords>,
    size: RecordSetSize,
    /// Buffered out-of-order deltas, by epoch and first version.
    buffered: BTreeMap<RecordSetVersion, Vec<RecordSetChange>>,
    /// The cached snapshot message of the current version.
    snapshot: Option<EncodedRecordSet>,
}

/// The result of applying a delta or snapshot to a copy of a record set.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum RecordSetUpdateOutcome {
    /// The message contains nothing new.
    Old,
    /// The message was applied and changed these sources, possibly none.
    Applied(BTreeSet<u64>),
    /// The delta arrived out of order and was buffered.
    Buffered,
    /// The delta arrived out of order, and the buffer is full.
    Dropped,
    /// The message would exceed the limits. Contains the sources changed up to that point.
    Refused(BTreeSet<u64>, SetRefusal),
}

/// The reason why a record set cannot grow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SetRefusal {
    /// The number of records that it would have.
    pub(super) records: usize,
    pub(super) why: RecordRejection,
}

/// The most memory that a source, a record and an item take without their text, here and in the record table.
const SOURCE_BYTES: usize = 1_600;
const RECORD_BYTES: usize = 300;
const ITEM_BYTES: usize = 240;

impl RemoteRecordSet {
    pub(super) fn stamp(&self) -> RecordSetVersion {
        self.stamp
    }

    /// Returns whether any version of the member's record set has been received.
    pub(super) fn is_known(&self) -> bool {
        self.stamp != RecordSetVersion::default()
    }

    pub(super) fn is_complete(&self) -> bool {
        self.complete
    }

    /// Returns whether a source came without its item.
    pub(super) fn lacks_items(&self) -> bool {
        self.size.items < self.sources.len()
    }

    /// Returns the number of records.
    pub(super) fn records(&self) -> usize {
        self.size.records
    }

    pub(super) fn sources(&self) -> &BTreeMap<u64, SourceRecords> {
        &self.sources
    }

    /// Applies a delta and any buffered ones that follow it, or buffers it if it is out of order.
    pub(super) fn apply_delta(
        &mut self,
        delta: RecordSetDelta,
        rules: &ReplicationRules,
    ) -> RecordSetUpdateOutcome {
        if delta.last_version() <= self.stamp {
            return RecordSetUpdateOutcome::Old;
        }
        if self.has_gap_before(delta.epoch, delta.first) {
            return self.buffer_delta(delta);
        }

        let mut changed = BTreeSet::new();
        let result = self
            .apply_ops(delta.first, delta.ops, rules, &mut changed)
            .and_then(|()| self.apply_buffered(rules, &mut changed));
        match result {
            Ok(()) => RecordSetUpdateOutcome::Applied(changed),
            Err(refusal) => RecordSetUpdateOutcome::Refused(changed, refusal),
        }
    }

    /// Applies a snapshot if it is newer, and then any buffered deltas that follow it. One of the same
    /// version can supply missing items.
    pub(super) fn apply_snapshot(
        &mut self,
        mut snapshot: RecordSetSnapshot,
        rules: &ReplicationRules,
    ) -> RecordSetUpdateOutcome {
        if snapshot.stamp <= self.stamp {
            let changed = self.add_items(snapshot);
            return if changed.is_empty() {
                RecordSetUpdateOutcome::Old
            } else {
                RecordSetUpdateOutcome::Applied(changed)
            };
        }

        let source_count = snapshot.entries.len();
        let mut size = RecordSetSize::of_all(&snapshot.entries);
        if self.admit(size, source_count, rules).is_err() {
            // The records may fit without their items.
            for (_, source) in &mut snapshot.entries {
                source.drop_item();
            }
            size = RecordSetSize::of_all(&snapshot.entries);
            if let Err(refusal) = self.admit(size, source_count, rules) {
                return RecordSetUpdateOutcome::Refused(BTreeSet::new(), refusal);
            }
        }
        let mut changed = self.replace_sources(snapshot.entries);
        self.stamp = snapshot.stamp;
        self.complete = snapshot.complete;
        self.size = size;
        self.snapshot = None;
        match self.apply_buffered(rules, &mut changed) {
            Ok(()) => RecordSetUpdateOutcome::Applied(changed),
            Err(refusal) => RecordSetUpdateOutcome::Refused(changed, refusal),
        }
    }

    /// Takes the missing items from a snapshot of the same version, and returns the keys of their sources.
    pub(super) fn add_items(&mut self, snapshot: RecordSetSnapshot) -> BTreeSet<u64> {
        let mut changed = BTreeSet::new();
        if snapshot.stamp != self.stamp || !self.lacks_items() {
            return changed;
        }
        let mut entries = snapshot.entries;
        entries.retain(|(key, source)| {
            !source.lacks_item() && self.sources.get(key).is_some_and(SourceRecords::lacks_item)
        });
        let added = RecordSetSize::of_all(&entries);
        let size = RecordSetSize {
            items: self.size.items + added.items,
            item_octets: self.size.item_octets + added.item_octets,
            ..self.size
        };
        if !self.has_memory_for(size, self.sources.len()) {
            return changed;
        }

        for (key, described) in entries {
            if let Some(source) = self.sources.get_mut(&key) {
                source.origin.item = described.origin.item;
                source.encoded_item = described.encoded_item;
                changed.insert(key);
                self.snapshot = None;
            }
        }
        self.size = size;
        changed
    }

    /// Discards the buffered deltas.
    pub(super) fn drop_buffered_deltas(&mut self) {
        self.buffered.clear();
    }

    /// Encodes the whole record set as a snapshot message.
    pub(super) fn snapshot(&mut self, owner: &MemberId) -> EncodedRecordSet {
        let entries = self.sources.iter().map(|(key, source)| (*key, source));
        self.snapshot
            .get_or_insert_with(|| wire::snapshot(owner, self.stamp, self.complete, entries))
            .clone()
    }

    /// Checks that the set may get this `size` and number of sources.
    fn admit(
        &self,
        size: RecordSetSize,
        source_count: usize,
        rules: &ReplicationRules,
    ) -> Result<(), SetRefusal> {
        let why = if !size.is_within(RecordSetSize::allowed_by(rules)) {
            RecordRejection::TooManyRecords
        } else if !self.has_memory_for(size, source_count) {
            RecordRejection::NoMemory
        } else {
            return Ok(());
        };
        Err(SetRefusal {
            records: size.records,
            why,
        })
    }

    fn has_memory_for(&self, size: RecordSetSize, source_count: usize) -> bool {
        let held = estimate_memory(self.size, self.sources.len());
        let growth = estimate_memory(size, source_count).saturating_sub(held);
        GrowthBudget::new(held).spend(growth).is_ok()
    }

    /// Replaces all sources, and returns the keys of those that were added, changed or removed.
    fn replace_sources(&mut self, sources: Vec<(u64, SourceRecords)>) -> BTreeSet<u64> {
        let mut before = std::mem::take(&mut self.sources);
        let mut changed = BTreeSet::new();
        for (key, mut source) in sources {
            let former = before.remove(&key);
            keep_former_item(&mut source, former.as_ref());
            if former.as_ref() != Some(&source) {
                changed.insert(key);
            }
            self.sources.insert(key, source);
        }
        changed.extend(before.into_keys());
        changed
    }

    /// Returns whether changes are missing between our copy and the change that produces `version`.
    fn has_gap_before(&self, epoch: u64, version: u64) -> bool {
        (epoch, version) > (self.stamp.epoch, self.stamp.version + 1)
    }

    /// Buffers an out-of-order delta.
    fn buffer_delta(&mut self, delta: RecordSetDelta) -> RecordSetUpdateOutcome {
        let at = RecordSetVersion {
            epoch: delta.epoch,
            version: delta.first,
        };
        if delta.ops.is_empty() || self.buffered.contains_key(&at) {
            return RecordSetUpdateOutcome::Old;
        }
        if self.buffered.len() >= MAX_BUFFERED_DELTAS {
            return RecordSetUpdateOutcome::Dropped;
        }
        self.buffered.insert(at, delta.ops);
        RecordSetUpdateOutcome::Buffered
    }

    /// Applies buffered deltas up to the first gap.
    fn apply_buffered(
        &mut self,
        rules: &ReplicationRules,
        changed: &mut BTreeSet<u64>,
    ) -> Result<(), SetRefusal> {
        while let Some((&at, _)) = self.buffered.first_key_value() {
            if self.has_gap_before(at.epoch, at.version) {
                break;
            }
            let ops = self.buffered.remove(&at).unwrap_or_default();
            if at.epoch == self.stamp.epoch {
                self.apply_ops(at.version, ops, rules, changed)?;
            }
        }
        Ok(())
    }

    /// Applies the changes that produce version `first` and later, skipping those already applied.
    fn apply_ops(
        &mut self,
        first: u64,
        ops: Vec<RecordSetChange>,
        rules: &ReplicationRules,
        changed: &mut BTreeSet<u64>,
    ) -> Result<(), SetRefusal> {
        for (version, op) in (first..).zip(ops) {
            if version <= self.stamp.version {
                continue;
            }
            self.apply_op(op, rules, changed)?;
            self.stamp.version = version;
            self.snapshot = None;
        }
        Ok(())
    }

    /// Applies one change, and adds its source to `changed`.
    fn apply_op(
        &mut self,
        op: RecordSetChange,
        rules: &ReplicationRules,
        changed: &mut BTreeSet<u64>,
    ) -> Result<(), SetRefusal> {
        let (key, mut source) = match op {
            RecordSetChange::Put(key, source) => (key, Some(source)),
            RecordSetChange::Remove(key) => (key, None),
            RecordSetChange::Complete => {
                self.complete = true;
                return Ok(());
            }
        };

        let removed = self
            .sources
            .get(&key)
            .map(RecordSetSize::of)
            .unwrap_or_default();
        let mut size = self.size - removed;
        if let Some(source) = &mut source {
            let source_count = self.sources.len() + usize::from(!self.sources.contains_key(&key));
            let with_item = size + RecordSetSize::of(source);
            if self.admit(with_item, source_count, rules).is_err() {
                source.drop_item();
                self.admit(size + RecordSetSize::of(source), source_count, rules)?;
            }
            size = size + RecordSetSize::of(source);
            keep_former_item(source, self.sources.get(&key));
        }

        self.size = size;
        match source {
            Some(source) => self.sources.insert(key, source),
            None => self.sources.remove(&key),
        };
        changed.insert(key);
        Ok(())
    }
}

/// Estimates the memory of a set in bytes. An item's text is kept as it came, decoded, and in the cached
/// snapshot.
fn estimate_memory(size: RecordSetSize, source_count: usize) -> usize {
    let records = SOURCE_BYTES * source_count + RECORD_BYTES * size.records + 2 * size.octets;
    let items = ITEM_BYTES * size.items + 3 * size.item_octets;
    records + items
}

/// Lets a source that came without its item keep the former one until the owner has sent it. Otherwise the
/// rank of a site would change meanwhile.
fn keep_former_item(source: &mut SourceRecords, former: Option<&SourceRecords>) {
    if let Some(former) = former
        && source.lacks_item()
        && source.origin.title == former.origin.title
    {
        source.origin.item.clone_from(&former.origin.item);
    }
}
