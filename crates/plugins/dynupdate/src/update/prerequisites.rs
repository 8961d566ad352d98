//! The prerequisite section of an update (RFC 2136 section 3.2).
//!
//! Prerequisites see the records of all sources. Wildcards are not expanded, and a name that only
//! has names below it is not in use.

use std::collections::{BTreeMap, BTreeSet};

use portolan_proto::{Class, Name, Rcode, ReplyRecord, Rtype};
use portolan_zone::canonical_rdata;

use super::draft::ZoneDraft;
use super::prescan::{check_within, describe};
use crate::refusal::{Refusal, RefusalKind};
use crate::rights::relative;

/// Checks the prerequisites in order, and those that compare values last.
pub(super) fn check(draft: &mut ZoneDraft<'_>, records: &[ReplyRecord]) -> Result<(), Refusal> {
    let mut expected: BTreeMap<(&Name, Rtype), BTreeSet<Vec<u8>>> = BTreeMap::new();
    for record in records {
        let name = &record.owner;
        let rtype = record.rtype;
        if record.ttl != 0 {
            return Err(malformed(record, "must have the TTL 0"));
        }
        check_within(draft.apex(), name, rtype)?;
        match record.class {
            Class::ANY | Class::NONE if !record.rdata.is_empty() => {
                return Err(malformed(record, "must have no data"));
            }
            Class::ANY | Class::NONE => check_existence(draft, record)?,
            Class::IN => {
                let values = expected.entry((name, rtype)).or_default();
                values.insert(canonical_rdata(rtype, &record.rdata));
            }
            _ => return Err(malformed(record, "must have the class IN, ANY or NONE")),
        }
    }
    // Section 3.2.3: the sets must be equal. TTLs are not compared.
    for ((name, rtype), values) in expected {
        let served = draft.served(name)?;
        let actual: BTreeSet<Vec<u8>> = served
            .iter()
            .filter(|set| set.rtype() == rtype)
            .flat_map(|set| set.borrowed().rdata())
            .map(|rdata| canonical_rdata(rtype, rdata))
            .collect();
        if actual != values {
            let state = if actual.is_empty() {
                "does not exist"
            } else {
                "has other values"
            };
            let fact = format!("{} {state}", describe(name, rtype));
            return Err(failed(Rcode::NXRRSET, &fact).about(name, rtype));
        }
    }
    Ok(())
}

/// Checks that a name or an RRset exists (section 3.2.1), or that it does not (section 3.2.2).
fn check_existence(draft: &mut ZoneDraft<'_>, record: &ReplyRecord) -> Result<(), Refusal> {
    let name = &record.owner;
    let rtype = record.rtype;
    let is_name = rtype == Rtype::ANY;
    let exists = draft
        .served(name)?
        .iter()
        .any(|set| is_name || set.rtype() == rtype);
    let (rcode, state) = match (exists, is_name) {
        _ if exists == (record.class == Class::ANY) => return Ok(()),
        (false, true) => (Rcode::NXDOMAIN, "is not in use"),
        (false, false) => (Rcode::NXRRSET, "does not exist"),
        (true, true) => (Rcode::YXDOMAIN, "is already in use"),
        (true, false) => (Rcode::YXRRSET, "already exists"),
    };
    let subject = if is_name {
        relative(name)
    } else {
        describe(name, rtype)
    };
    Err(failed(rcode, &format!("{subject} {state}")).about(name, rtype))
}

fn failed(rcode: Rcode, fact: &str) -> Refusal {
    let reason = format!("a prerequisite failed: {fact}");
    Refusal::new(RefusalKind::Prerequisite(rcode), reason)
}

fn malformed(record: &ReplyRecord, rule: &str) -> Refusal {
    let name = &record.owner;
    let rtype = record.rtype;
    let reason = format!("the prerequisite for {} {rule}", describe(name, rtype));
    Refusal::new(RefusalKind::Malformed, reason).about(name, rtype)
}
