//! Finds the names that a server block loses to other blocks on its listeners.

use std::collections::BTreeMap;

use portolan_proto::Name;

use crate::directive::ServerBlock;
use crate::directive::bind::BindTarget;
use crate::key::Key;
use crate::position::{Located, Position};

/// Records in each block which of the zones that it mentions go to another block.
pub(crate) fn find_shadowed(blocks: &mut [Located<ServerBlock>]) {
    let routes = Routes::new(blocks);
    let shadowed = |(index, block): (usize, &Located<ServerBlock>)| {
        let names = block.mentioned().filter_map(|name| {
            let position = routes.winner(index, block, name)?;
            Some((name.clone(), Located::new((), position)))
        });
        names.collect::<BTreeMap<_, _>>()
    };
    let all: Vec<_> = blocks.iter().enumerate().map(shadowed).collect();
    for (block, shadowed) in blocks.iter_mut().zip(all) {
        block.value.shadowed = shadowed;
    }
}

/// The keys of the blocks without view conditions, by zone, with the index of their block.
struct Routes<'a>(BTreeMap<&'a Name, Vec<(usize, &'a Key, &'a Located<ServerBlock>)>>);

// === impl Routes ===

impl<'a> Routes<'a> {
    fn new(blocks: &'a [Located<ServerBlock>]) -> Self {
        let mut routes = BTreeMap::<_, Vec<_>>::new();
        for (index, block) in blocks.iter().enumerate() {
            if block.view.iter().any(|view| !view.conditions.is_empty()) {
                continue;
            }
            for key in &block.keys {
                for zone in &key.zones {
                    routes
                        .entry(zone)
                        .or_default()
                        .push((index, &key.value, block));
                }
            }
        }
        Self(routes)
    }

    /// Returns the position of a block that gets the queries for `name`, if `block` has a zone for
    /// the name but loses it on each of its listeners.
    fn winner(&self, index: usize, block: &ServerBlock, name: &Name) -> Option<&'a Position> {
        let mut winner = None;
        for key in &block.keys {
            for zone in key.zones.iter().filter(|zone| name.is_within(zone)) {
                for address in addresses(block) {
                    let closer = std::iter::successors(Some(name.clone()), Name::parent);
                    let mut closer = closer.take_while(|other| other.is_within(zone));
                    winner = Some(closer.find_map(|other_zone| {
                        let mut others = self.0.get(&other_zone)?.iter();
                        let (.., other) = others.find(|(other_index, other_key, other)| {
                            *other_index != index
                                && (other_zone != *zone || *other_index < index)
                                && (other_key.scheme, other_key.port) == (key.scheme, key.port)
                                && (other.bind == block.bind || listens_on(other, address))
                        })?;
                        Some(&other.position)
                    })?);
                }
            }
        }
        winner
    }
}

// === impl ServerBlock ===

impl ServerBlock {
    /// Returns the zones of the block for which it gets no queries, each with the position of its
    /// key and of the block that gets them instead.
    pub fn shadowed_zones(&self) -> impl Iterator<Item = (&Name, &Position, &Position)> {
        self.keys.iter().flat_map(|key| {
            key.zones
                .iter()
                .filter_map(|zone| Some((zone, &key.position, &self.shadowed.get(zone)?.position)))
        })
    }
}

/// Returns the addresses and interfaces that a block may listen on. `None` stands for all.
fn addresses(block: &ServerBlock) -> impl Iterator<Item = Option<&BindTarget>> {
    let bound = block.bind.iter().flat_map(|bind| {
        let addresses = bind.addresses.iter();
        addresses.filter(|address| !bind.except.contains(address))
    });
    bound.map(Some).chain(block.bind.is_empty().then_some(None))
}

/// Returns whether a block certainly listens on an address. The addresses of an interface are not
/// known here, so a `bind` with exceptions proves nothing.
fn listens_on(block: &ServerBlock, address: Option<&BindTarget>) -> bool {
    let mut binds = block.bind.iter().filter(|bind| bind.except.is_empty());
    address.is_some_and(|address| binds.any(|bind| bind.addresses.contains(address)))
}
