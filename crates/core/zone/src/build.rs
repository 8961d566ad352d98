//! Groups parsed records into the nodes of a zone.

use std::collections::BTreeSet;
use std::mem;
use std::sync::Arc;

use portolan_proto::{Name, Rrset, RrsetRef, Rtype};

use crate::fields;
use crate::key::NameSortKey;
use crate::master::{ParseError, ParsedRecord, ParsedRecords, ParsedZone, ZoneWarningKind};
use crate::tree::{NameTree, ZoneNode, ZoneNodeChange};

/// The RRsets of one name in wire form, in buffers that the next name reuses.
#[derive(Default)]
struct NodeDraft {
    octets: Vec<u8>,
    /// The end of each RRset in `octets`.
    ends: Vec<usize>,
}

/// Turns the sorted records of each name into a [`NodeDraft`].
struct NodeBuilder<'z> {
    apex: &'z Name,
    records: &'z ParsedRecords,
    /// Receives the warnings.
    parsed: &'z mut ParsedZone,
    draft: NodeDraft,
}

/// Builds the nodes of a zone in canonical order, consuming the parsed records. Fails if the apex
/// has no SOA.
pub(crate) fn build_nodes(
    apex: &Name,
    parsed: &mut ParsedZone,
) -> Result<Vec<Arc<ZoneNode>>, ParseError> {
    let mut nodes = Vec::with_capacity(parsed.records.list.len());
    for_each_name(apex, parsed, |key, draft| nodes.push(draft.to_node(key)))?;
    Ok(nodes)
}

/// Like [`build_nodes`], but returns only the changes from an `earlier` version. Names that have not changed
/// then take no further memory.
pub(crate) fn build_changes(
    apex: &Name,
    parsed: &mut ParsedZone,
    earlier: &NameTree,
) -> Result<Vec<ZoneNodeChange>, ParseError> {
    let mut changes = Vec::new();
    let mut old_nodes = earlier.nodes().peekable();
    for_each_name(apex, parsed, |key, draft| {
        while let Some(removed) = old_nodes.next_if(|old| old.key.octets() < key) {
            changes.push((removed.key.clone(), None));
        }
        let old = old_nodes.next_if(|old| old.key.octets() == key);
        if old.is_none_or(|old| !draft.equals(old)) {
            let node = draft.to_node(key);
            changes.push((node.key.clone(), Some(node)));
        }
    })?;
    changes.extend(old_nodes.map(|removed| (removed.key.clone(), None)));
    Ok(changes)
}

/// Calls `each` with the key and the RRsets of each name that has a usable record, in canonical order.
fn for_each_name(
    apex: &Name,
    parsed: &mut ParsedZone,
    mut each: impl FnMut(&[u8], &NodeDraft),
) -> Result<(), ParseError> {
    let mut records = mem::take(&mut parsed.records);
    records.sort();
    let at_apex = |rtype| {
        records
            .list
            .iter()
            .take_while(|record| record.is_at_apex())
            .find(|record| record.rtype == rtype)
    };
    let soa = at_apex(Rtype::SOA).ok_or_else(|| parsed.missing_soa(apex))?;

    let mut builder = NodeBuilder {
        apex,
        records: &records,
        parsed,
        draft: NodeDraft::default(),
    };
    for of_name in records.by_name() {
        builder.draft_node(of_name);
        if !builder.draft.ends.is_empty() {
            each(records.key(&of_name[0]), &builder.draft);
        }
    }
    if at_apex(Rtype::NS).is_none() {
        // A warning about the whole zone points to its SOA record.
        parsed.warn(Some(soa.position()), ZoneWarningKind::NoNs);
    }
    Ok(())
}

impl NodeDraft {
    fn sets(&self) -> impl Iterator<Item = RrsetRef<'_>> {
        let mut start = 0;
        self.ends
            .iter()
            .map(move |&end| RrsetRef::from_wire(&self.octets[mem::replace(&mut start, end)..end]))
    }

    fn equals(&self, node: &ZoneNode) -> bool {
        self.sets().eq(node.sets.iter().map(Rrset::borrowed))
    }

    fn to_node(&self, key: &[u8]) -> Arc<ZoneNode> {
        Arc::new(ZoneNode {
            key: NameSortKey::from_octets(key),
            sets: self.sets().map(RrsetRef::to_rrset).collect(),
        })
    }
}

impl NodeBuilder<'_> {
    /// Replaces the draft with the usable records of one name, which must be sorted by type.
    fn draft_node(&mut self, of_name: &[ParsedRecord]) {
        self.draft.octets.clear();
        self.draft.ends.clear();
        let alias = of_name.iter().find(|record| record.rtype == Rtype::CNAME);
        // A CNAME at the apex violates the standard, but is common enough to be tolerated.
        if let Some(alias) = alias.filter(|alias| alias.is_at_apex()) {
            self.warn(alias, ZoneWarningKind::AliasAtApex);
        }
        for of_type in of_name.chunk_by(|left, right| left.rtype == right.rtype) {
            let first = &of_type[0];
            let rtype = first.rtype;
            if first.is_at_apex() {
                self.add_rrset(of_type);
            } else if rtype == Rtype::SOA {
                self.warn(first, ZoneWarningKind::SoaBelowApex);
            } else if alias.is_some() && !is_allowed_with_cname(rtype) {
                self.warn(first, |owner| {
                    ZoneWarningKind::CnameAndOtherData(owner, rtype)
                });
            } else {
                self.add_rrset(of_type);
            }
        }
    }

    /// Adds the RRset of the records of one name and type. Skips duplicates, and skips excess records
    /// with a warning.
    fn add_rrset(&mut self, of_type: &[ParsedRecord]) {
        let first = &of_type[0];
        let rtype = first.rtype;
        let start = self.draft.octets.len();
        let mut seen: BTreeSet<Vec<u8>> = BTreeSet::new();
        for record in of_type {
            let rdata = self.records.rdata(record);
            // RFC 2181 §5: an RRset contains no duplicates.
            if of_type.len() > 1 && !seen.insert(fields::canonical(rtype, rdata)) {
                continue;
            }
            let length = self.draft.octets.len() - start;
            if length > 0 && is_singleton_type(rtype) {
                self.warn(record, |owner| {
                    ZoneWarningKind::MultipleSingletons(owner, rtype)
                });
            } else if length > 0 && length + rdata.len() > Rrset::MAX_WIRE {
                self.warn(record, |owner| ZoneWarningKind::RrsetTooLarge(owner, rtype));
            } else if record.ttl != first.ttl && rtype != Rtype::RRSIG {
                // RFC 2181 §5.2: an RRset has one TTL. Each signature has the TTL of the RRset that it
                // covers.
                Rrset::write_record(&mut self.draft.octets, rtype, first.ttl, rdata);
                self.warn(record, |owner| ZoneWarningKind::TtlMismatch(owner, rtype));
            } else {
                Rrset::write_record(&mut self.draft.octets, rtype, record.ttl, rdata);
            }
        }
        self.draft.ends.push(self.draft.octets.len());
    }

    /// Records the warning that `kind` makes from the owner of `record`.
    fn warn(&mut self, record: &ParsedRecord, kind: impl FnOnce(Name) -> ZoneWarningKind) {
        let owner = self.records.owner(record, self.apex);
        self.parsed.warn(Some(record.position()), kind(owner));
    }
}

/// Returns whether these RRsets may coexist at one name, by the rules that apply when a zone is
/// built from records.
pub(crate) fn is_valid_node(key: &NameSortKey, sets: &[Rrset]) -> bool {
    let is_apex = key.octets().is_empty();
    let is_alias = !is_apex && sets.iter().any(|set| set.rtype() == Rtype::CNAME);
    let has_soa = sets.iter().any(|set| set.rtype() == Rtype::SOA);
    let may_stand = |set: &Rrset| {
        if is_alias && !is_allowed_with_cname(set.rtype()) {
            return false;
        }
        if is_singleton_type(set.rtype()) && set.len() != 1 {
            return false;
        }
        set.borrowed().as_wire().len() <= Rrset::MAX_WIRE
    };
    has_soa == is_apex && sets.iter().all(may_stand)
}

/// Returns whether a type is allowed at a name that has a CNAME, including CNAME itself (RFC 2181
/// §10.1, RFC 4035 §2.5).
fn is_allowed_with_cname(rtype: Rtype) -> bool {
    matches!(rtype, Rtype::CNAME | Rtype::RRSIG | Rtype::NSEC | KEY)
}

/// Returns whether a name may have at most one record of this type (RFC 1035 §3.6.2, RFC 6672
/// §2.4).
fn is_singleton_type(rtype: Rtype) -> bool {
    matches!(rtype, Rtype::SOA | Rtype::CNAME | Rtype::DNAME)
}

/// The KEY type (RFC 2535), which may coexist with a CNAME.
const KEY: Rtype = Rtype(25);
