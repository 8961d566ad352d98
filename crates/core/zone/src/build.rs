//! Groups parsed records into the nodes of a zone.

use std::collections::BTreeSet;
use std::sync::Arc;

use portolan_proto::{Name, Rrset, RrsetRef, Rtype};
use smallvec::SmallVec;

use crate::fields;
use crate::key::NameSortKey;
use crate::master::{ParseError, ParsedRecord, ParsedZone, ZoneWarningKind};
use crate::tree::ZoneNode;

/// Builds the nodes of a zone in canonical order, consuming the parsed records. Fails if the apex
/// has no SOA.
pub(crate) fn build_nodes(
    apex: &Name,
    records: &mut ParsedZone,
) -> Result<Vec<Arc<ZoneNode>>, ParseError> {
    let mut keyed = with_keys(apex, std::mem::take(&mut records.records));
    // Records of one name and type keep the order of the file.
    keyed.sort_by(|(a, one), (b, other)| a.cmp(b).then(one.rtype.cmp(&other.rtype)));
    let nodes: Vec<Arc<ZoneNode>> = keyed
        .chunk_by(|(a, _), (b, _)| a == b)
        .filter_map(|records_of_one| build_node(records_of_one, records))
        .collect();
    let top = nodes.first().filter(|node| node.key.octets().is_empty());
    let Some(top) = top.filter(|node| node.has(Rtype::SOA)) else {
        return Err(records.missing_soa(apex));
    };
    if !top.has(Rtype::NS) {
        // A warning about the whole zone points to its SOA record.
        let soa = keyed.iter().find(|(_, record)| record.rtype == Rtype::SOA);
        records.warn(
            soa.map(|(_, record)| record.position),
            ZoneWarningKind::NoNs,
        );
    }
    Ok(nodes)
}

/// Pairs each record with the key of its owner, and drops records outside the zone.
fn with_keys(apex: &Name, records: Vec<ParsedRecord>) -> Vec<(NameSortKey, ParsedRecord)> {
    let mut last: Option<(Name, NameSortKey)> = None;
    let keyed = records.into_iter().filter_map(|record| {
        // In most files the records of one name are adjacent.
        let known = last.take().filter(|(name, _)| *name == record.owner);
        let (name, key) = match known {
            Some(known) => known,
            None => (
                record.owner.clone(),
                NameSortKey::from_name(&record.owner, apex)?,
            ),
        };
        last = Some((name, key.clone()));
        Some((key, record))
    });
    keyed.collect()
}

/// Builds a node from the records of one name, which must be sorted by type. Returns `None` if no
/// record is usable.
fn build_node(
    keyed: &[(NameSortKey, ParsedRecord)],
    parsed: &mut ParsedZone,
) -> Option<Arc<ZoneNode>> {
    let (key, _) = keyed.first()?;
    let is_apex = key.octets().is_empty();
    let alias = keyed
        .iter()
        .find(|(_, record)| record.rtype == Rtype::CNAME);
    if is_apex && let Some((_, alias)) = alias {
        parsed.warn(
            Some(alias.position),
            ZoneWarningKind::AliasAtApex(alias.owner.clone()),
        );
    }
    let mut sets = SmallVec::new();
    for records in keyed.chunk_by(|(_, a), (_, b)| a.rtype == b.rtype) {
        let Some((
            _,
            ParsedRecord {
                owner,
                rtype,
                position,
                ..
            },
        )) = records.first()
        else {
            continue;
        };
        // A CNAME at the apex violates the standard, but is common enough to be tolerated.
        let warning = if *rtype == Rtype::SOA && !is_apex {
            ZoneWarningKind::SoaBelowApex(owner.clone())
        } else if alias.is_some() && !is_apex && !is_allowed_with_cname(*rtype) {
            ZoneWarningKind::CnameAndOtherData(owner.clone(), *rtype)
        } else {
            sets.extend(build_rrset(records, parsed));
            continue;
        };
        parsed.warn(Some(*position), warning);
    }
    let key = key.clone();
    (!sets.is_empty()).then(|| Arc::new(ZoneNode { key, sets }))
}

/// Builds an RRset from records of one name and type. Skips duplicates, and skips excess records
/// with a warning.
fn build_rrset(records: &[(NameSortKey, ParsedRecord)], parsed: &mut ParsedZone) -> Option<Rrset> {
    let (_, first) = records.first()?;
    let owner = &first.owner;
    let rtype = first.rtype;
    let mut seen: BTreeSet<Vec<u8>> = BTreeSet::new();
    let mut octets = Vec::new();
    for (_, record) in records {
        // RFC 2181 §5: an RRset contains no duplicates.
        if records.len() > 1 && !seen.insert(fields::canonical(rtype, &record.rdata)) {
            continue;
        }
        let is_first = octets.is_empty();
        let warning = if !is_first && is_singleton_type(rtype) {
            ZoneWarningKind::MultipleSingletons(owner.clone(), rtype)
        } else if !is_first && octets.len() + record.rdata.len() > Rrset::MAX_WIRE {
            ZoneWarningKind::RrsetTooLarge(owner.clone(), rtype)
        } else {
            // RFC 2181 §5.2: an RRset has one TTL. Each signature has the TTL of the RRset that it
            // covers.
            let is_other = record.ttl != first.ttl && rtype != Rtype::RRSIG;
            let ttl = if is_other { first.ttl } else { record.ttl };
            Rrset::write_record(&mut octets, rtype, ttl, &record.rdata);
            if is_other {
                parsed.warn(
                    Some(record.position),
                    ZoneWarningKind::TtlMismatch(owner.clone(), rtype),
                );
            }
            continue;
        };
        parsed.warn(Some(record.position), warning);
    }
    Some(RrsetRef::from_wire(&octets).to_rrset())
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
