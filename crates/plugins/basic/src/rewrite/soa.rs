//! The SOA record of a negative answer to a rewritten query. It must belong to a zone that contains
//! the name (RFC 2308 §2), or resolvers such as BIND reject the answer.

use portolan_proto::{DecodedReply, Name, ReplyRecord, Rtype, Section};

/// Moves the SOA record of the zone whose names end in `from` to the zone whose names end in `to`.
pub(super) fn change_apex(reply: &mut DecodedReply, from: &str, to: &str) {
    let apex = |suffix: &str| suffix.strip_prefix('.')?.parse::<Name>().ok();
    for record in reply
        .records
        .iter_mut()
        .filter(|record| is_negative_soa(record))
    {
        if apex(from).as_ref() == Some(&record.owner)
            && let Some(owner) = apex(to)
        {
            record.owner = owner;
        }
    }
}

/// Removes the SOA record if its zone contains neither `qname` nor the target of an alias.
pub(super) fn remove_unrelated(reply: &mut DecodedReply, qname: &Name) {
    let targets: Vec<Name> = reply
        .records
        .iter()
        .filter(|record| record.rtype == Rtype::CNAME)
        .filter_map(|record| Name::from_wire(&record.rdata).ok())
        .collect();
    reply.records.retain(|record| {
        let mut names = targets.iter().chain([qname]);
        !is_negative_soa(record) || names.any(|name| name.is_within(&record.owner))
    });
}

fn is_negative_soa(record: &ReplyRecord) -> bool {
    record.rtype == Rtype::SOA && record.section == Section::Authority
}
