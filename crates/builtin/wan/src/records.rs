//! Tracking of whether the records that point to the public address are up to date.

use std::collections::BTreeMap;

use portolan_proto::Name;
use portolan_targets::{PublicAddressRecord, PublicAddresses, RecordSyncState};
use tokio::time::Instant;

use crate::metrics::{WanMetrics, timestamp};

/// The sync state of all local and published records that point to the public address.
#[derive(Default)]
pub(crate) struct RecordSyncTracker {
    /// The records that point to the public address, keyed by who holds them: this server, or one
    /// zone of a publisher.
    holders: BTreeMap<String, Vec<PublicAddressRecord>>,
    /// For each name and type, the time since which the record has been out of sync on this server
    /// or at a publisher; `None` if it is in sync.
    stale_since: BTreeMap<(String, &'static str), Option<Instant>>,
    /// The names that are configured to follow the public address. Other names may point to it by
    /// chance.
    pub(crate) preferred: Vec<String>,
}

/// The key in `holders` for the records that this server itself answers with, as opposed to
/// published ones.
const LOCAL: &str = "";

/// Maximum number of records tracked for this server or for one zone of a publisher, because each
/// record has its own metric series.
const MAX_RECORDS: usize = 100;

/// The states that are counted as failures, with their `error_type` label.
const FAILURES: [(RecordSyncState, &str); 2] = [
    (RecordSyncState::Failed, "provider"),
    (RecordSyncState::Refused, "refused"),
];

impl RecordSyncTracker {
    /// Replaces all tracked records of `holder` (this server or one zone of a publisher), and
    /// counts their updates and failures in the metrics.
    pub(crate) fn replace(
        &mut self,
        holder: &str,
        records: &[PublicAddressRecord],
        metrics: &WanMetrics,
        now: Instant,
    ) {
        let records: Vec<_> = records.iter().take(MAX_RECORDS).cloned().collect();
        for record in &records {
            let (name, rtype) = labels(record);
            if record.was_written || holder == LOCAL && self.is_local_update(record) {
                self.count_update(record, metrics, now);
            }
            for (state, error) in FAILURES {
                metrics
                    .failures
                    .with_label_values(&[&*name, rtype, error])
                    .inc_by((record.state == state).into());
            }
        }
        self.holders.insert(holder.to_owned(), records);
        self.holders.retain(|_, records| !records.is_empty());
    }

    /// Returns whether the address of a local record has changed. A change of a published record is
    /// counted when its publisher writes it.
    fn is_local_update(&self, record: &PublicAddressRecord) -> bool {
        let is_same_set = |other: &&PublicAddressRecord| {
            other.name == record.name && other.address.is_ipv4() == record.address.is_ipv4()
        };
        let mut holders = self
            .holders
            .iter()
            .flat_map(|(holder, records)| {
                records
                    .iter()
                    .filter(is_same_set)
                    .map(move |it| (holder, it.address))
            })
            .peekable();
        holders.peek().is_some()
            && holders.all(|(holder, address)| holder == LOCAL && address != record.address)
    }

    fn count_update(&self, record: &PublicAddressRecord, metrics: &WanMetrics, now: Instant) {
        let key = labels(record);
        let since = self.stale_since.get(&key).copied().flatten().unwrap_or(now);
        let name = &*key.0;
        let rtype = key.1;
        metrics.updates.with_label_values(&[name, rtype]).inc();
        metrics
            .duration
            .with_label_values(&[name])
            .observe((now - since).as_secs_f64());
        metrics.updated.with_label_values(&[name]).set(timestamp());
    }

    /// Compares the records with the public address, and updates the time since which each differs.
    pub(crate) fn compare(&mut self, public: &PublicAddresses, metrics: &WanMetrics, now: Instant) {
        let before = std::mem::take(&mut self.stale_since);
        for record in self.holders.values().flatten() {
            let key = labels(record);
            let since = before.get(&key).copied().flatten().unwrap_or(now);
            let stale_since = self.stale_since.entry(key).or_default();
            if record.state != RecordSyncState::InSync || !public.has(record.address) {
                *stale_since = Some(since);
            }
        }
        for (name, rtype) in self.stale_since.keys() {
            // The series has to exist before the first update, or `increase()` misses that.
            metrics
                .updates
                .with_label_values(&[&**name, rtype])
                .inc_by(0);
            metrics.duration.with_label_values(&[&**name]);
            metrics.updated.with_label_values(&[&**name]);
            metrics
                .in_sync
                .with_label_values(&[&**name])
                .set(self.stale_times(name).all(|it| it.is_none()).into());
        }
        for (name, rtype) in before
            .keys()
            .filter(|key| !self.stale_since.contains_key(key))
        {
            self.forget(name, rtype, metrics);
        }
    }

    /// Returns the primary A record (preferred names first, then fewest labels) and whether it is
    /// in sync everywhere. A publisher's record takes precedence over the local one. Skips each name that
    /// `is_private`.
    pub(crate) fn first(
        &self,
        is_private: impl Fn(&Name) -> bool,
    ) -> Option<(PublicAddressRecord, bool)> {
        let first = self
            .holders
            .values()
            .rev()
            .flatten()
            .filter(|record| record.address.is_ipv4() && !is_private(&record.name))
            .min_by_key(|record| {
                let name = record.name.to_string();
                (
                    !self.preferred.contains(&name),
                    record.name.label_count(),
                    name,
                )
            })?;
        Some((
            first.clone(),
            self.stale_since.get(&labels(first))?.is_none(),
        ))
    }

    /// Iterates over the times since which a name's A and AAAA records have been out of sync;
    /// `None` means in sync.
    fn stale_times(&self, name: &str) -> impl Iterator<Item = Option<Instant>> {
        ["A", "AAAA"]
            .into_iter()
            .filter_map(move |rtype| self.stale_since.get(&(name.to_owned(), rtype)).copied())
    }

    /// Removes the metric series of a record that no longer exists.
    fn forget(&self, name: &str, rtype: &str, metrics: &WanMetrics) {
        drop(metrics.updates.remove_label_values(&[name, rtype]));
        for (_, error) in FAILURES {
            drop(metrics.failures.remove_label_values(&[name, rtype, error]));
        }
        if self.stale_times(name).next().is_none() {
            drop(metrics.duration.remove_label_values(&[name]));
            drop(metrics.updated.remove_label_values(&[name]));
            drop(metrics.in_sync.remove_label_values(&[name]));
        }
    }
}

/// Returns a record's name and type as metric labels.
fn labels(record: &PublicAddressRecord) -> (String, &'static str) {
    let name = record.name.to_string().trim_end_matches('.').to_owned();
    (
        name,
        if record.address.is_ipv4() {
            "A"
        } else {
            "AAAA"
        },
    )
}
