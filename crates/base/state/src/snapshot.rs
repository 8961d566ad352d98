//! The last-writer-wins map of settings, without clocks or I/O.

use std::any::Any;
use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use crate::entry::{SettingEntry, SettingRecord, SettingWriter};

/// The number of settings in effect at which a member refuses to add another.
pub const MAX_SETTINGS: usize = 70_000;

/// The maximum number of entries, including deleted and expired ones. It leaves room for the union
/// of two full maps after a partition.
const MAX_ENTRIES: usize = 2 * MAX_SETTINGS;

/// The number of groups into which the keys are divided for comparison.
const BUCKETS: usize = 32;

/// The number of entries that one repair sends, roughly. After a large restore, all of them
/// together would overflow the receiver's queue each time.
const MAX_SENT_ENTRIES: usize = 16_000;

const MAX_SHARED_WRITERS: usize = 16;

/// An immutable state of the settings.
#[derive(Clone, Debug, Default)]
pub struct SettingsSnapshot {
    entries: BTreeMap<Arc<str>, Arc<SettingEntry>>,
    /// The highest logical version that this process has seen.
    version: u64,
    checksums: SettingsChecksums,
    /// The latest writers, which new entries share.
    writers: VecDeque<Arc<SettingWriter>>,
    derived: DerivedValue,
}

/// The value that was last derived from a snapshot. A copy starts without it.
#[derive(Debug, Default)]
struct DerivedValue(Mutex<Option<Arc<dyn Any + Send + Sync>>>);

/// A setting that is in effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ActiveSetting<'a> {
    /// The key.
    pub key: &'a str,
    /// The value.
    pub value: &'a str,
    /// The user or token that made the change.
    pub author: &'a str,
    /// The name of the member that accepted the change. It is empty outside a cluster.
    pub member: &'a str,
    /// The time at which the setting ends, if it does.
    pub expires: Option<Instant>,
    /// A number that is higher for a later change, also of another key. All members agree on it.
    pub version: u64,
}

/// A checksum for each group of keys. Members compare them to find the entries that differ.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SettingsChecksums([u64; BUCKETS]);

impl SettingsSnapshot {
    /// Returns the setting with this key, unless it is deleted or has expired at `now`.
    pub fn get(&self, key: &str, now: Instant) -> Option<ActiveSetting<'_>> {
        active(self.entries.get(key)?, now)
    }

    /// Returns the settings that are in effect at `now`, ordered by key.
    pub fn active(&self, now: Instant) -> impl Iterator<Item = ActiveSetting<'_>> {
        self.entries.values().filter_map(move |it| active(it, now))
    }

    /// Returns the settings in effect whose keys start with `prefix`, ordered by key, each with the
    /// rest of its key.
    pub fn below<'a>(
        &'a self,
        prefix: &'a str,
        now: Instant,
    ) -> impl Iterator<Item = (&'a str, ActiveSetting<'a>)> {
        let entries = self.entries_below(prefix);
        entries.filter_map(move |(rest, entry)| Some((rest, active(entry, now)?)))
    }

    /// Returns the rest of each deleted key that starts with `prefix`, with the
    /// [version](ActiveSetting::version) of its deletion.
    pub fn deleted_below<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = (&'a str, u64)> {
        self.entries_below(prefix)
            .filter(|(_, entry)| entry.value.is_none())
            .map(|(rest, entry)| (rest, entry.first_version()))
    }

    fn entries_below<'a>(
        &'a self,
        prefix: &'a str,
    ) -> impl Iterator<Item = (&'a str, &'a SettingEntry)> {
        self.entries
            .range::<str, _>((Bound::Included(prefix), Bound::Unbounded))
            .map_while(move |(key, entry)| Some((key.strip_prefix(prefix)?, &**entry)))
    }

    /// Returns the result of `derive`, which all callers share for as long as it `is_current`. The
    /// snapshot keeps one such value. This blocks while another caller derives it.
    pub fn derived<T: Any + Send + Sync>(
        &self,
        is_current: impl FnOnce(&T) -> bool,
        derive: impl FnOnce() -> T,
    ) -> Arc<T> {
        let mut slot = self.derived.0.lock();
        let value = slot
            .take()
            .and_then(|value| value.downcast::<T>().ok())
            .filter(|value| is_current(value))
            .unwrap_or_else(|| Arc::new(derive()));
        *slot = Some(Arc::<T>::clone(&value));
        value
    }

    /// Returns the next time after `now` at which a setting expires. An expiry does not produce a
    /// new snapshot.
    #[cfg(test)]
    fn next_expiry(&self, now: Instant) -> Option<Instant> {
        self.active(now).filter_map(|it| it.expires).min()
    }

    /// Returns the highest logical version so far. Every later local change has a higher one.
    pub fn version(&self) -> u64 {
        self.version
    }

    /// Returns the keys and versions of the first `limit` changes that this process has accepted after
    /// the logical `version`.
    pub fn local_versions_after(&self, version: u64, limit: usize) -> Vec<(String, u64)> {
        self.entries()
            .filter(|entry| entry.is_local && entry.version > version)
            .take(limit)
            .map(|entry| (entry.key.to_string(), entry.version))
            .collect()
    }

    /// Returns whether `key` has this version or a later one, which may be a deletion.
    pub fn has_version(&self, key: &str, version: u64) -> bool {
        self.entry(key)
            .is_some_and(|entry| entry.version >= version)
    }

    /// Returns the checksums of all entries, including deleted and expired ones.
    pub fn checksums(&self) -> &SettingsChecksums {
        &self.checksums
    }

    /// Returns the checksums as if the entries whose remaining time is an estimate were missing. A
    /// member that receives them sends its own copies of those entries.
    pub fn checksums_without_estimates(&self) -> SettingsChecksums {
        let mut checksums = self.checksums.clone();
        for entry in self.entries.values().filter(|it| it.is_estimate()) {
            checksums.0[bucket(entry)] ^= entry.checksum;
        }
        checksums
    }

    /// Returns the changes that this process has accepted after the logical `version`. If they are
    /// many, it returns some, and comparisons find the others.
    pub fn local_changes_after(&self, version: u64, now: Instant) -> Vec<SettingRecord> {
        self.entries()
            .filter(|entry| entry.is_local && entry.version > version)
            .take(MAX_SENT_ENTRIES)
            .map(|entry| entry.to_record(now))
            .collect()
    }

    /// Returns the entries that a member with the checksums `other` may lack. If they are many, it
    /// returns those of some groups, and later comparisons find the others.
    pub fn differences(&self, other: &SettingsChecksums, now: Instant) -> Vec<SettingRecord> {
        let difference = |bucket: &usize| self.checksums.0[*bucket] ^ other.0[*bucket];
        let mut buckets: Vec<_> = (0..BUCKETS).filter(|it| difference(it) != 0).collect();
        // Both members get the same order, and any change shuffles it.
        let seed = buckets.iter().map(difference).fold(0, u64::wrapping_add) | 1;
        buckets.sort_unstable_by_key(|it| difference(it).wrapping_mul(seed));
        buckets.truncate(MAX_SENT_ENTRIES * BUCKETS / self.entries.len().max(1));
        self.records(now, |it| buckets.contains(&bucket(it)))
    }

    fn records(&self, now: Instant, select: impl Fn(&SettingEntry) -> bool) -> Vec<SettingRecord> {
        self.entries
            .values()
            .filter(|entry| select(entry))
            .map(|entry| entry.to_record(now))
            .collect()
    }

    /// Gives a local change its version and its history. `unix_ms` is the time of day, which must not be
    /// far ahead, because all members then count on from it.
    pub(crate) fn stamp(&self, record: SettingRecord, unix_ms: u64) -> SettingRecord {
        let mut record = SettingRecord {
            version: unix_ms.max(self.version + 1),
            history: Some(Vec::new()),
            ..record
        };
        if let Some(previous) = self.entry(&record.key) {
            previous.pass_history_to(&mut record);
            if record.amends.is_some() {
                previous.pass_version_to(&mut record);
            }
        }
        record
    }

    pub(crate) fn entry(&self, key: &str) -> Option<&SettingEntry> {
        self.entries.get(key).map(|it| &**it)
    }

    pub(crate) fn entries(&self) -> impl Iterator<Item = &SettingEntry> {
        self.entries.values().map(|entry| &**entry)
    }

    /// Returns the settings as they would be if the time of day were certainly `time`.
    #[must_use]
    pub fn assuming_time(&self, time: Duration, now: Instant) -> Self {
        self.with_ends(|entry| Some(now + entry.remaining_at(time)?))
    }

    /// Iterates over the keys of the settings that [assuming](Self::assuming_time) `time` would end
    /// or bring back.
    pub fn keys_in_doubt(&self, time: Duration, now: Instant) -> impl Iterator<Item = &str> {
        self.entries().filter_map(move |entry| {
            let would_end = entry.remaining_at(time)?.is_zero();
            (entry.is_active(now) == would_end).then_some(&*entry.key)
        })
    }

    /// Returns a copy with the new ends that `end_of` gives to some entries.
    pub(crate) fn with_ends(&self, end_of: impl Fn(&SettingEntry) -> Option<Instant>) -> Self {
        let mut copy = self.clone();
        for entry in self.entries() {
            if let Some(end) = end_of(entry) {
                copy.replace(entry.ending_at(end));
            }
        }
        copy
    }

    /// Returns a number that changes with any entry.
    pub(crate) fn digest(&self) -> u64 {
        self.checksums
            .0
            .iter()
            .fold(0, |digest, checksum| digest ^ checksum)
    }

    /// Adds the entries that win against those in the map, and returns the keys that have changed.
    pub(crate) fn merge(
        &mut self,
        entries: impl IntoIterator<Item = SettingEntry>,
        now: Instant,
    ) -> Vec<Arc<str>> {
        let mut changed: Vec<_> = entries
            .into_iter()
            .filter_map(|entry| self.insert(entry, now))
            .collect();
        changed.extend(self.evict());
        changed
    }

    /// Adds an entry if it wins, and then returns its key. The caller must [evict](Self::evict).
    pub(crate) fn insert(&mut self, entry: SettingEntry, now: Instant) -> Option<Arc<str>> {
        let entry = match self.entry(&entry.key) {
            Some(known) => known.merged_with(entry, now)?,
            None => entry,
        };
        Some(self.replace(entry))
    }

    /// Adds an entry in place of any other for its key, and returns the key.
    pub(crate) fn replace(&mut self, mut entry: SettingEntry) -> Arc<str> {
        self.derived = DerivedValue::default();
        self.version = self.version.max(entry.version);
        match self.writers.iter().find(|writer| **writer == entry.writer) {
            Some(writer) => entry.writer = Arc::clone(writer),
            None => {
                self.writers.truncate(MAX_SHARED_WRITERS - 1);
                self.writers.push_front(Arc::clone(&entry.writer));
            }
        }
        if let Some(old) = self.entries.get(&entry.key) {
            self.checksums.0[bucket(old)] ^= old.checksum;
            entry.key = Arc::clone(&old.key);
        }
        self.checksums.0[bucket(&entry)] ^= entry.checksum;
        let key = Arc::clone(&entry.key);
        self.entries.insert(Arc::clone(&key), Arc::new(entry));
        key
    }

    /// Removes the entries beyond the limit, starting with the oldest tombstones and temporary
    /// settings. The order does not depend on the time, so all members keep the same entries.
    pub(crate) fn evict(&mut self) -> Vec<Arc<str>> {
        let excess = self.entries.len().saturating_sub(MAX_ENTRIES);
        if excess == 0 {
            return Vec::new();
        }
        let mut all: Vec<_> = self.entries.iter().collect();
        all.select_nth_unstable_by_key(excess, |(key, entry)| {
            (entry.is_permanent(), entry.version, *key)
        });
        let keys: Vec<_> = all
            .into_iter()
            .take(excess)
            .map(|(key, _)| Arc::clone(key))
            .collect();
        for key in &keys {
            self.remove(key);
        }
        keys
    }

    fn remove(&mut self, key: &str) {
        if let Some(entry) = self.entries.remove(key) {
            self.checksums.0[bucket(&entry)] ^= entry.checksum;
        }
    }
}

impl Clone for DerivedValue {
    fn clone(&self) -> Self {
        Self::default()
    }
}

pub(crate) fn active(entry: &SettingEntry, now: Instant) -> Option<ActiveSetting<'_>> {
    let setting = ActiveSetting {
        key: &entry.key,
        value: entry.value.as_deref()?,
        author: &entry.writer.author,
        member: &entry.writer.member,
        expires: entry.expires(),
        version: entry.first_version(),
    };
    entry.is_active(now).then_some(setting)
}

fn bucket(entry: &SettingEntry) -> usize {
    usize::from(entry.key_hash) % BUCKETS
}

#[cfg(test)]
mod simulation;

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use proptest::prelude::*;

    use super::*;

    fn now() -> Instant {
        tokio::time::Instant::now().into_std()
    }

    fn record(key: &str, version: u64, member: &str, value: Option<&str>) -> SettingRecord {
        SettingRecord {
            key: key.to_owned(),
            version,
            member: member.to_owned(),
            author: "root".to_owned(),
            value: value.map(str::to_owned),
            ..SettingRecord::default()
        }
    }

    fn merge(map: &mut SettingsSnapshot, records: Vec<SettingRecord>, now: Instant) {
        map.merge(
            records
                .into_iter()
                .map(|it| SettingEntry::new(it, false, now)),
            now,
        );
    }

    fn map_of(records: Vec<SettingRecord>) -> SettingsSnapshot {
        let mut map = SettingsSnapshot::default();
        merge(&mut map, records, now());
        map
    }

    fn records() -> impl Strategy<Value = Vec<SettingRecord>> {
        let value = prop::sample::select(vec![None, Some("allow"), Some("deny")]);
        let one =
            (0..40_u8, 1..4_u64, any::<bool>(), value).prop_map(|(key, version, a, value)| {
                record(&key.to_string(), version, if a { "a" } else { "b" }, value)
            });
        prop::collection::vec(one, 0..60)
    }

    proptest! {
        #[test]
        fn one_exchange_of_differences_gives_both_sides_the_union(a in records(), b in records()) {
            let union = map_of(b.iter().chain(&a).rev().cloned().collect());
            let mut a = map_of(a);
            let mut b = map_of(b);
            let now = now();
            let to_b = a.differences(b.checksums(), now);
            let to_a = b.differences(a.checksums(), now);
            merge(&mut a, to_a, now);
            merge(&mut b, to_b, now);
            for side in [a, b] {
                prop_assert_eq!(side.checksums(), union.checksums());
                prop_assert_eq!(side.records(now, |_| true), union.records(now, |_| true));
            }
        }
    }

    #[test]
    fn the_higher_version_wins_and_the_member_name_breaks_a_tie() {
        let map = map_of(vec![
            record("version", 2, "a", Some("winner")),
            record("version", 1, "b", Some("loser")),
            record("tie", 3, "b", Some("winner")),
            record("tie", 3, "a", Some("loser")),
            record("deleted", 5, "a", None),
            record("deleted", 4, "b", Some("loser")),
        ]);
        let values: Vec<_> = map.active(now()).map(|it| it.value).collect();
        assert_eq!(values, ["winner", "winner"]);
        assert_eq!(map.version(), 5);
    }

    #[test]
    fn a_pause_travels_as_its_remaining_time_and_is_never_extended() {
        let start = now();
        let seconds = Duration::from_secs;
        let pause = SettingRecord {
            lifetime_ms: Some(300_000),
            remaining_ms: Some(300_000),
            ..record("pause", 1, "a", Some(""))
        };
        let mut a = SettingsSnapshot::default();
        let mut b = SettingsSnapshot::default();
        merge(&mut a, vec![pause.clone()], start);
        // The clock of the receiver shows a different time.
        let sent = a.differences(b.checksums(), start + seconds(100));
        merge(&mut b, sent, start + seconds(5_000));
        merge(&mut b, vec![pause], start + seconds(5_100));
        assert_eq!(b.next_expiry(start), Some(start + seconds(5_200)));
        assert_eq!(b.get("pause", start + seconds(5_200)), None);
        assert_eq!(a.checksums(), b.checksums());
    }

    #[test]
    fn the_end_of_a_stored_pause_is_corrected_by_a_member_that_kept_running() {
        let pause = |remaining_ms, is_estimate| SettingRecord {
            lifetime_ms: Some(300_000),
            remaining_ms: Some(remaining_ms),
            is_estimate,
            ..record("pause", 1, "a", Some(""))
        };
        // A clock that is behind ends the pause or extends it, and one that is ahead shortens it.
        for (stored, other, expected) in [
            (0, pause(200_000, false), 200_000),
            (290_000, pause(200_000, false), 200_000),
            (100_000, pause(200_000, true), 100_000),
            (290_000, pause(200_000, true), 200_000),
        ] {
            let start = now();
            let mut maps = [SettingsSnapshot::default(), SettingsSnapshot::default()];
            merge(&mut maps[0], vec![pause(stored, true)], start);
            merge(&mut maps[1], vec![other], start);
            for (from, to) in [(0, 1), (1, 0)] {
                let sent = maps[from].differences(&maps[to].checksums_without_estimates(), start);
                merge(&mut maps[to], sent, start);
            }
            let end = Some(start + Duration::from_millis(expected));
            assert_eq!(maps.map(|it| it.next_expiry(start)), [end, end]);
        }
    }

    #[test]
    fn the_oldest_tombstones_are_evicted_before_any_rule() {
        let tombstone = |n: usize| record(&n.to_string(), n as u64 + 2, "a", None);
        let mut all = vec![record("rule", 1, "a", Some("deny"))];
        all.extend((0..=MAX_ENTRIES).map(tombstone));
        let map = map_of(all);
        assert_eq!(map.entries().count(), MAX_ENTRIES);
        let kept = ["rule", "0", "1", "2"].map(|key| map.entry(key).is_some());
        assert_eq!(kept, [true, false, false, true]);
        let copy = map_of(map.records(now(), |_| true));
        assert_eq!(copy.checksums(), map.checksums());
    }

    #[test]
    fn the_checksum_of_an_entry_is_the_same_in_every_release() {
        let entry = SettingEntry::new(record("rule", 1, "a", Some("deny")), false, now());
        assert_eq!((bucket(&entry), entry.checksum), (4, 0xe402_2417_aacd_78bc));
    }

    #[test]
    fn a_large_difference_is_sent_in_parts_until_both_maps_are_equal() {
        let now = portolan_runtime::clock::now();
        let (mut full, mut other) = <(SettingsSnapshot, SettingsSnapshot)>::default();
        let records = (0..2 * MAX_SENT_ENTRIES).map(|number| SettingRecord {
            key: number.to_string(),
            version: 1,
            ..SettingRecord::default()
        });
        full.merge(records.map(|it| SettingEntry::new(it, true, now)), now);
        for _ in 0..2 {
            assert_ne!(full.checksums(), other.checksums());
            let part = full.differences(other.checksums(), now).into_iter();
            other.merge(part.map(|it| SettingEntry::new(it, false, now)), now);
        }
        assert_eq!(full.checksums(), other.checksums());
    }
}
