//! Reads a block's local names from the record table and the feeds, for merging into its zones.

use std::collections::BTreeSet;
use std::sync::Arc;

use portolan_kubernetes::{KubernetesHandle, ZoneRecords};
use portolan_proto::{Name, Qname, Rrset, Rtype};
use portolan_server::{LocalRecordLayer, ZoneFeed, ZoneFeedKind};
use portolan_table::{RecordTable, TableSnapshot, is_public_rrset};
use portolan_zone::OverlayRrsets;

use super::feeds::{FeedChanges, FeedTracker};
use crate::coverage::ZoneApexSet;
use crate::zone::rebase;

/// Tracks which of a block's local names have changed since they were last merged into its zones.
pub(crate) struct LocalNameTracker {
    table: Arc<RecordTable>,
    /// The server block's record table layers, in lookup order.
    pub(super) layers: Vec<LocalRecordLayer>,
    /// The zones for which the record table layers answer.
    zones: ZoneApexSet,
    /// The alias zones, as pairs of the alias and the zone whose names it mirrors.
    aliases: Vec<(Name, Name)>,
    /// The Kubernetes sources, each with its non-address records as last merged.
    gateways: Vec<(Arc<KubernetesHandle>, Arc<ZoneRecords>)>,
    /// The feeds of `dynupdate` and `etcd`.
    pub(super) feeds: FeedTracker,
    /// The table snapshot that was last merged.
    pub(super) snapshot: Option<Arc<TableSnapshot>>,
}

impl LocalNameTracker {
    pub(crate) fn new(
        table: Arc<RecordTable>,
        layers: Vec<LocalRecordLayer>,
        aliases: Vec<(Name, Name)>,
        gateways: &[Arc<KubernetesHandle>],
        feeds: &[Arc<ZoneFeed>],
    ) -> Self {
        Self {
            feeds: FeedTracker::new(feeds),
            gateways: gateways
                .iter()
                .map(|it| (Arc::clone(it), Arc::default()))
                .collect(),
            table,
            zones: layers
                .iter()
                .flat_map(|layer| &layer.source.zones)
                .collect(),
            layers,
            aliases,
            snapshot: None,
        }
    }

    /// Tells the table of a served zone, whose top-level domain therefore has local names.
    pub(super) fn record_zone(&self, apex: &Name) {
        self.table.top_level_domains().record_zone(apex);
    }

    /// Advances to the current table, and returns the names that changed since the last call,
    /// including those of the feeds. `include_all` adds all unchanged names.
    pub(super) fn take_changes(&mut self, fed: &FeedChanges, include_all: bool) -> Vec<Name> {
        // A zone cut hides or reveals the names of all sources but `dynupdate`.
        let includes_others = include_all || !fed.cuts.is_empty();
        let now = self.table.load_full();
        let before = self.snapshot.replace(Arc::clone(&now));
        let mut names = Vec::new();
        let mut note = |name: &[u8]| {
            let Ok(name) = Name::from_wire(name) else {
                return;
            };
            names.extend(
                self.aliases
                    .iter()
                    .filter_map(|(alias, zone)| rebase(&name, zone, alias)),
            );
            names.push(name);
        };
        if let Some(before) = &before {
            now.changes_since(Some(before), &mut note);
        }
        if includes_others || before.is_none() {
            now.changes_since(None, &mut note);
        }
        fed.names.iter().for_each(|name| note(name.as_wire()));
        for (kind, is_included) in [
            (ZoneFeedKind::Etcd, includes_others),
            (ZoneFeedKind::Dynamic, include_all),
        ] {
            if is_included {
                self.feeds.names(kind).for_each(|name| note(name.as_wire()));
            }
        }
        for (gateway, taken) in &mut self.gateways {
            let before = std::mem::replace(taken, Arc::clone(&gateway.records().borrow()));
            if includes_others || !Arc::ptr_eq(&before, taken) {
                for name in before.keys().chain(taken.keys()) {
                    note(name.as_wire());
                }
            }
        }
        names.sort_unstable();
        names.dedup();
        names
    }

    /// Returns the zones of the feeds and their aliases, each with its feed.
    pub(super) fn fed_zones(&self) -> impl Iterator<Item = (Name, &Arc<ZoneFeed>)> {
        self.feeds.feeds().flat_map(|feed| {
            let zones = self.with_aliases(BTreeSet::from([feed.apex().clone()]));
            zones.into_iter().map(move |apex| (apex, feed))
        })
    }

    /// Returns the zones with a feed that has no content yet, and their aliases.
    pub(super) fn loading(&self) -> BTreeSet<Name> {
        self.with_aliases(self.feeds.loading())
    }

    /// Returns the zone `apex`, and those of which it is an alias.
    pub(super) fn mirrored_by<'a>(&'a self, apex: &'a Name) -> impl Iterator<Item = &'a Name> {
        let aliases = self.aliases.iter().filter(move |(alias, _)| alias == apex);
        std::iter::once(apex).chain(aliases.map(|(_, zone)| zone))
    }

    /// Returns `zones` with their aliases.
    pub(super) fn with_aliases(&self, mut zones: BTreeSet<Name>) -> BTreeSet<Name> {
        for (alias, zone) in &self.aliases {
            if zones.contains(zone) {
                zones.insert(alias.clone());
            }
        }
        zones
    }

    /// Returns whether any record table layer can have names in the zone `apex`, whether or not it
    /// has any now.
    pub(crate) fn overlap(&self, apex: &Name) -> bool {
        let is_reverse = apex.labels().last() == Some(&b"arpa"[..]);
        self.zones.overlaps(apex)
            || is_reverse
                && self.layers.iter().any(|layer| {
                    layer
                        .source
                        .kind
                        .has(|traits| traits.takes_all_reverse_queries)
                })
    }

    /// Returns the RRsets that each feed and each record table layer provides for a name of the
    /// zone `apex`.
    pub(crate) fn claims(&self, apex: &Name, name: &Name) -> OverlayRrsets {
        self.collect_claims(apex, name, true)
    }

    /// Returns the same, without the RRsets that a dynamic update may replace.
    pub(crate) fn claims_against_updates(&self, apex: &Name, name: &Name) -> OverlayRrsets {
        self.collect_claims(apex, name, false)
    }

    fn collect_claims(&self, apex: &Name, name: &Name, includes_yielding: bool) -> OverlayRrsets {
        let mut claims = OverlayRrsets::default();
        for (alias, zone) in self.aliases.iter().filter(|(alias, _)| alias == apex) {
            if let Some(name) = rebase(name, alias, zone) {
                self.feeds.add_claims(zone, &name, &mut claims);
            }
        }
        // An alias zone does not mirror zone cuts.
        claims
            .dynamic
            .retain(|set| ![Rtype::SOA, Rtype::NS, Rtype::DS, Rtype::DNAME].contains(&set.rtype()));
        self.feeds.add_claims(apex, name, &mut claims);

        let Some(now) = &self.snapshot else {
            return claims;
        };
        let has_dynamic_answer = claims.dynamic.iter().any(|set| {
            matches!(
                set.rtype(),
                Rtype::A | Rtype::AAAA | Rtype::CNAME | Rtype::PTR
            )
        });
        let includes_yielding = includes_yielding && !has_dynamic_answer;
        let others = self
            .aliases
            .iter()
            .filter_map(|(alias, zone)| rebase(name, alias, zone));
        for name in std::iter::once(name.clone()).chain(others) {
            let entries = now.find(name.as_wire());
            let qname = Qname::from(&name);
            for layer in self
                .layers
                .iter()
                .filter(|layer| !layer.is_superseded(&self.layers, entries))
                .filter(|layer| includes_yielding || !layer.yields_to_dynamic)
            {
                let sets: Vec<Rrset> = entries
                    .rrsets(layer.layer)
                    .filter(|set| {
                        layer.source.serves(&qname, set.rtype()) && !is_public_rrset(*set)
                    })
                    .map(|set| set.to_rrset())
                    .collect();
                if sets.is_empty() {
                    continue;
                }
                if layer.source.kind.precedes_zones() {
                    claims.before.push(sets);
                } else {
                    claims.after.push(sets);
                }
            }
            for sets in self
                .gateways
                .iter()
                .filter_map(|(_, taken)| taken.get(&name))
            {
                // Delegations are a part of the zone itself.
                let sets = sets.iter().filter(|set| set.rtype() != Rtype::NS);
                claims.before.push(sets.cloned().collect());
            }
        }
        claims
    }
}
