//! Name lookup in a snapshot, including wildcard matching.

use std::net::IpAddr;

use portolan_proto::{MAX_NAME, RrsetRef, Rtype, address_from_rdata};

use crate::claim::RecordPriority;
use crate::shard::{ShardEntryKind, ShardEntrySlice};
use crate::{NameEntries, TableLayerId, TableSnapshot, WildcardDepth, wire};

/// The result of looking up a name and type in one layer.
///
/// A wildcard's RRset is returned as is: the owner to write is always the query name (RFC 4592
/// §3.3.3).
///
/// Unlike in a zone (RFC 4592 §2.2.2), an empty non-terminal does not block a wildcard. Sources are
/// independent of each other, so a container named `api.shop.example` must not take `shop.example`
/// away from a proxy that serves `*.example`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LayerLookupResult<'a> {
    /// The RRset of the requested type.
    Answer(RrsetRef<'a>),
    /// The name is an alias and another type was requested. The lookup continues at
    /// [`RrsetRef::target`], at most [`MAX_CHAIN`] times.
    Cname(RrsetRef<'a>),
    /// The name exists and the type was ANY, which is answered as in RFC 8482.
    Any,
    /// The name exists and has no RRset of the type.
    NoData,
    /// The name has no records and no wildcard matches it, but there are names below it.
    EmptyNonTerminal,
    /// The table layer does not contain the name.
    Unknown,
}

impl NameEntries<'_> {
    /// Returns whether the name has its own records in a table layer, excluding wildcard matches.
    #[inline]
    pub fn has(&self, layer: TableLayerId) -> bool {
        let mut entries = self.0.entries();
        entries.any(|entry| entry.layer == layer && entry.kind == ShardEntryKind::Own)
    }

    /// Returns whether the name's records in `layer` are only held, and those in `other` are active.
    pub fn is_superseded(&self, layer: TableLayerId, other: TableLayerId) -> bool {
        let has = |layer, priority: RecordPriority| {
            let mut own = self.0.of_kind(ShardEntryKind::Own);
            own.any(|entry| entry.layer == layer && entry.priority == priority)
        };
        (has(layer, RecordPriority::Held) || has(layer, RecordPriority::EngineAway))
            && has(other, RecordPriority::Active)
    }

    /// Returns whether the name exists in `layer`, but waits for its address.
    pub fn is_placeholder(&self, layer: TableLayerId) -> bool {
        let mut own = self.0.of_kind(ShardEntryKind::Own);
        own.any(|entry| entry.layer == layer && entry.priority == RecordPriority::Placeholder)
    }

    /// Returns whether a table layer has the name, or names below it.
    pub fn exists_in(&self, layer: TableLayerId) -> bool {
        self.0.entries().any(|entry| entry.layer == layer)
    }
}

impl TableSnapshot {
    /// Looks a name up in one layer. `qname` is in lower-case wire form.
    ///
    /// Nothing is allocated. A name that exists costs one probe; one that does
    /// not costs one more in a layer with wildcards if its parent exists, and
    /// otherwise about one for each doubling of its labels. Each empty
    /// non-terminal between there and the highest wildcard adds one.
    #[inline]
    pub fn lookup(&self, layer: TableLayerId, qname: &[u8], qtype: Rtype) -> LayerLookupResult<'_> {
        self.lookup_in(self.find(qname), layer, qname, qtype)
    }

    /// Looks a name up in one table layer, given its entries from `find` or `find_all`.
    #[inline]
    pub fn lookup_in<'s>(
        &'s self,
        name_entries: NameEntries<'s>,
        layer: TableLayerId,
        qname: &[u8],
        qtype: Rtype,
    ) -> LayerLookupResult<'s> {
        let mut other_type = None;
        for entry in name_entries.0.entries() {
            if entry.layer < layer {
                continue;
            }
            // Entries of the child wildcard do not belong to the name itself.
            if entry.layer > layer || entry.kind == ShardEntryKind::Wildcard {
                break;
            }
            if entry.kind == ShardEntryKind::Empty {
                return match self.lookup_wildcard(layer, qname, qtype) {
                    LayerLookupResult::Unknown => LayerLookupResult::EmptyNonTerminal,
                    found => found,
                };
            }
            let found = result_for_rrset(entry.rrset, qtype);
            if matches!(found, LayerLookupResult::Answer(_)) {
                return found;
            }
            other_type = Some(found);
        }
        other_type.unwrap_or_else(|| self.lookup_wildcard(layer, qname, qtype))
    }

    /// Returns the addresses that any layer has for a name, following aliases within the table.
    /// The name is in lower-case wire form.
    pub fn addresses(&self, name: &[u8]) -> Vec<IpAddr> {
        let mut name = name.to_vec();
        let mut addresses = Vec::new();
        for _ in 0..=MAX_CHAIN {
            let mut target = None;
            for params in self.layers() {
                for qtype in [Rtype::A, Rtype::AAAA] {
                    match self.lookup(params.id, &name, qtype) {
                        LayerLookupResult::Answer(set) => {
                            addresses.extend(set.rdata().filter_map(address_from_rdata));
                        }
                        LayerLookupResult::Cname(set) => target = set.target(),
                        _ => {}
                    }
                }
            }
            let Some(target) = target else { break };
            name = target.as_wire().to_vec();
        }
        addresses
    }

    /// Returns whether a layer has the wildcard directly below `parent`, which is in lower-case wire form.
    pub fn has_wildcard(&self, layer: TableLayerId, parent: &[u8]) -> bool {
        self.layer_entries(layer, parent)
            .of_kind(ShardEntryKind::Wildcard)
            .next()
            .is_some()
    }

    /// Looks for a wildcard that matches a name without records of its own.
    #[inline(never)]
    fn lookup_wildcard(
        &self,
        layer: TableLayerId,
        qname: &[u8],
        qtype: Rtype,
    ) -> LayerLookupResult<'_> {
        let mut result = LayerLookupResult::Unknown;
        for entry in self
            .closest_encloser(layer, qname)
            .of_kind(ShardEntryKind::Wildcard)
        {
            result = result_for_rrset(entry.rrset, qtype);
            if matches!(result, LayerLookupResult::Answer(_)) {
                break;
            }
        }
        result
    }

    /// Returns the entries of the nearest ancestor of `qname` that has records or a wildcard below
    /// it. Only that ancestor's wildcard can match `qname`.
    fn closest_encloser(&self, layer: TableLayerId, qname: &[u8]) -> ShardEntrySlice<'_> {
        let Some(params) = self.wildcards_of(layer) else {
            return ShardEntrySlice::default();
        };
        let may_have_wildcard = |name: &&[u8]| Some(name.len()) >= params.shortest_wildcard_parent;
        let Some(parent) = wire::parent(qname).filter(may_have_wildcard) else {
            return ShardEntrySlice::default();
        };

        let parent_entries = self.layer_entries(layer, parent);
        if params.wildcard_depth == WildcardDepth::One {
            return parent_entries;
        }

        let (nearest, nearest_entries) = if parent_entries.is_empty() {
            self.nearest_existing(layer, parent)
        } else {
            (parent, parent_entries)
        };
        // An ancestor that is only an empty non-terminal does not block the wildcards above it.
        let has_records_or_wildcard = |ancestor: &ShardEntrySlice<'_>| {
            ancestor
                .entries()
                .any(|entry| entry.kind != ShardEntryKind::Empty)
        };
        let above = wire::ancestors(nearest).take_while(may_have_wildcard);
        std::iter::once(nearest_entries)
            .chain(above.map(|name| self.layer_entries(layer, name)))
            .find(has_records_or_wildcard)
            .unwrap_or_default()
    }

    /// Returns the nearest ancestor that exists, and its entries (RFC 4592 §3.3.1).
    ///
    /// Every ancestor of an existing name exists too, so binary search finds it: a query name of
    /// 127 labels costs eight probes.
    fn nearest_existing<'n>(
        &self,
        layer: TableLayerId,
        name: &'n [u8],
    ) -> (&'n [u8], ShardEntrySlice<'_>) {
        // The offset in `name` of each ancestor, from the nearest to the farthest.
        let mut starts = [0u8; MAX_NAME / 2];
        let mut count = 0;
        for (start, above) in starts.iter_mut().zip(wire::ancestors(name)) {
            *start = u8::try_from(name.len() - above.len()).unwrap_or(u8::MAX);
            count += 1;
        }

        let mut low = 0usize;
        let mut high = count;
        let mut nearest = (&[][..], ShardEntrySlice::default());
        while low < high {
            let middle = low.midpoint(high);
            let start = starts.get(middle).copied().map_or(0, usize::from);
            let above = name.get(start..).unwrap_or_default();
            let entries = self.layer_entries(layer, above);
            if entries.is_empty() {
                low = middle + 1;
            } else {
                nearest = (above, entries);
                high = middle;
            }
        }
        nearest
    }
}

/// Returns the lookup result for `qtype`, given one RRset of the owner.
#[inline]
fn result_for_rrset(rrset: RrsetRef<'_>, qtype: Rtype) -> LayerLookupResult<'_> {
    match rrset.rtype() {
        rtype if rtype == qtype => LayerLookupResult::Answer(rrset),
        // RFC 1034 §3.6.2: a CNAME stands alone and restarts the query, unless the query is for
        // CNAME or ANY.
        _ if qtype == Rtype::ANY => LayerLookupResult::Any,
        Rtype::CNAME => LayerLookupResult::Cname(rrset),
        _ => LayerLookupResult::NoData,
    }
}

/// Maximum number of CNAMEs that one answer follows, which also ends loops.
pub const MAX_CHAIN: usize = 8;

#[cfg(test)]
mod tests;
