//! Applies changes to the copy and to the zones that are built from it.

use std::collections::BTreeSet;
use std::sync::{Arc, Weak};

use arc_swap::ArcSwapOption;
use parking_lot::Mutex;
use portolan_etcd_client::{KeyChange, KeyValue};
use portolan_problems::ProblemReporter;
use portolan_proto::Name;
use tracing::warn;

use super::leases::LeaseTable;
use crate::copy::KeyCopy;
use crate::directive::PLUGIN;
use crate::entry::{Entry, EntryPosition};
use crate::exact::{ExactZone, ExactZoneSettings};
use crate::problems;

/// The maximum number of skipped keys that one load or one batch of changes logs.
const MAX_LOGGED_KEYS: usize = 100;

/// The writer of a copy. Its methods may take long, so they run on blocking threads.
#[derive(Debug, Default)]
pub(super) struct CopyWriter {
    pub(super) prefix: String,
    /// The name of the source in problems.
    pub(super) name: String,
    /// The version that queries read, or `None` before the first load.
    pub(super) current: ArcSwapOption<KeyCopy>,
    pub(super) reporter: ProblemReporter,
    pub(super) leases: Mutex<LeaseTable>,
    /// The zones that follow the copy. The lock is held during each change, so that a new zone
    /// misses none.
    zones: Mutex<Vec<Weak<ExactZone>>>,
    /// The copy that is being read, and the number of skipped keys that it has logged.
    loading: Mutex<(KeyCopy, usize)>,
}

impl CopyWriter {
    pub(super) fn new(prefix: &str, name: String) -> Self {
        Self {
            prefix: prefix.to_owned(),
            name,
            ..Self::default()
        }
    }

    /// Adds keys to the copy that is being read. `is_first` starts a new one.
    pub(super) fn load_page(&self, keys: &[KeyValue], is_first: bool) {
        let old = self.current.load_full().unwrap_or_default();
        let mut loading = self.loading.lock();
        if is_first {
            *loading = (KeyCopy::default(), 0);
        }
        let (copy, logged) = &mut *loading;
        for key in keys {
            let entry = self.parse(key);
            log_if_skipped(&entry, &old, logged);
            copy.put(&entry);
        }
    }

    /// Replaces the copy with the one that has been read.
    pub(super) fn finish_load(&self, revision: i64) {
        let zones = self.zones.lock();
        let (copy, _) = std::mem::take(&mut *self.loading.lock());
        let copy = self.publish(revision, copy);
        for zone in zones.iter().filter_map(Weak::upgrade) {
            zone.replace(&copy);
        }
    }

    /// Applies the changes up to `revision`. Queries see all of them or none.
    pub(super) fn apply(&self, revision: i64, changes: Vec<KeyChange>) {
        let zones = self.zones.lock();
        let mut copy = Arc::unwrap_or_clone(self.current.load_full().unwrap_or_default());
        let mut owners = BTreeSet::new();
        let mut logged = 0;
        for change in changes {
            let removed = match change {
                KeyChange::Put(key) => {
                    let entry = self.parse(&key);
                    log_if_skipped(&entry, &copy, &mut logged);
                    owners.insert(entry.owner());
                    copy.put(&entry)
                }
                KeyChange::Delete(key) => copy.delete(&EntryPosition::of_key(&self.prefix, &key)),
            };
            owners.extend(removed.map(|entry| entry.owner()));
        }
        let copy = self.publish(revision, copy);
        for zone in zones.iter().filter_map(Weak::upgrade) {
            zone.update(&copy, &owners);
        }
    }

    /// Updates the TTLs in the zones after these leases have been looked up.
    pub(super) fn refresh_leases(&self, ids: &BTreeSet<i64>) {
        let zones = self.zones.lock();
        if zones.iter().all(|zone| zone.strong_count() == 0) {
            return;
        }
        let Some(copy) = self.current.load_full() else {
            return;
        };
        let is_affected = |it: &&Entry| it.lease.as_ref().is_some_and(|it| ids.contains(&it.id));
        let owners: BTreeSet<Name> = copy
            .valid
            .iter()
            .filter(is_affected)
            .map(Entry::owner)
            .collect();
        for zone in zones.iter().filter_map(Weak::upgrade) {
            zone.update(&copy, &owners);
        }
    }

    /// Returns the zone with these settings, and builds it if there is none.
    pub(super) fn zone(&self, settings: ExactZoneSettings) -> Arc<ExactZone> {
        let mut zones = self.zones.lock();
        zones.retain(|zone| zone.strong_count() > 0);
        let running = zones
            .iter()
            .filter_map(Weak::upgrade)
            .find(|zone| zone.settings == settings);
        if let Some(zone) = running {
            return zone;
        }
        let zone = Arc::new(ExactZone::new(settings));
        if let Some(copy) = self.current.load_full() {
            zone.replace(&copy);
        }
        zones.push(Arc::downgrade(&zone));
        zone
    }

    fn parse(&self, key: &KeyValue) -> Arc<Entry> {
        let lease = self.leases.lock().get(key.lease);
        let text = (&key.key[..], &key.value[..]);
        Arc::new(Entry::parse(&self.prefix, text, key.mod_revision, lease))
    }

    fn publish(&self, revision: i64, mut copy: KeyCopy) -> Arc<KeyCopy> {
        copy.revision = revision;
        let copy = Arc::new(copy);
        self.current.store(Some(Arc::clone(&copy)));
        // Each skipped key has its own log line.
        let problem = problems::bad_keys(&self.name, &copy.skipped);
        self.reporter
            .replace_with(problems::BAD_KEYS, problem, |_| {});
        copy
    }
}

/// Logs a skipped key, unless `old` has skipped it for the same reason.
fn log_if_skipped(entry: &Entry, old: &KeyCopy, logged: &mut usize) {
    let Some(reason) = entry.skip_reason.as_deref() else {
        return;
    };
    let before = old.skipped.get(&entry.position);
    if *logged < MAX_LOGGED_KEYS && before.is_none_or(|it| it.skip_reason != entry.skip_reason) {
        *logged += 1;
        warn!(
            plugin = PLUGIN,
            key = entry.key_text(),
            reason,
            problem = problems::BAD_KEYS.code,
            hint = problems::BAD_KEYS_REMEDY,
            "skipped a key"
        );
    }
}
