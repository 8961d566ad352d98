//! The layers of the record table: their IDs, and the order in which a server block searches them.

use anyhow::Context as _;
use portolan_config::ServerBlock;
use portolan_server::{
    ClientNetworks, ForwardedZones, HostNetworks, LayerOrigin, LocalRecordLayer,
};
use portolan_source::{ConfiguredSource, LayerRole, SourceUsage};
use portolan_table::{Sharing, TableLayerId, WildcardDepth};

use super::RunningRecordSource;
use super::running::RunningLayer;

/// A round-robin allocator of layer IDs. A released one is not reused soon, because a change from its last
/// source may still be in flight.
#[derive(Debug, Default)]
pub(crate) struct TableLayerIdAllocator {
    /// The ID to try next.
    next: u16,
}

impl TableLayerIdAllocator {
    /// Returns `count` free IDs.
    pub(crate) fn allocate(
        &mut self,
        count: usize,
        is_free: impl Fn(TableLayerId) -> bool,
    ) -> anyhow::Result<Vec<TableLayerId>> {
        let mut ids = Vec::new();
        for _ in 0..count {
            let id = (0..=u16::MAX)
                .map(|offset| TableLayerId(self.next.wrapping_add(offset)))
                .find(|id| is_free(*id) && !ids.contains(id))
                .context("too many sources of names: list several zones in one server block")?;
            self.next = id.0.wrapping_add(1);
            ids.push(id);
        }
        Ok(ids)
    }
}

/// Returns the layers that the queries of `block` search, in order. `running` has an entry for each of its
/// [enabled sources](ServerBlock::enabled_sources).
pub(crate) fn searched_layers(
    block: &ServerBlock,
    running: &[&RunningRecordSource],
    host_networks: &HostNetworks,
) -> Vec<LocalRecordLayer> {
    let sources: Vec<_> = block
        .enabled_sources()
        .zip(running)
        .filter(|(source, _)| source.effects().usage == SourceUsage::Answers)
        .collect();
    if sources.is_empty() {
        return Vec::new();
    }
    let forwarded = ForwardedZones::new(block.forward.iter().map(|forward| &forward.value));
    let block_networks = sources
        .iter()
        .find_map(|(source, _)| own_networks(source, host_networks));

    let mut layers = Vec::new();
    for (source, running) in sources {
        let own_networks = own_networks(source, host_networks);
        for layer in running.layers() {
            let networks = match (&own_networks, layer.role) {
                (Some(networks), _) => Some(networks.clone()),
                // The other members select among these addresses as they do for their containers.
                (None, role) if role.is_shared() => block_networks.clone(),
                (None, _) => block_networks.as_ref().map(|_| ClientNetworks::OnlyVpn),
            };
            let rank = SearchRank::of(layer);
            let searched = LocalRecordLayer {
                origin: name_origin(layer.role),
                yields_to_dynamic: rank > SearchRank::Derived,
                networks,
                forwarded: forwarded.clone(),
                ..source
                    .lookup()
                    .layer(layer.id, block.describe_source(source))
            };
            layers.push((rank, searched));
        }
    }
    layers.sort_by_key(|(rank, _)| *rank);
    layers.into_iter().map(|(_, layer)| layer).collect()
}

/// The place of a layer in the search. A name's rank depends on its kind and not on its member, so that all
/// members give the same answer.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum SearchRank {
    /// The layers of this rank keep the order of their directives.
    OfDirective,
    OwnFirst {
        is_received: bool,
    },
    /// Rows of the same name and depth meet in one layer, so only the order of the depths matters.
    Joined {
        depth: WildcardDepth,
        is_received: bool,
    },
    Derived,
    AfterDerived {
        sharing: Sharing,
        depth: WildcardDepth,
        is_received: bool,
    },
}

impl SearchRank {
    fn of(layer: &RunningLayer) -> Self {
        let is_received = matches!(layer.role, LayerRole::Received(_));
        let depth = layer.wildcard_depth;
        match layer.role {
            LayerRole::Local | LayerRole::Merged | LayerRole::Absent => Self::OfDirective,
            LayerRole::Shared(sharing) | LayerRole::Received(sharing) => match sharing {
                Sharing::OwnFirst => Self::OwnFirst { is_received },
                Sharing::Joined => Self::Joined { depth, is_received },
                Sharing::Machine | Sharing::Last => Self::AfterDerived {
                    sharing,
                    depth,
                    is_received,
                },
            },
            LayerRole::Derived => Self::Derived,
        }
    }
}

fn name_origin(role: LayerRole) -> LayerOrigin {
    match role {
        LayerRole::Local | LayerRole::Merged | LayerRole::Absent => LayerOrigin::Written,
        LayerRole::Shared(_) => LayerOrigin::Shared,
        LayerRole::Received(_) => LayerOrigin::Received,
        LayerRole::Derived => LayerOrigin::Derived,
    }
}

/// Returns the networks of a source's `localise_queries`, if it has that property.
fn own_networks(source: &ConfiguredSource, host_networks: &HostNetworks) -> Option<ClientNetworks> {
    Some(match source.lookup().localise_queries? {
        [] => ClientNetworks::Detected(host_networks.clone()),
        networks => ClientNetworks::Configured(networks.to_vec()),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn layer_ids_are_allocated_round_robin_and_skip_those_in_use() {
        let mut layers = TableLayerIdAllocator::default();
        for number in 0..=u16::MAX {
            assert_eq!(
                layers.allocate(1, |_| true).unwrap(),
                [TableLayerId(number)]
            );
        }
        // The first ID is still in use when the allocator wraps around.
        let ids = layers.allocate(2, |layer| layer.0 != 0).unwrap();
        assert_eq!(ids, [TableLayerId(1), TableLayerId(2)]);
    }

    #[test]
    fn the_allocation_fails_if_too_few_ids_are_free() {
        let mut layers = TableLayerIdAllocator::default();
        layers.allocate(2, |layer| layer.0 == 7).unwrap_err();
    }
}
