//! Announces the names of other directives than that of the cluster, such as those from the files of a proxy.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use portolan_proto::Name;
use portolan_replication::{LocalRecordChange, shared_key_bits};
use portolan_table::{
    RecordChangeFeed, RecordFeedSubscription, RecordRow, RecordSource, Sharing, TableLayerId,
    WildcardDepth,
};
use tokio::sync::Notify;

use crate::joined::{JoinedLayer, JoinedNames};
use crate::local_sources::LocalSourceIds;

/// A layer of the record table whose names the other members serve too.
#[derive(Clone, Debug)]
pub struct SharedLayer {
    /// The ID of the layer.
    pub layer: TableLayerId,
    /// The number of labels that its wildcards match.
    pub wildcard_depth: WildcardDepth,
    /// The way in which members combine its names.
    pub sharing: Sharing,
    /// Its rows.
    pub feed: RecordChangeFeed,
}

/// The shared layers of all server blocks that have one member.
///
/// The other members put these names into all of their blocks. So a name is shared only if it is not reserved
/// for some clients here: all blocks that can get its queries must have its layer.
#[derive(Clone, Debug, Default)]
pub struct SharedLayers {
    layers: BTreeMap<TableLayerId, SharedLayer>,
    by_zone: LayersByZone,
}

type LayersByZone = BTreeMap<Name, ZoneLayers>;

/// The server blocks for one zone.
#[derive(Clone, Debug, PartialEq, Eq)]
struct ZoneLayers {
    /// The layers that all of them have.
    common: BTreeSet<TableLayerId>,
    /// Whether all of them have a view, so that other clients go to the blocks of the zone above.
    has_only_views: bool,
}

/// Announces shared layers.
#[derive(Default)]
pub(crate) struct SharedLayerAnnouncer {
    current: Arc<SharedLayers>,
    /// The subscription to each layer, and the keys of its sources.
    announced: BTreeMap<TableLayerId, (RecordFeedSubscription, LocalSourceIds)>,
}

impl SharedLayers {
    /// Adds a server block with these zones and shared layers.
    pub fn add_block<'a>(
        &mut self,
        zones: impl Iterator<Item = &'a Name>,
        has_view: bool,
        layers: Vec<SharedLayer>,
    ) {
        let ids: BTreeSet<_> = layers.iter().map(|layer| layer.layer).collect();
        for zone in zones {
            let known = self
                .by_zone
                .entry(zone.clone())
                .or_insert_with(|| ZoneLayers {
                    common: ids.clone(),
                    has_only_views: true,
                });
            known.common.retain(|id| ids.contains(id));
            known.has_only_views &= has_view;
        }
        self.layers
            .extend(layers.into_iter().map(|layer| (layer.layer, layer)));
    }

    /// Returns the names that the joined layers share now.
    pub(crate) fn joined_names(&self) -> JoinedNames {
        // A block without the layer would lose the rows that move there.
        let is_in_all_blocks = |id| self.by_zone.values().all(|zone| zone.common.contains(&id));
        let joined = self
            .layers
            .values()
            .filter(|layer| layer.sharing != Sharing::OwnFirst && is_in_all_blocks(layer.layer))
            .map(|layer| {
                let sources = self.take(layer.layer, &layer.feed.subscribe(Arc::default()));
                let rows = sources.iter().flat_map(|(_, rows)| rows.iter());
                JoinedLayer {
                    layer: layer.layer,
                    sharing: layer.sharing,
                    wildcard_depth: layer.wildcard_depth,
                    has_active_row: rows.clone().any(RecordRow::is_active),
                    names: rows.map(|row| row.owner.clone()).collect(),
                }
            });
        JoinedNames(joined.collect())
    }

    fn is_shared(&self, name: &Name, id: TableLayerId) -> bool {
        let mut has_block = false;
        for zone in name.ancestors().filter_map(|zone| self.by_zone.get(&zone)) {
            if !zone.common.contains(&id) {
                return false;
            }
            if !zone.has_only_views {
                return true;
            }
            has_block = true;
        }
        has_block
    }

    /// Takes the changed sources of a layer, each with only its shared rows.
    fn take(
        &self,
        id: TableLayerId,
        subscription: &RecordFeedSubscription,
    ) -> Vec<(RecordSource, Arc<[RecordRow]>)> {
        let is_shared = |row: &&RecordRow| self.is_shared(&row.owner, id);
        subscription
            .take()
            .into_iter()
            .map(|(source, rows)| (source, rows.iter().filter(is_shared).cloned().collect()))
            .collect()
    }
}

impl SharedLayerAnnouncer {
    /// Returns whether these are the layers that were announced last.
    pub(crate) fn is_current(&self, shared: &Arc<SharedLayers>) -> bool {
        Arc::ptr_eq(shared, &self.current)
    }

    /// Returns how the rows of `shared` differ from those that were announced last. `changed` is notified of
    /// further changes.
    pub(crate) fn take_changes(
        &mut self,
        shared: Arc<SharedLayers>,
        changed: &Arc<Notify>,
    ) -> Vec<LocalRecordChange> {
        let have_zones_changed =
            !self.is_current(&shared) && shared.by_zone != self.current.by_zone;

        // Withdrawals come first, so that their successors fit into the limits.
        let mut changes = Vec::new();
        for (_, (_, mut keys)) in self
            .announced
            .extract_if(.., |id, _| !shared.layers.contains_key(id))
        {
            changes.extend(keys.replace(Vec::new()));
        }
        for (&id, layer) in &shared.layers {
            let (subscription, keys) = self.announced.entry(id).or_insert_with(|| {
                let key_bits = shared_key_bits(id, layer.sharing, layer.wildcard_depth);
                let keys = LocalSourceIds::with_bits(key_bits);
                (layer.feed.subscribe(Arc::clone(changed)), keys)
            });
            if have_zones_changed {
                // A new subscription starts with all sources.
                *subscription = layer.feed.subscribe(Arc::clone(changed));
                changes.extend(keys.replace(shared.take(id, subscription)));
            } else {
                changes.extend(keys.apply(shared.take(id, subscription)));
            }
        }
        self.current = shared;
        changes
    }
}

#[cfg(test)]
mod tests {
    use portolan_replication::{DERIVED_KEY_BIT, is_derived, shared_layer_of};
    use portolan_table::{SourceKind, SourceRecordsUpdate};

    use super::*;

    #[test]
    fn a_replaced_layer_is_withdrawn_in_the_same_changes_that_announce_its_successor() {
        let mut announcer = SharedLayerAnnouncer::default();
        let changed = Arc::default();
        let first =
            announcer.take_changes(blocks(&[(".", Some(layer_with_one_file(1)))]), &changed);
        let second =
            announcer.take_changes(blocks(&[(".", Some(layer_with_one_file(2)))]), &changed);

        let ([added], [withdrawn, successor]) = (&first[..], &second[..]) else {
            panic!("{first:?} {second:?}");
        };
        assert_eq!((withdrawn.key, withdrawn.rows.len()), (added.key, 0));
        assert_ne!(successor.key, added.key);
        assert_eq!(successor.rows, added.rows);
        assert!(!is_derived(added.key));
        assert_ne!(added.key & DERIVED_KEY_BIT, 0);
        assert_eq!(
            shared_layer_of(added.key),
            Some((Sharing::OwnFirst, WildcardDepth::One))
        );
    }

    #[test]
    fn a_name_is_shared_only_if_all_blocks_for_its_closest_zone_have_it() {
        let mut announcer = SharedLayerAnnouncer::default();
        let changed = Arc::default();
        let layer = layer_with_one_file(1);
        let with = |zone| (zone, Some(layer.clone()));
        let mut row_count = 0;
        for (configuration, expected) in [
            (vec![with("."), with(".")], 1),
            (vec![with("."), (".", None)], 0),
            (vec![with("example.org"), (".", None)], 1),
            (vec![with("."), ("example.org", None)], 0),
            (vec![with("."), ("example.net", None)], 1),
            (vec![with("example.net")], 0),
        ] {
            if let Some(change) = announcer
                .take_changes(blocks(&configuration), &changed)
                .pop()
            {
                row_count = change.rows.len();
            }
            assert_eq!(row_count, expected, "{configuration:?}");
        }
    }

    #[test]
    fn the_names_of_a_view_are_not_shared_if_other_clients_get_a_block_without_them() {
        let layer = SharedLayer {
            sharing: Sharing::Joined,
            ..layer_with_one_file(1)
        };
        let name = "files.example.org".parse().unwrap();
        let zone: Name = "example.org".parse().unwrap();
        for has_view in [false, true] {
            let mut shared = SharedLayers::default();
            shared.add_block([&zone].into_iter(), has_view, vec![layer.clone()]);
            assert!(shared.is_shared(&name, layer.layer));
            assert_eq!(shared.joined_names().0.len(), 1);

            shared.add_block([&Name::root()].into_iter(), false, Vec::new());
            assert_eq!(shared.is_shared(&name, layer.layer), !has_view);
            assert_eq!(shared.joined_names().0.len(), 0);
        }
    }

    fn blocks(blocks: &[(&str, Option<SharedLayer>)]) -> Arc<SharedLayers> {
        let mut shared = SharedLayers::default();
        for (zone, layer) in blocks {
            let zone: Name = zone.parse().unwrap();
            shared.add_block([&zone].into_iter(), false, layer.iter().cloned().collect());
        }
        Arc::new(shared)
    }

    fn layer_with_one_file(id: u16) -> SharedLayer {
        let layer = TableLayerId(id);
        let feed = RecordChangeFeed::default();
        feed.apply(&[SourceRecordsUpdate {
            layer,
            source: RecordSource::file(&SourceKind::FILE, "/sites".into()),
            rows: vec![RecordRow::placeholder("files.example.org".parse().unwrap())],
        }]);
        SharedLayer {
            layer,
            wildcard_depth: WildcardDepth::One,
            sharing: Sharing::OwnFirst,
            feed,
        }
    }
}
