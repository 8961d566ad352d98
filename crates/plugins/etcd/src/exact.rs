//! The records that a directive with `exact` adds to a zone.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use portolan_proto::{Name, Rrset, RrsetRef};
use portolan_server::{ZoneFeed, ZoneFeedContent, ZoneFeedKind};
use portolan_zone::RecordTree;

use crate::copy::KeyCopy;
use crate::directive::{EtcdDirective, LeaseTtlLimits};
use crate::entry::Entry;
use crate::key::path_of;
use crate::records::RecordBuilder;

/// One zone of a directive with `exact`.
#[derive(Debug)]
pub(crate) struct ExactZone {
    pub(crate) settings: ExactZoneSettings,
    pub(crate) feed: Arc<ZoneFeed>,
}

/// The settings that determine the records of a zone. A reload keeps the zone if they are equal.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct ExactZoneSettings {
    apex: Name,
    /// The directive's other zones below `apex`, whose names are left out.
    children: Vec<Name>,
    lease_ttl: LeaseTtlLimits,
}

impl ExactZoneSettings {
    pub(crate) fn new(directive: &EtcdDirective, apex: &Name) -> Self {
        let children = directive
            .zones
            .iter()
            .filter(|zone| *zone != apex && zone.is_within(apex))
            .cloned()
            .collect();
        Self {
            apex: apex.clone(),
            children,
            lease_ttl: directive.lease_ttl,
        }
    }

    fn contains(&self, name: &Name) -> bool {
        name.is_within(&self.apex) && !self.children.iter().any(|zone| name.is_within(zone))
    }

    fn rrsets(&self, owner: &Name, entries: &[&Entry]) -> Vec<Rrset> {
        let builder = RecordBuilder {
            owner,
            limits: self.lease_ttl,
            is_exact: true,
        };
        let sets = builder.all(entries, *owner == self.apex);
        sets.iter().for_each(|set| builder.warn_of_conflict(set));
        sets.iter()
            .map(|set| RrsetRef::from_wire(&set.to_wire()).to_rrset())
            .collect()
    }
}

impl ExactZone {
    pub(crate) fn new(settings: ExactZoneSettings) -> Self {
        let feed = ZoneFeed::new(ZoneFeedKind::Etcd, settings.apex.clone(), None);
        Self { settings, feed }
    }

    /// Publishes the records of all keys.
    pub(crate) fn replace(&self, copy: &KeyCopy) {
        let apex = &self.settings.apex;
        let mut owners: BTreeMap<Name, Vec<&Entry>> = BTreeMap::new();
        for entry in copy.valid.subtree(&path_of(apex)) {
            owners.entry(entry.owner()).or_default().push(entry);
        }
        let names = owners
            .iter()
            .filter(|(owner, _)| self.settings.contains(owner))
            .map(|(owner, entries)| (owner.clone(), self.settings.rrsets(owner, entries)));
        self.publish(RecordTree::new(apex.clone()).with_names(names));
    }

    /// Publishes the records of `owners`, whose keys have changed.
    pub(crate) fn update(&self, copy: &KeyCopy, owners: &BTreeSet<Name>) {
        let Some(current) = self.feed.content() else {
            return self.replace(copy);
        };
        let changed: Vec<_> = owners
            .iter()
            .filter(|owner| self.settings.contains(owner))
            .map(|owner| {
                let sets = self.settings.rrsets(owner, &entries_of(copy, owner));
                (owner.clone(), sets)
            })
            .filter(|(name, sets)| current.records.rrsets(name) != sets)
            .collect();
        if !changed.is_empty() {
            self.publish(current.records.with_names(changed));
        }
    }

    fn publish(&self, records: RecordTree) {
        self.feed.publish(ZoneFeedContent {
            records,
            serial: None,
            serial_base: None,
            commits: 0,
        });
    }
}

/// Returns the entries that belong to `owner`. This reads all keys below it, so queries must not
/// call it.
pub(crate) fn entries_of<'c>(copy: &'c KeyCopy, owner: &Name) -> Vec<&'c Entry> {
    let path = path_of(owner);
    copy.valid
        .subtree(&path)
        .filter(|entry| entry.owner() == *owner)
        .collect()
}
