//! Name lookup in a snapshot, including wildcard matching.

use std::net::IpAddr;

use portolan_proto::{MAX_NAME, RrsetRef, Rtype, address_from_rdata};

use crate::claim::RecordPriority;
use crate::shard::{ShardEntry, ShardEntryKind, ShardEntrySlice};
use crate::snapshot::LayerLookupParams;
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
    /// The name is [kept public](crate::RecordRow::public_value), so the upstreams answer for it.
    Public,
    /// The name has no records and no wildcard matches it, but there are names below it.
    EmptyNonTerminal,
    /// The table layer does not contain the name.
    Unknown,
}

/// The wildcard of one layer that matches a name.
#[derive(Clone, Copy, Debug)]
pub struct WildcardMatch<'s> {
    /// The length of the wildcard's parent in wire form. Of two wildcards for one name, the one with the
    /// longer parent is more specific.
    pub parent_length: usize,
    /// The wildcard's record, if it is an alias.
    pub alias: Option<RrsetRef<'s>>,
    entries: ShardEntrySlice<'s>,
}

impl<'s> WildcardMatch<'s> {
    /// Returns whether it answers in place of a wildcard in an earlier layer: it is more specific, or it is
    /// the same site with TLS where that has none.
    #[inline]
    pub fn outranks(&self, earlier: &Self) -> bool {
        if self.parent_length != earlier.parent_length {
            return self.parent_length > earlier.parent_length;
        }
        self.is_https() == Some(true) && earlier.is_https() == Some(false)
    }

    fn is_https(&self) -> Option<bool> {
        let mut copies = self.entries.of_kind(ShardEntryKind::Wildcard);
        copies.next()?.is_https
    }

    /// Returns the wildcard's result for a type.
    #[inline]
    pub fn lookup(&self, qtype: Rtype) -> LayerLookupResult<'s> {
        result_for_rrsets(self.entries.of_kind(ShardEntryKind::Wildcard), qtype)
    }
}

impl<'s> NameEntries<'s> {
    /// Returns whether no layer has the name, or names below it.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the result of the name's own records in `layer`, or [`LayerLookupResult::Unknown`].
    #[inline]
    pub fn lookup(&self, layer: TableLayerId, qtype: Rtype) -> LayerLookupResult<'s> {
        let own = self
            .0
            .entries()
            .filter(|entry| entry.layer == layer && entry.kind == ShardEntryKind::Own);
        result_for_rrsets(own, qtype)
    }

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
        (has(layer, RecordPriority::Held) || has(layer, RecordPriority::SourceAway))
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
        entries: NameEntries<'s>,
        layer: TableLayerId,
        qname: &[u8],
        qtype: Rtype,
    ) -> LayerLookupResult<'s> {
        match entries.lookup(layer, qtype) {
            LayerLookupResult::Unknown => match self.match_wildcard(layer, qname) {
                Some(wildcard) => wildcard.lookup(qtype),
                None if entries.exists_in(layer) => LayerLookupResult::EmptyNonTerminal,
                None => LayerLookupResult::Unknown,
            },
            found => found,
        }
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

    /// Returns the wildcard of `layer` that matches `qname`, if the name has no records of its own there.
    #[inline]
    pub fn match_wildcard(&self, layer: TableLayerId, qname: &[u8]) -> Option<WildcardMatch<'_>> {
        let (parent, entries) = self.closest_encloser(self.wildcards_of(layer)?, qname)?;
        let first = entries.of_kind(ShardEntryKind::Wildcard).next()?.rrset;
        Some(WildcardMatch {
            parent_length: parent.len(),
            // An alias has no other records beside it.
            alias: (first.rtype() == Rtype::CNAME).then_some(first),
            entries,
        })
    }

    /// Returns the nearest ancestor of `qname` that has records or a wildcard below it, and its
    /// entries. Only that ancestor's wildcard can match `qname`.
    #[inline(never)]
    fn closest_encloser<'n>(
        &self,
        params: LayerLookupParams,
        qname: &'n [u8],
    ) -> Option<(&'n [u8], ShardEntrySlice<'_>)> {
        let layer = params.id;
        let may_have_wildcard = |name: &&[u8]| Some(name.len()) >= params.shortest_wildcard_parent;
        let parent = wire::parent(qname).filter(may_have_wildcard)?;

        let parent_entries = self.layer_entries(layer, parent);
        if params.wildcard_depth == WildcardDepth::One {
            return Some((parent, parent_entries));
        }

        let (nearest, nearest_entries) = if parent_entries.is_empty() {
            self.nearest_existing(layer, parent)
        } else {
            (parent, parent_entries)
        };
        // An ancestor that is only an empty non-terminal does not block the wildcards above it.
        let has_records_or_wildcard = |(_, ancestor): &(&[u8], ShardEntrySlice<'_>)| {
            ancestor
                .entries()
                .any(|entry| entry.kind != ShardEntryKind::Empty)
        };
        let above = wire::ancestors(nearest).take_while(may_have_wildcard);
        std::iter::once((nearest, nearest_entries))
            .chain(above.map(|name| (name, self.layer_entries(layer, name))))
            .find(has_records_or_wildcard)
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

/// Returns the lookup result for `qtype`, given all RRsets of the owner.
#[inline]
fn result_for_rrsets<'s>(
    entries: impl Iterator<Item = ShardEntry<'s>>,
    qtype: Rtype,
) -> LayerLookupResult<'s> {
    let mut result = LayerLookupResult::Unknown;
    for entry in entries {
        result = result_for_rrset(entry.rrset, qtype);
        if matches!(result, LayerLookupResult::Answer(_)) {
            break;
        }
    }
    result
}

/// Returns the lookup result for `qtype`, given one RRset of the owner.
#[inline]
fn result_for_rrset(rrset: RrsetRef<'_>, qtype: Rtype) -> LayerLookupResult<'_> {
    match rrset.rtype() {
        Rtype::CNAME if is_public_rrset(rrset) => LayerLookupResult::Public,
        rtype if rtype == qtype => LayerLookupResult::Answer(rrset),
        // RFC 1034 §3.6.2: a CNAME stands alone and restarts the query, unless the query is for
        // CNAME or ANY.
        _ if qtype == Rtype::ANY => LayerLookupResult::Any,
        Rtype::CNAME => LayerLookupResult::Cname(rrset),
        _ => LayerLookupResult::NoData,
    }
}

/// Returns whether an RRset of the table only [keeps its name public](crate::RecordRow::public_value).
#[inline]
pub fn is_public_rrset(rrset: RrsetRef<'_>) -> bool {
    rrset.rtype() == Rtype::CNAME && rrset.rdata().next() == Some(&[0])
}

/// Maximum number of CNAMEs that one answer follows, which also ends loops.
pub const MAX_CHAIN: usize = 8;

#[cfg(test)]
mod tests;
