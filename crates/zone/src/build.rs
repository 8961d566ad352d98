//! Records to the names of a zone.

use std::collections::BTreeSet;
use std::sync::Arc;

use portolan_proto::Name;
use portolan_proto::Rrset;
use portolan_proto::RrsetRef;
use portolan_proto::Rtype;
use smallvec::SmallVec;

use crate::fields;
use crate::key::Key;
use crate::master::Doubt;
use crate::master::Mistake;
use crate::master::Record;
use crate::master::Records;
use crate::tree::Node;

/// The names of a zone in order. Takes the records.
pub(crate) fn nodes(apex: &Name, records: &mut Records) -> Result<Vec<Arc<Node>>, Mistake> {
    let mut keyed = keyed(apex, std::mem::take(&mut records.records));
    // Records of one name and type keep the order of the file.
    keyed.sort_by(|(a, one), (b, other)| a.cmp(b).then(one.rtype.cmp(&other.rtype)));
    let nodes = keyed.chunk_by(|(a, _), (b, _)| a == b);
    let nodes = nodes.filter_map(|records_of_one| node(records_of_one, records));
    let nodes: Vec<Arc<Node>> = nodes.collect();
    let top = nodes.first().filter(|node| node.key.octets().is_empty());
    let Some(top) = top.filter(|node| node.has(Rtype::SOA)) else {
        return Err(records.missing_soa(apex));
    };
    if !top.has(Rtype::NS) {
        // A warning about the whole zone points to its SOA record.
        let soa = keyed.iter().find(|(_, record)| record.rtype == Rtype::SOA);
        records.warn(soa.map(|(_, record)| record.place), Doubt::NoNs);
    }
    Ok(nodes)
}

/// Records with the keys of their owners.
fn keyed(apex: &Name, records: Vec<Record>) -> Vec<(Key, Record)> {
    let mut last: Option<(Name, Key)> = None;
    let keyed = records.into_iter().filter_map(|record| {
        // The records of one name stand together in most files.
        let known = last.take().filter(|(name, _)| *name == record.owner);
        let (name, key) = match known {
            Some(known) => known,
            None => (record.owner.clone(), Key::of(&record.owner, apex)?),
        };
        last = Some((name, key.clone()));
        Some((key, record))
    });
    keyed.collect()
}

/// A name from its records, which stand in the order of their types.
fn node(keyed: &[(Key, Record)], found: &mut Records) -> Option<Arc<Node>> {
    let (key, _) = keyed.first()?;
    let is_apex = key.octets().is_empty();
    let alias = keyed
        .iter()
        .find(|(_, record)| record.rtype == Rtype::CNAME);
    if let Some((_, alias)) = alias.filter(|_| is_apex) {
        found.warn(Some(alias.place), Doubt::AliasAtApex(alias.owner.clone()));
    }
    let mut sets = SmallVec::new();
    for records in keyed.chunk_by(|(_, a), (_, b)| a.rtype == b.rtype) {
        let Some((
            _,
            Record {
                owner,
                rtype,
                place,
                ..
            },
        )) = records.first()
        else {
            continue;
        };
        // One at the apex is no alias by the rule; people have it all the same.
        let doubt = if *rtype == Rtype::SOA && !is_apex {
            Doubt::LostSoa(owner.clone())
        } else if alias.is_some() && !is_apex && !is_beside_alias(*rtype) {
            Doubt::BesideAlias(owner.clone(), *rtype)
        } else {
            sets.extend(rrset(records, found));
            continue;
        };
        found.warn(Some(*place), doubt);
    }
    let key = key.clone();
    (!sets.is_empty()).then(|| Arc::new(Node { key, sets }))
}

/// An RRset from its records.
fn rrset(records: &[(Key, Record)], found: &mut Records) -> Option<Rrset> {
    let (_, first) = records.first()?;
    let (owner, rtype) = (&first.owner, first.rtype);
    let mut seen: BTreeSet<Vec<u8>> = BTreeSet::new();
    let mut octets = Vec::new();
    for (_, record) in records {
        // RFC 2181 §5: an RRset has no doubles.
        if records.len() > 1 && !seen.insert(fields::canonical(rtype, &record.rdata)) {
            continue;
        }
        let is_first = octets.is_empty();
        let doubt = if !is_first && is_single(rtype) {
            Doubt::Second(owner.clone(), rtype)
        } else if !is_first && octets.len() + record.rdata.len() > Rrset::MAX_WIRE {
            Doubt::TooMany(owner.clone(), rtype)
        } else {
            // RFC 2181 §5.2: an RRset has one TTL. Signatures have that of what they sign.
            let is_other = record.ttl != first.ttl && rtype != Rtype::RRSIG;
            let ttl = if is_other { first.ttl } else { record.ttl };
            Rrset::write_record(&mut octets, rtype, ttl, &record.rdata);
            if is_other {
                found.warn(Some(record.place), Doubt::OtherTtl(owner.clone(), rtype));
            }
            continue;
        };
        found.warn(Some(record.place), doubt);
    }
    Some(RrsetRef::from_wire(&octets).to_rrset())
}

/// Whether these RRsets may stand together at a name, as they do where a zone is built
/// from its records.
pub(crate) fn may_stand(key: &Key, sets: &[Rrset]) -> bool {
    let is_apex = key.octets().is_empty();
    let is_alias = !is_apex && sets.iter().any(|set| set.rtype() == Rtype::CNAME);
    let has_soa = sets.iter().any(|set| set.rtype() == Rtype::SOA);
    let may_stand = |set: &Rrset| {
        (!is_alias || is_beside_alias(set.rtype()))
            && (!is_single(set.rtype()) || set.len() == 1)
            && set.borrowed().as_wire().len() <= Rrset::MAX_WIRE
    };
    has_soa == is_apex && sets.iter().all(may_stand)
}

/// Whether an alias may have a type beside it, itself among them (RFC 2181 §10.1,
/// RFC 4035 §2.5).
fn is_beside_alias(rtype: Rtype) -> bool {
    matches!(rtype, Rtype::CNAME | Rtype::RRSIG | Rtype::NSEC | KEY)
}

/// Whether a name has one record of a type at most (RFC 1035 §3.6.2, RFC 6672 §2.4).
fn is_single(rtype: Rtype) -> bool {
    matches!(rtype, Rtype::SOA | Rtype::CNAME | Rtype::DNAME)
}

/// KEY (RFC 2535), which an alias may have beside it.
const KEY: Rtype = Rtype(25);
