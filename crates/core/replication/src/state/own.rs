//! This member's own record set.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;

use super::MAX_GOSSIP;
use super::size::RecordSetSize;
use crate::member::MemberId;
use crate::rules::ReplicationRules;
use crate::wire;
use crate::wire::{
    EncodedRecordSet, MAX_EPOCH, MAX_ROWS, RecordSetChange, RecordSetDeltaPacker, RecordSetVersion,
    SourceRecords,
};

/// The minimum interval between announcements of record changes to the cluster. Changes within it
/// are sent together.
const COALESCE_INTERVAL: Duration = Duration::from_millis(20);

/// With more unannounced changes than this, other members request our whole record set instead of
/// receiving incremental updates.
const MAX_PENDING: usize = 300;

/// This member's record set, with the changes that have not been announced yet.
///
/// Sources that exceed the limits wait outside the set until there is room.
#[derive(Debug)]
pub(super) struct LocalRecordSet {
    /// The current epoch and version.
    stamp: RecordSetVersion,
    /// Whether this member has finished the initial sync of its own record sources.
    complete: bool,
    /// The record sources that are replicated to other members, by key.
    shared: BTreeMap<u64, SourceRecords>,
    /// The record sources that are not replicated because they exceed the size limits, by key.
    waiting: BTreeMap<u64, SourceRecords>,
    /// The size of the sources in `shared`.
    size: RecordSetSize,
    max_size: RecordSetSize,
    /// The changes that are not announced yet; the last one produces the current version.
    /// `None` if other members must request the whole record set.
    pending: Option<Vec<RecordSetChange>>,
    /// The time to announce the pending changes.
    flush_at: Option<Instant>,
    /// The time of the last announcement.
    flushed: Option<Instant>,
    /// The cached snapshot message of the current version.
    snapshot: Option<EncodedRecordSet>,
}

impl LocalRecordSet {
    pub(super) fn new(rules: &ReplicationRules) -> Self {
        Self {
            stamp: RecordSetVersion {
                epoch: 1,
                version: 0,
            },
            complete: false,
            shared: BTreeMap::new(),
            waiting: BTreeMap::new(),
            size: RecordSetSize::default(),
            max_size: size_limit(rules),
            pending: Some(Vec::new()),
            flush_at: None,
            flushed: None,
            snapshot: None,
        }
    }

    pub(super) fn stamp(&self) -> RecordSetVersion {
        self.stamp
    }

    /// Returns the number of records that are replicated to other members.
    pub(super) fn records(&self) -> usize {
        self.size.records
    }

    /// Returns the sources that are replicated to other members.
    pub(super) fn sources(&self) -> &BTreeMap<u64, SourceRecords> {
        &self.shared
    }

    /// Returns the number of records that do not fit within the limits.
    pub(super) fn waiting_records(&self) -> usize {
        self.waiting.values().map(|source| source.rows.len()).sum()
    }

    /// Returns the description of one source that does not fit within the limits.
    pub(super) fn first_waiting(&self) -> Option<Arc<str>> {
        self.waiting
            .values()
            .next()
            .map(|source| Arc::clone(&source.origin.title))
    }

    /// Returns the limit on shared records.
    pub(super) fn limit(&self) -> usize {
        self.max_size.records
    }

    pub(super) fn is_complete(&self) -> bool {
        self.complete
    }

    /// Returns the time to announce the pending changes, if there are any.
    pub(super) fn flush_at(&self) -> Option<Instant> {
        self.flush_at
    }

    /// Replaces the records of a source. Sources that were left out for lack of room are not
    /// reconsidered: see [`admit`](Self::admit).
    pub(super) fn put(&mut self, key: u64, source: SourceRecords, now: Instant) {
        if source.rows.is_empty() {
            self.waiting.remove(&key);
            self.remove(key, now);
        } else if self.shared.get(&key) != Some(&source) {
            self.waiting.remove(&key);
            if self.has_room(key, &source) {
                self.share(key, source, now);
            } else {
                self.remove(key, now);
                self.waiting.insert(key, source);
            }
        }
    }

    /// Marks the initial sync of this member's own record sources as finished.
    pub(super) fn set_complete(&mut self, now: Instant) {
        if !self.complete {
            self.complete = true;
            self.queue_change(RecordSetChange::Complete, now);
        }
    }

    /// Applies new size limits, moving sources out of or into the replicated record set as needed.
    pub(super) fn set_rules(&mut self, rules: &ReplicationRules, now: Instant) {
        self.max_size = size_limit(rules);

        let mut kept = RecordSetSize::default();
        let mut excess_keys = Vec::new();
        for (key, source) in &self.shared {
            let with_source = kept + RecordSetSize::of(source);
            if with_source.is_within(self.max_size) {
                kept = with_source;
            } else {
                excess_keys.push(*key);
            }
        }

        for key in excess_keys {
            if let Some(source) = self.remove(key, now) {
                self.waiting.insert(key, source);
            }
        }
        self.admit(now);
    }

    /// Adds to the replicated record set all sources that were left out for lack of room and now
    /// fit. An oversized source does not block later ones.
    pub(super) fn admit(&mut self, now: Instant) {
        if self.size.records >= self.max_size.records {
            return;
        }
        let does_any_fit = self
            .waiting
            .iter()
            .any(|(key, source)| self.has_room(*key, source));
        if !does_any_fit {
            return;
        }

        for (key, source) in std::mem::take(&mut self.waiting) {
            if self.has_room(key, &source) {
                self.share(key, source, now);
            } else {
                self.waiting.insert(key, source);
            }
        }
    }

    /// Moves to an epoch after that of `seen`, because a peer has a newer version of our record set
    /// than we do. Returns `false` if the epochs are exhausted.
    pub(super) fn advance_epoch(&mut self, seen: RecordSetVersion, now: Instant) -> bool {
        let epoch = seen.epoch.max(self.stamp.epoch) + 1;
        if epoch > MAX_EPOCH {
            return false;
        }
        self.stamp.epoch = epoch;
        self.snapshot = None;
        self.pending = None;
        self.flush_at = Some(now);
        true
    }

    /// Schedules an announcement of the whole record set, because it now belongs to a new member ID
    /// that no peer knows.
    pub(super) fn reannounce(&mut self, now: Instant) {
        self.snapshot = None;
        self.pending = None;
        self.flush_at = Some(now);
    }

    /// Returns the delta messages for the pending changes, or an announcement of the version if they
    /// are too many or too large.
    pub(super) fn flush(&mut self, me: &MemberId, now: Instant) -> Vec<Bytes> {
        let pending = self.pending.replace(Vec::new());
        self.flush_at = None;
        self.flushed = Some(now);

        let RecordSetVersion { epoch, version } = self.stamp;
        let packer = RecordSetDeltaPacker {
            owner: me,
            epoch,
            max_size: MAX_GOSSIP,
        };
        let packed = pending.and_then(|ops| {
            let count = u64::try_from(ops.len()).ok()?;
            let first_version = version + 1 - count;
            packer.pack(first_version, &ops)
        });
        // Members that learn only the version pull the whole set.
        packed.unwrap_or_else(|| vec![packer.announce(version)])
    }

    /// Encodes the whole record set as a snapshot message.
    pub(super) fn snapshot(&mut self, me: &MemberId) -> EncodedRecordSet {
        let entries = self.shared.iter().map(|(key, source)| (*key, source));
        self.snapshot
            .get_or_insert_with(|| wire::snapshot(me, self.stamp, self.complete, entries))
            .clone()
    }

    /// Returns whether a source would fit within the limits.
    fn has_room(&self, key: u64, source: &SourceRecords) -> bool {
        let replaced = self
            .shared
            .get(&key)
            .map(RecordSetSize::of)
            .unwrap_or_default();
        let new_size = self.size - replaced + RecordSetSize::of(source);
        new_size.is_within(self.max_size)
    }

    /// Adds a source to the replicated record set, replacing any with the same key.
    fn share(&mut self, key: u64, source: SourceRecords, now: Instant) {
        self.size = self.size + RecordSetSize::of(&source);
        let op = RecordSetChange::Put(key, source.clone());
        if let Some(before) = self.shared.insert(key, source) {
            self.size = self.size - RecordSetSize::of(&before);
        }
        self.queue_change(op, now);
    }

    /// Removes a source from the replicated record set and returns it, or `None` if it was not in
    /// the set.
    fn remove(&mut self, key: u64, now: Instant) -> Option<SourceRecords> {
        let before = self.shared.remove(&key)?;
        self.size = self.size - RecordSetSize::of(&before);
        self.queue_change(RecordSetChange::Remove(key), now);
        Some(before)
    }

    /// Increments the version and queues the change for announcement.
    fn queue_change(&mut self, op: RecordSetChange, now: Instant) {
        self.stamp.version += 1;
        self.snapshot = None;
        if let Some(pending) = &mut self.pending {
            if pending.len() < MAX_PENDING {
                pending.push(op);
            } else {
                // Members pull the whole set instead of so many changes.
                self.pending = None;
            }
        }

        let earliest = self
            .flushed
            .map_or(now, |flushed| now.max(flushed + COALESCE_INTERVAL));
        self.flush_at.get_or_insert(earliest);
    }
}

/// Returns the limit on our own record set, which must also fit into one message.
fn size_limit(rules: &ReplicationRules) -> RecordSetSize {
    RecordSetSize {
        records: rules.max_records.min(MAX_ROWS),
        ..RecordSetSize::allowed_by(rules)
    }
}
