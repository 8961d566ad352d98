//! What the local stages of a block say about names that lie in its zones.

use std::collections::BTreeSet;
use std::sync::Arc;

use portolan_kubernetes::{KubernetesHandle, ZoneRecords};
use portolan_proto::{Name, Rrset, Rtype};
use portolan_server::LocalLayer;
use portolan_table::{RecordTable, TableSnapshot};
use portolan_zone::StageClaims;

use super::zone_set::ZoneCoverage;

/// The names of a block's local stages, and how far zones have taken them over.
pub(super) struct LocalNameTracker {
    /// Where they are.
    table: Arc<RecordTable>,
    /// The stages in their order.
    layers: Vec<LocalLayer>,
    /// The zones of all stages.
    zones: ZoneCoverage,
    /// Zones that have the names of another one too: the zone and the other one.
    aliases: Vec<(Name, Name)>,
    /// The sources that have records of other types, and those records as they are taken over.
    gateways: Vec<(Arc<KubernetesHandle>, Arc<ZoneRecords>)>,
    /// The names as they are taken over.
    snapshot: Option<Arc<TableSnapshot>>,
}

// === impl Names ===

impl LocalNameTracker {
    /// Nothing is taken over yet.
    pub(super) fn new(
        table: Arc<RecordTable>,
        layers: Vec<LocalLayer>,
        aliases: Vec<(Name, Name)>,
        gateways: &[Arc<KubernetesHandle>],
    ) -> Self {
        Self {
            gateways: gateways
                .iter()
                .map(|it| (Arc::clone(it), Arc::default()))
                .collect(),
            table,
            zones: layers.iter().flat_map(|layer| &layer.zones).collect(),
            layers,
            aliases,
            snapshot: None,
        }
    }

    /// Takes the names over as they are now. Gives those that have changed since the last
    /// time, or all if `is_anew`.
    pub(super) fn take_changes(&mut self, include_all: bool) -> BTreeSet<Name> {
        let now = self.table.load_full();
        let before = self.snapshot.replace(Arc::clone(&now));
        let mut names = BTreeSet::new();
        let mut note = |name: &[u8]| {
            let Ok(name) = Name::from_wire(name) else {
                return;
            };
            let aliases = self.aliases.iter();
            names.extend(aliases.filter_map(|(alias, zone)| rebase(&name, zone, alias)));
            names.insert(name);
        };
        now.changes_since(before.as_deref().filter(|_| !include_all), &mut note);
        for (gateway, taken) in &mut self.gateways {
            let before = std::mem::replace(taken, Arc::clone(&gateway.records().borrow()));
            if include_all || !Arc::ptr_eq(&before, taken) {
                for name in before.keys().chain(taken.keys()) {
                    note(name.as_wire());
                }
            }
        }
        names
    }

    /// Returns whether a stage can have names in a zone, whether or not it has any now.
    pub(super) fn overlap(&self, apex: &Name) -> bool {
        let is_reverse = apex.labels().last() == Some(&b"arpa"[..]);
        self.zones.overlaps(apex) || is_reverse && self.layers.iter().any(|layer| layer.is_hosts)
    }

    /// What each stage says about a name.
    pub(super) fn claims(&self, name: &Name) -> StageClaims {
        let mut claims = StageClaims::default();
        let Some(now) = &self.snapshot else {
            return claims;
        };
        let aliases = self.aliases.iter();
        let others = aliases.filter_map(|(alias, zone)| rebase(name, alias, zone));
        for name in std::iter::once(name.clone()).chain(others) {
            let entries = now.find(name.as_wire());
            for layer in &self.layers {
                let is_served = layer.zones.iter().any(|zone| name.is_within(zone));
                let sets = entries.rrsets(layer.layer);
                let sets = sets.filter(|set| {
                    // CoreDNS gives the addresses of `hosts` names back, whatever its zones.
                    is_served || layer.is_hosts && set.rtype() == Rtype::PTR
                });
                let sets: Vec<Rrset> = sets.map(|set| set.to_rrset()).collect();
                match () {
                    () if sets.is_empty() => {}
                    () if layer.is_hosts || matches!(layer.plugin, "pool" | "k8s_gateway") => {
                        claims.before.push(sets);
                    }
                    () => claims.after.push(sets),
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

/// A name of one zone as it is in another; `None` if it is not within the one.
pub(crate) fn rebase(name: &Name, from: &Name, to: &Name) -> Option<Name> {
    let own = name.as_wire().len().checked_sub(from.as_wire().len())?;
    let own = name.as_wire().get(..own).filter(|_| name.is_within(from))?;
    Name::from_wire(&[own, to.as_wire()].concat()).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_rebased_onto_another_zone() {
        let name = |text: &str| text.parse::<Name>().unwrap();
        let moved = |text| rebase(&name(text), &name("example.org"), &name("a.test"));
        assert_eq!(moved("x.y.example.org"), Some(name("x.y.a.test")));
        assert_eq!(moved("example.org"), Some(name("a.test")));
        assert_eq!(moved("example.com"), None);
    }
}
