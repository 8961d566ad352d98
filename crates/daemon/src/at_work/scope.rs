//! Which names a server block is asked about.

use portolan_config::{Bind, Key, Located, ServerBlock};
use portolan_proto::Name;

/// The queries that a server block is for.
pub(super) struct Scope {
    /// Its schemes, zones and ports.
    keys: Vec<Located<Key>>,
    /// Its addresses.
    bind: Vec<Located<Bind>>,
    /// Whether it has a view, which leaves some queries to other blocks.
    has_view: bool,
}

// === impl Scope ===

impl Scope {
    /// That of a block.
    pub(super) fn of(block: &ServerBlock) -> Self {
        Self {
            keys: block.keys.clone(),
            bind: block.bind.clone(),
            has_view: block.view.is_some(),
        }
    }

    /// Whether some query for a name, or for one that it is the wildcard of, may come to
    /// the block. Blocks of `all` with a longer zone take queries away from it.
    pub(super) fn has<'a>(&self, name: &Name, all: impl Iterator<Item = &'a Self> + Clone) -> bool {
        let rivals = all.filter(|other| !other.has_view && other.bind == self.bind);
        let rivals = rivals.flat_map(|other| &other.keys);
        let is_taken = |key: &Key, zone: &Name| {
            rivals
                .clone()
                .filter(|other| (other.scheme, other.port) == (key.scheme, key.port))
                .flat_map(|other| &other.zones)
                .any(|other| name.is_within(other) && other.label_count() > zone.label_count())
        };
        let is_below_wildcard = |zone: &Name| {
            name.is_wildcard() && name.parent().is_some_and(|parent| zone.is_within(&parent))
        };
        self.keys.iter().any(|key| {
            let is_asked = |zone| name.is_within(zone) && !is_taken(key, zone);
            key.zones
                .iter()
                .any(|zone| is_asked(zone) || is_below_wildcard(zone))
        })
    }
}
