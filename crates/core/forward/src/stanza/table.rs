//! The `forward` directives of a server block, indexed by zone.

use std::collections::HashSet;
use std::sync::Arc;

use portolan_proto::{Name, Qname, Rtype, SuffixMap};
use smallvec::SmallVec;

use crate::special_use::WithheldZones;
use crate::{ForwardContext, ForwardStanza, UpstreamConfig, single_label};

/// The stanzas of a server block. Finding the one for a name does not get slower with their number.
#[derive(Debug)]
pub(crate) struct StanzaTable {
    /// The stanzas, in the order in which they are tried.
    stanzas: Vec<Arc<ForwardStanza>>,
    /// For each zone, the positions of the stanzas that forward it, in ascending order.
    positions: SuffixMap<SmallVec<usize, 2>>,
    /// The zones that any of the stanzas withholds.
    pub(crate) withheld_zones: WithheldZones,
    /// The host names of the upstreams.
    pub(crate) upstream_names: HashSet<Name>,
}

impl StanzaTable {
    pub(crate) fn new(stanzas: Vec<Arc<ForwardStanza>>, context: &ForwardContext) -> Self {
        let mut positions = SuffixMap::default();
        let mut withheld_zones = WithheldZones::new(Arc::clone(&context.own_domains));
        for (position, stanza) in stanzas.iter().enumerate() {
            withheld_zones.add(&stanza.config);
            for zone in stanza.config.zones() {
                positions
                    .get_or_insert_with(zone, SmallVec::new)
                    .push(position);
            }
        }
        let upstream_names = stanzas
            .iter()
            .flat_map(|stanza| &stanza.config.upstreams)
            .filter_map(UpstreamConfig::host_name)
            .collect();
        Self {
            upstream_names,
            stanzas,
            positions,
            withheld_zones,
        }
    }

    pub(crate) fn all(&self) -> &[Arc<ForwardStanza>] {
        &self.stanzas
    }

    /// Iterates over the stanzas that a query for `qname` can reach: the first that matches, and those
    /// to which `next` or `next_on_nodata` may pass it.
    #[inline]
    pub(crate) fn reachable(
        &self,
        qname: &Qname,
        qtype: Rtype,
    ) -> impl Iterator<Item = &Arc<ForwardStanza>> {
        let following = move |&(position, stanza): &(usize, &Arc<ForwardStanza>)| {
            stanza
                .may_pass_on(qname, qtype)
                .then(|| self.find(qname, qtype, position + 1))?
        };
        std::iter::successors(self.find(qname, qtype, 0), following).map(|(_, stanza)| stanza)
    }

    /// Returns the first stanza at or after position `from` that matches `qname`, with its position.
    #[inline]
    pub(crate) fn find(
        &self,
        qname: &Qname,
        qtype: Rtype,
        from: usize,
    ) -> Option<(usize, &Arc<ForwardStanza>)> {
        let is_match =
            |position: &usize| *position >= from && !self.stanzas[*position].excepts(qname, qtype);
        let first_in = |name| {
            self.positions
                .enclosing(name)
                .filter_map(|positions| positions.iter().copied().find(is_match))
                .min()
        };
        let mut first = first_in(qname.as_wire());
        if single_label::matches(qname.as_wire(), qtype) {
            first = first.into_iter().chain(first_in(single_label::WIRE)).min();
        }
        let first = first?;
        Some((first, &self.stanzas[first]))
    }
}
