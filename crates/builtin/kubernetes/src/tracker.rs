//! Tracks all objects of one directive: which linger after deletion, which hold lost addresses, and
//! which wins when several have the same name. An object is evaluated again only if it or a kind
//! that it depends on has changed.

mod entry;
#[cfg(test)]
mod tests;

use std::collections::HashMap;
use std::sync::Arc;

use portolan_proto::{Name, Rdata};
use portolan_table::DesiredRecord;
use portolan_targets::PublicAddresses;
use tokio::time::Instant;

pub(crate) use self::entry::TrackedKubeObject;
use crate::directive::K8sGateway;
use crate::kind::ResourceKind;
use crate::object::ObjectSet;
use crate::outcome::SkippedNameReason;
use crate::reader;
use crate::records::{
    ZoneRecords, {self},
};

/// The objects of one directive, with the names that each produces.
pub(crate) struct ObjectTracker {
    config: Arc<K8sGateway>,
    /// The objects, sorted by key.
    entries: Vec<TrackedKubeObject>,
    /// The bit set of the kinds that have been listed.
    known: u16,
    /// The public addresses with which the objects were last evaluated.
    public: PublicAddresses,
    /// The end of the startup period in which publishers leave names without an address unchanged,
    /// because the address may have been lost just before the start.
    grace: Option<Instant>,
}

/// The counts of objects and names of one kind, for metrics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct KindStats {
    /// The number of objects that have names.
    pub(crate) objects: i64,
    /// The total number of names of these objects.
    pub(crate) names: i64,
    /// The number of objects with omissions, for each reason in [`SkippedNameReason::COUNTED`].
    pub(crate) left_out: [i64; SkippedNameReason::COUNTED.len()],
}

impl ObjectTracker {
    pub(crate) fn new(config: Arc<K8sGateway>, now: Instant) -> Self {
        Self {
            grace: Some(now + config.address_hold),
            config,
            entries: Vec::new(),
            known: 0,
            public: PublicAddresses::default(),
        }
    }

    /// Updates the tracker from the current objects. `known` is the bit set of the kinds that
    /// have been listed.
    pub(crate) fn update(
        &mut self,
        listed: ObjectSet,
        known: u16,
        public: PublicAddresses,
        now: Instant,
    ) {
        self.merge(listed, now);
        let is_grace_over = self.grace.take_if(|until| *until <= now).is_some();
        let has_moved = std::mem::replace(&mut self.public, public) != public;
        let mut changed = std::mem::replace(&mut self.known, known) ^ known;
        let mut objects = ObjectSet::default();
        for entry in &mut self.entries {
            entry.expire(now);
            if entry.needs_reading {
                changed |= entry.key().kind.bit();
            }
            objects.0.extend(entry.object.clone());
        }
        let mut has_changes = false;
        for entry in &mut self.entries {
            if entry.needs_reading || has_moved || entry.outcome.needs & changed != 0 {
                let mut read = entry
                    .object
                    .as_ref()
                    .map(|object| reader::read(object, &objects, &self.config, public))
                    .unwrap_or_default();
                if read.needs & !known & ResourceKind::Namespace.bit() != 0 {
                    // These may be the names of listeners that do not admit the route.
                    read.names.clear();
                }
                if read.needs & !known != 0 {
                    entry.keep_names(&mut read);
                }
                entry.set(read);
            }
            entry.is_dirty |= is_grace_over && entry.has(SkippedNameReason::NoAddress);
            has_changes |= entry.is_dirty;
        }
        if has_changes {
            self.hide_shadowed_names();
        }
    }

    /// Calls `each` for every object that has changed since the last call, with a flag for the
    /// startup grace period. Returns the merged zone records if they may have changed.
    pub(crate) fn drain_changes(
        &mut self,
        each: &mut dyn FnMut(&mut TrackedKubeObject, bool),
    ) -> Option<ZoneRecords> {
        let mut has_records = false;
        self.entries.retain_mut(|entry| {
            if std::mem::take(&mut entry.is_dirty) {
                has_records |= entry.key().kind == ResourceKind::DnsEndpoint;
                each(entry, self.grace.is_some());
            }
            entry.object.is_some()
        });
        has_records.then(|| {
            records::merge(
                self.entries
                    .iter()
                    .flat_map(|it| &it.outcome.records)
                    .collect(),
            )
        })
    }

    pub(crate) fn entries(&self) -> &[TrackedKubeObject] {
        &self.entries
    }

    /// Returns the earliest time at which a timer changes the result.
    pub(crate) fn due(&self) -> Option<Instant> {
        self.entries
            .iter()
            .filter_map(TrackedKubeObject::due)
            .chain(self.grace)
            .min()
    }

    /// Returns the bit set of the kinds that must be watched.
    pub(crate) fn needs(&self) -> u16 {
        let mut needs = self
            .entries
            .iter()
            .fold(0, |all, it| all | it.outcome.needs);
        for kind in self.config.kinds() {
            needs |= kind.bit();
            if !kind.protocols().is_empty() {
                needs |= ResourceKind::Gateway.bit();
            }
        }
        needs
    }

    /// Counts the objects, names and omissions of each kind.
    pub(crate) fn stats(&self) -> [KindStats; ResourceKind::COUNT] {
        let mut stats = [KindStats::default(); ResourceKind::COUNT];
        for entry in &self.entries {
            let KindStats {
                objects,
                names,
                left_out,
            } = &mut stats[entry.key().kind as usize];
            let count = entry.name_count();
            *objects += i64::from(count > 0);
            *names += i64::try_from(count).unwrap_or_default();
            for (count, reason) in left_out.iter_mut().zip(SkippedNameReason::COUNTED) {
                *count += i64::from(entry.has(reason));
            }
        }
        stats
    }

    /// Merges a new list into the entries, marking objects as added, changed or deleted.
    fn merge(&mut self, listed: ObjectSet, now: Instant) {
        let mut listed = listed.0.into_iter().peekable();
        let mut new = Vec::new();
        for entry in &mut self.entries {
            while let Some(object) =
                listed.next_if(|it| !entry.is_same_version(it) && it.key < *entry.key())
            {
                new.push(TrackedKubeObject::new(object));
            }
            match listed.next_if(|it| entry.is_same_version(it) || it.key == *entry.key()) {
                Some(object) => entry.replace(object, &self.config, now),
                None => entry.delete(&self.config, now),
            }
        }
        new.extend(listed.map(TrackedKubeObject::new));
        if !new.is_empty() {
            self.entries.append(&mut new);
            // Two sorted runs, which this sort merges in one pass.
            self.entries.sort_by(|a, b| a.key().cmp(b.key()));
        }
    }

    /// Hides the names for which another object takes precedence. Objects rank by kind (except with
    /// `publish_only`, where all kinds are merged), and then addresses rank before aliases.
    fn hide_shadowed_names(&mut self) {
        let kinds = if self.config.publish_only {
            &[]
        } else {
            self.config.kinds()
        };
        let rank = |entry: &TrackedKubeObject, desired: &DesiredRecord| {
            let is_inactive =
                desired.data.is_empty() || self.config.publish_only && entry.outcome.is_withheld;
            let kind_rank = kinds.iter().position(|kind| *kind == entry.key().kind);
            (
                is_inactive,
                kind_rank,
                matches!(desired.data[..], [Rdata::Cname(_)]),
            )
        };
        let mut best = HashMap::with_capacity(self.entries.len());
        let mut is_contested = false;
        for entry in &self.entries {
            for desired in &entry.outcome.names {
                let rank = rank(entry, desired);
                let known = best.entry(&desired.name).or_insert(rank);
                is_contested |= *known != rank;
                *known = rank.min(*known);
            }
        }
        let mut changes = Vec::new();
        for (index, entry) in self.entries.iter().enumerate() {
            let is_hidden = |desired: &&DesiredRecord| {
                is_contested && best.get(&desired.name) != Some(&rank(entry, desired))
            };
            let hidden: Vec<Name> = entry
                .outcome
                .names
                .iter()
                .filter(is_hidden)
                .map(|it| it.name.clone())
                .collect();
            if hidden != entry.hidden {
                changes.push((index, hidden));
            }
        }
        for (index, hidden) in changes {
            let entry = &mut self.entries[index];
            entry.hidden = hidden;
            entry.is_dirty = true;
        }
    }
}
