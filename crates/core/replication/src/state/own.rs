//! This member's own record set.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;

use super::MAX_GOSSIP;
use crate::features::ProtocolFeatures;
use crate::member::MemberId;
use crate::rules::ReplicationRules;
use crate::wire;
use crate::wire::{
    MAX_EPOCH, MAX_ROWS, RecordSetChange, RecordSetDeltaPacker, RecordSetVersion, SourceRecords,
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
    /// The number of records that are replicated to other members.
    records: usize,
    /// The wire size of the shared records, in octets.
    weight: usize,
    /// The limit on `records`.
    max_records: usize,
    /// The limit on the wire size of the replicated records (`weight`), in octets.
    max_weight: usize,
    /// The encoded changes that are not announced yet; the last one produces the current version.
    /// `None` if other members must request the whole record set.
    pending: Option<Vec<Vec<u8>>>,
    /// The features that a member needs to understand the pending changes.
    needed: ProtocolFeatures,
    /// The time to announce the pending changes.
    flush_at: Option<Instant>,
    /// The time of the last announcement.
    flushed: Option<Instant>,
    /// The cached snapshot message of the current version.
    snapshot: Option<Bytes>,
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
            records: 0,
            weight: 0,
            max_records: rules.max_records.min(MAX_ROWS),
            max_weight: rules.max_octets,
            pending: Some(Vec::new()),
            needed: ProtocolFeatures::default(),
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
        self.records
    }

    /// Returns the sources that are replicated to other members.
    pub(super) fn sources(&self) -> &BTreeMap<u64, SourceRecords> {
        &self.shared
    }

    /// Returns the number of records that do not fit within the limits.
    pub(super) fn waiting(&self) -> usize {
        self.waiting.values().map(|source| source.rows.len()).sum()
    }

    /// Returns the description of one source that does not fit within the limits.
    pub(super) fn first_waiting(&self) -> Option<Arc<str>> {
        self.waiting
            .values()
            .next()
            .map(|source| source.origin.as_str().into())
    }

    /// Returns the limit on shared records.
    pub(super) fn limit(&self) -> usize {
        self.max_records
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
            self.write(&RecordSetChange::Complete, now);
        }
    }

    /// Applies new size limits, moving sources out of or into the replicated record set as needed.
    pub(super) fn set_rules(&mut self, rules: &ReplicationRules, now: Instant) {
        self.max_records = rules.max_records.min(MAX_ROWS);
        self.max_weight = rules.max_octets;
        let mut records = 0;
        let mut weight = 0;
        let mut beyond = Vec::new();
        for (key, source) in &self.shared {
            let more = source.rows.len();
            let heavier = source.encoded_size();
            if records + more <= self.max_records && weight + heavier <= self.max_weight {
                records += more;
                weight += heavier;
            } else {
                beyond.push(*key);
            }
        }
        for key in beyond {
            if let Some(source) = self.remove(key, now) {
                self.waiting.insert(key, source);
            }
        }
        self.admit(now);
    }

    /// Adds to the replicated record set all sources that were left out for lack of room and now
    /// fit. An oversized source does not block later ones.
    pub(super) fn admit(&mut self, now: Instant) {
        if self.records >= self.max_records
            || !self
                .waiting
                .iter()
                .any(|(key, source)| self.has_room(*key, source))
        {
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

    /// Returns the delta messages for the pending changes. If not all members support them, returns
    /// only a version announcement, so that each member pulls what it understands.
    pub(super) fn flush(
        &mut self,
        me: &MemberId,
        all: ProtocolFeatures,
        now: Instant,
    ) -> Vec<Bytes> {
        let needed = std::mem::take(&mut self.needed);
        let pending = self.pending.replace(Vec::new());
        let ops = if all.contains(needed) { pending } else { None };
        self.flush_at = None;
        self.flushed = Some(now);

        let RecordSetVersion { epoch, version } = self.stamp;
        let deltas = RecordSetDeltaPacker {
            owner: me,
            epoch,
            max_size: MAX_GOSSIP,
        };
        let packed = ops.and_then(|ops| {
            let count = u64::try_from(ops.len()).ok()?;
            deltas.pack(version + 1 - count, &ops)
        });
        packed.unwrap_or_else(|| vec![deltas.announce(version)])
    }

    /// Encodes the whole record set as a snapshot message for a member with these protocol
    /// features.
    pub(super) fn snapshot(&mut self, me: &MemberId, features: ProtocolFeatures) -> Bytes {
        let encode = |sources: &BTreeMap<u64, SourceRecords>| {
            let entries = sources.iter().map(|(key, source)| (*key, source));
            wire::snapshot(me, self.stamp, self.complete, entries)
        };
        match features.downgrade(&self.shared) {
            Cow::Borrowed(all) => self.snapshot.get_or_insert_with(|| encode(all)).clone(),
            Cow::Owned(some) => encode(&some),
        }
    }

    /// Returns whether a source would fit within the limits.
    fn has_room(&self, key: u64, source: &SourceRecords) -> bool {
        let (records, weight) = match self.shared.get(&key) {
            Some(before) => (before.rows.len(), before.encoded_size()),
            None => (0, 0),
        };
        self.records - records + source.rows.len() <= self.max_records
            && self.weight - weight + source.encoded_size() <= self.max_weight
    }

    /// Adds a source to the replicated record set, replacing any with the same key.
    fn share(&mut self, key: u64, source: SourceRecords, now: Instant) {
        self.records += source.rows.len();
        self.weight += source.encoded_size();
        self.needed = self.needed.with_needs_of(key, &source);
        let op = RecordSetChange::Put(key, source.clone());
        if let Some(before) = self.shared.insert(key, source) {
            self.records -= before.rows.len();
            self.weight -= before.encoded_size();
        }
        self.write(&op, now);
    }

    /// Removes a source from the replicated record set and returns it, or `None` if it was not in
    /// the set.
    fn remove(&mut self, key: u64, now: Instant) -> Option<SourceRecords> {
        let before = self.shared.remove(&key)?;
        self.records -= before.rows.len();
        self.weight -= before.encoded_size();
        self.write(&RecordSetChange::Remove(key), now);
        Some(before)
    }

    /// Increments the version and queues the change for announcement.
    fn write(&mut self, op: &RecordSetChange, now: Instant) {
        self.stamp.version += 1;
        self.snapshot = None;
        if let Some(pending) = &mut self.pending {
            if pending.len() < MAX_PENDING {
                pending.push(op.encode());
            } else {
                self.pending = None;
            }
        }
        let earliest = self
            .flushed
            .map_or(now, |flushed| now.max(flushed + COALESCE_INTERVAL));
        self.flush_at.get_or_insert(earliest);
    }
}
