//! Finds the zones of a server block that are shadowed by other blocks on the same listeners.

use std::collections::{BTreeMap, BTreeSet};

use portolan_corefile::key::ServerBlockScheme;
use portolan_corefile::position::{Located, SourcePosition};
use portolan_corefile::zone::ancestors;
use portolan_proto::Name;
use portolan_server::bind::BindTarget;

use crate::directive::ServerBlock;

/// Stores in each server block the zones that it mentions but whose queries are routed to another
/// block.
pub(crate) fn find_shadowed(blocks: &mut [Located<ServerBlock>]) {
    let routes = BlockRoutingTable::new(blocks);
    let shadowed = |(index, block): (usize, &Located<ServerBlock>)| {
        let mut own = ListenersByZone::new();
        for key in &block.keys {
            for zone in &key.zones {
                own.entry(zone).or_default().insert((key.scheme, key.port));
            }
        }
        let sources = block.sources();
        let names: BTreeSet<&Name> = block.mentioned_zones(&sources).collect();
        let names = names.into_iter().filter_map(|name| {
            let position = routes.winner(index, block, &own, name)?;
            Some((name.clone(), Located::new((), position)))
        });
        names.collect::<BTreeMap<_, _>>()
    };
    let all: Vec<_> = blocks.iter().enumerate().map(shadowed).collect();
    for (block, shadowed) in blocks.iter_mut().zip(all) {
        block.value.shadowed = shadowed;
    }
}

/// The schemes and ports of each zone of a block.
type ListenersByZone<'a> = BTreeMap<&'a Name, BTreeSet<(ServerBlockScheme, u16)>>;

type IndexedServerBlocks<'a> = Vec<(usize, &'a Located<ServerBlock>)>;

/// The blocks without view conditions, by zone and then by scheme and port.
struct BlockRoutingTable<'a>(
    BTreeMap<&'a Name, BTreeMap<(ServerBlockScheme, u16), IndexedServerBlocks<'a>>>,
);

impl<'a> BlockRoutingTable<'a> {
    fn new(blocks: &'a [Located<ServerBlock>]) -> Self {
        let mut routes = BTreeMap::<_, BTreeMap<_, Vec<_>>>::new();
        for (index, block) in blocks.iter().enumerate() {
            if block.view.iter().any(|view| !view.conditions.is_empty()) {
                continue;
            }
            for key in &block.keys {
                for zone in &key.zones {
                    routes
                        .entry(zone)
                        .or_default()
                        .entry((key.scheme, key.port))
                        .or_default()
                        .push((index, block));
                }
            }
        }
        Self(routes)
    }

    /// Returns the file position of the server block that receives the queries for `name` instead
    /// of `block`, if `block` has a zone for the name but another block takes precedence on each of
    /// its listeners.
    fn winner(
        &self,
        index: usize,
        block: &ServerBlock,
        own: &ListenersByZone<'_>,
        name: &Name,
    ) -> Option<&'a SourcePosition> {
        let mut winner = None;
        for zone in ancestors(name) {
            for port in own.get(&zone).into_iter().flatten() {
                for address in addresses(block) {
                    let mut closer = ancestors(name).take_while(|other| other.is_within(&zone));
                    winner = Some(closer.find_map(|other_zone| {
                        let others = self.0.get(&other_zone)?.get(port)?;
                        let (_, other) = others.iter().find(|(other_index, other)| {
                            let takes_precedence = other_zone != zone || *other_index < index;
                            let shares_address =
                                other.bind == block.bind || listens_on(other, address);
                            *other_index != index && takes_precedence && shares_address
                        })?;
                        Some(&other.position)
                    })?);
                }
            }
        }
        winner
    }
}

impl ServerBlock {
    /// Returns the zones of the block for which it gets no queries, each with the position of its
    /// key and of the block that gets them instead.
    pub fn shadowed_zones(
        &self,
    ) -> impl Iterator<Item = (&Name, &SourcePosition, &SourcePosition)> {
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
        bind.addresses
            .iter()
            .filter(|address| !bind.except.contains(address))
    });
    bound.map(Some).chain(block.bind.is_empty().then_some(None))
}

/// Returns whether a block certainly listens on an address. The addresses of an interface are not
/// known here, so a `bind` with exceptions proves nothing.
fn listens_on(block: &ServerBlock, address: Option<&BindTarget>) -> bool {
    let mut binds = block.bind.iter().filter(|bind| bind.except.is_empty());
    address.is_some_and(|address| binds.any(|bind| bind.addresses.contains(address)))
}
