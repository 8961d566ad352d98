//! The records that a directive such as `dynupdate` contributes to a zone.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::Arc;

use portolan_proto::{Name, Rrset, Rtype};

use crate::Zone;
use crate::key::NameSortKey;
use crate::tree::{NameTree, ZoneNode, ZoneNodeChange};
use crate::zone::renumbered;

/// An immutable map from the names of one zone to their RRsets. Unlike a [`Zone`], it needs no SOA.
///
/// Versions share their unchanged parts, so cloning, changing and comparing them is cheap.
#[derive(Clone, Debug)]
pub struct RecordTree {
    apex: Name,
    tree: NameTree,
}

impl RecordTree {
    /// Creates an empty tree for the zone `apex`.
    pub fn new(apex: Name) -> Self {
        let tree = NameTree::default();
        Self { apex, tree }
    }

    /// Creates a tree with all records of a zone, with which it shares its memory.
    pub fn from_zone(zone: &Zone) -> Self {
        Self {
            apex: zone.apex().clone(),
            tree: zone.tree().clone(),
        }
    }

    /// Returns whether the tree has no records.
    pub fn is_empty(&self) -> bool {
        self.tree.last().is_none()
    }

    /// Returns the name at the top of the zone.
    pub fn apex(&self) -> &Name {
        &self.apex
    }

    /// Returns the RRsets of a name, sorted by type.
    pub fn rrsets(&self, name: &Name) -> &[Rrset] {
        let key = NameSortKey::from_name(name, &self.apex);
        let node = key.and_then(|key| self.tree.node(key.octets()));
        node.map_or(&[], |node| &node.sets)
    }

    /// Returns all names with their RRsets, in canonical order.
    pub fn iter(&self) -> impl Iterator<Item = (Name, &[Rrset])> {
        let nodes = self.tree.nodes();
        nodes.map(|node| (node.key.to_name(&self.apex), &node.sets[..]))
    }

    /// Returns the tree in which each of `names` has the given RRsets. An empty list removes the
    /// name, the last entry for a name wins, and names outside the zone are ignored.
    #[must_use]
    pub fn with_names(&self, names: impl IntoIterator<Item = (Name, Vec<Rrset>)>) -> Self {
        let mut sorted = BTreeMap::new();
        for (name, sets) in names {
            sorted.extend(NameSortKey::from_name(&name, &self.apex).map(|key| (key, sets)));
        }
        let changes = sorted.into_iter().map(|(key, sets)| node_change(key, sets));
        Self {
            apex: self.apex.clone(),
            tree: self.tree.with_changes(&changes.collect::<Vec<_>>()),
        }
    }

    /// Returns the names that were added, changed or removed since `older`.
    pub fn changed_names(&self, older: &Self) -> Vec<Name> {
        let mut names = Vec::new();
        let ControlFlow::Continue(()) = older.tree.compare::<!>(&self.tree, |old, new| {
            names.extend(new.or(old).map(|node| node.key.to_name(&self.apex)));
            ControlFlow::Continue(())
        });
        names
    }

    /// Returns whether `name` has the same SOA, NS, DS and DNAME records in both trees, apart from
    /// the serial.
    pub fn has_same_structure(&self, other: &Self, name: &Name) -> bool {
        structure(self.rrsets(name)).eq(structure(other.rrsets(name)))
    }

    /// Returns `zone` with the SOA, NS, DS and DNAME records of this tree. The SOA and the apex NS
    /// records replace those of the zone; otherwise the zone's own records win.
    pub fn apply_structure(&self, zone: &Zone) -> Zone {
        if zone.is_presigned() {
            return zone.clone();
        }
        let changes: Vec<_> = self
            .tree
            .nodes()
            .filter(|node| structure(&node.sets).next().is_some())
            .map(|node| self.structured_node(zone, node.key.clone()))
            .collect();
        zone.with_changes(&changes)
    }

    /// Returns one node of `zone` as [`Self::apply_structure`] leaves it.
    pub(crate) fn structured_node(&self, zone: &Zone, key: NameSortKey) -> ZoneNodeChange {
        let own = zone.tree().node(key.octets());
        let mut sets = own.map_or_else(Vec::new, |own| own.sets.to_vec());
        let dynamic = self.tree.node(key.octets());
        for set in dynamic.into_iter().flat_map(|node| structure(&node.sets)) {
            let rtype = set.rtype();
            if key.octets().is_empty() && is_apex_type(rtype) {
                sets.retain(|own| own.rtype() != rtype);
            } else if own.is_some_and(|own| own.has(rtype) || own.has(Rtype::CNAME)) {
                continue;
            }
            sets.push(set);
        }
        node_change(key, sets)
    }

    pub(crate) fn names(&self) -> &NameTree {
        &self.tree
    }

    /// Returns the node with this key if it has exactly these RRsets.
    pub(crate) fn equal_node(&self, key: &NameSortKey, sets: &[Rrset]) -> Option<Arc<ZoneNode>> {
        let node = &self.tree.leaf_from(key.octets()).first()?.node;
        (node.key == *key && *node.sets == *sets).then(|| Arc::clone(node))
    }
}

/// Returns whether every zone has records of this type at its apex.
pub(crate) fn is_apex_type(rtype: Rtype) -> bool {
    matches!(rtype, Rtype::SOA | Rtype::NS)
}

/// Returns the RRsets that define where a zone begins and ends, with the serial set to zero.
fn structure(sets: &[Rrset]) -> impl Iterator<Item = Rrset> {
    sets.iter().filter_map(|set| match set.rtype() {
        Rtype::SOA => Some(renumbered(set, 0)),
        Rtype::NS | Rtype::DS | Rtype::DNAME => Some(set.clone()),
        _ => None,
    })
}

fn node_change(key: NameSortKey, mut sets: Vec<Rrset>) -> ZoneNodeChange {
    sets.sort_by_key(Rrset::rtype);
    let node = (!sets.is_empty()).then(|| {
        Arc::new(ZoneNode {
            key: key.clone(),
            sets: sets.into(),
        })
    });
    (key, node)
}

#[cfg(test)]
mod tests;
