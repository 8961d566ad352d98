//! The SOA and NS records of a negative answer to a rewritten query. They must belong to a zone
//! that contains the name (RFC 2308 §2), or resolvers such as BIND reject the answer.

use portolan_proto::{DecodedReply, Name, ReplyRecord, Rtype, Section};

/// Moves the records of the zone whose names end in `from` to the zone whose names end in `to`.
pub(super) fn change_apex(reply: &mut DecodedReply, from: &str, to: &str) {
    if !is_negative(reply) {
        return;
    }
    let apex = |suffix: &str| suffix.strip_prefix('.')?.parse::<Name>().ok();
    for record in reply
        .records
        .iter_mut()
        .filter(|record| describes_zone(record))
    {
        if apex(from).as_ref() == Some(&record.owner)
            && let Some(owner) = apex(to)
        {
            record.owner = owner;
        }
    }
}

/// Removes the records if their zone contains neither `qname` nor the target of an alias.
pub(super) fn remove_unrelated(reply: &mut DecodedReply, qname: &Name) {
    if !is_negative(reply) {
        return;
    }
    let targets: Vec<Name> = reply
        .records
        .iter()
        .filter(|record| record.rtype == Rtype::CNAME)
        .filter_map(|record| Name::from_wire(&record.rdata).ok())
        .collect();
    reply.records.retain(|record| {
        let mut names = targets.iter().chain([qname]);
        !describes_zone(record) || names.any(|name| name.is_within(&record.owner))
    });
}

fn is_negative(reply: &DecodedReply) -> bool {
    reply
        .records
        .iter()
        .any(|record| record.rtype == Rtype::SOA && describes_zone(record))
}

fn describes_zone(record: &ReplyRecord) -> bool {
    matches!(record.rtype, Rtype::SOA | Rtype::NS) && record.section == Section::Authority
}
