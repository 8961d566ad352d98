//! The `forward` directives of a server block, indexed by zone.

use std::sync::Arc;

use portolan_proto::{Qname, SuffixMap};
use smallvec::SmallVec;

use crate::ForwardStanza;

/// The stanzas of a server block. Finding the one for a name does not get slower with their number.
#[derive(Debug)]
pub(crate) struct StanzaTable {
    /// The stanzas, in the order in which they are tried.
    stanzas: Vec<Arc<ForwardStanza>>,
    /// For each zone, the positions of the stanzas that forward it, in ascending order.
    positions: SuffixMap<SmallVec<[usize; 2]>>,
}

impl StanzaTable {
    pub(crate) fn new(stanzas: Vec<Arc<ForwardStanza>>) -> Self {
        let mut positions = SuffixMap::default();
        for (position, stanza) in stanzas.iter().enumerate() {
            for zone in stanza.config.zones() {
                positions
                    .get_or_insert_with(zone, SmallVec::new)
                    .push(position);
            }
        }
        Self { stanzas, positions }
    }

    pub(crate) fn all(&self) -> &[Arc<ForwardStanza>] {
        &self.stanzas
    }

    /// Iterates over the stanzas that a query for `qname` can reach: the first that matches, and those
    /// to which `next` or `next_on_nodata` may pass it.
    #[inline]
    pub(crate) fn reachable(&self, qname: &Qname) -> impl Iterator<Item = &Arc<ForwardStanza>> {
        let following = |&(position, stanza): &(usize, &Arc<ForwardStanza>)| {
            stanza
                .may_fall_through()
                .then(|| self.find(qname, position + 1))?
        };
        std::iter::successors(self.find(qname, 0), following).map(|(_, stanza)| stanza)
    }

    /// Returns the first stanza at or after position `from` that matches `qname`, with its position.
    #[inline]
    pub(crate) fn find(&self, qname: &Qname, from: usize) -> Option<(usize, &Arc<ForwardStanza>)> {
        let is_match =
            |position: &usize| *position >= from && !self.stanzas[*position].excepts(qname);
        let zones = self.positions.enclosing(qname.as_wire());
        let first = zones
            .filter_map(|it| it.iter().copied().find(is_match))
            .min()?;
        Some((first, &self.stanzas[first]))
    }
}
