//! Removal of names from a CNAME chain.

use portolan_proto::{DecodedReply, Flags, Name, Rcode, Rtype, Section};

use super::{AliasTarget, NameOrigin};

/// Removes the targets that this server resolves differently from the `chain` that starts at `qname`.
/// The name before such a target takes over its records, or its denial.
pub(super) fn omit_targets(reply: &mut DecodedReply, qname: &Name, chain: &[AliasTarget]) {
    // The client needs the last alias if the upstream has left it to follow that itself.
    let chain = match chain.split_last() {
        Some((last, earlier)) if !is_resolved(reply, &last.name) => earlier,
        _ => chain,
    };
    let is_kept = |target: &AliasTarget| target.origin == NameOrigin::Upstream;
    if chain.iter().all(is_kept) {
        return;
    }

    let mut owner = qname;
    let mut alias_ttl = u32::MAX;
    for target in chain {
        if is_kept(target) {
            owner = &target.name;
        } else {
            alias_ttl = take_over_records(reply, owner, &target.name);
        }
    }
    if !chain.last().is_some_and(is_kept) {
        take_over_denial(reply, owner, alias_ttl);
    }

    // A DNAME record would lead to the target again, and the name servers are those of its zone.
    reply.records.retain(|record| match record.section {
        Section::Answer => record.rtype != Rtype::DNAME,
        Section::Authority => record.rtype == Rtype::SOA,
        Section::Additional => true,
    });
    reply.flags.0 &= !Flags::AUTHENTIC_DATA;
}

/// Returns whether `reply` has records of `target`, or a denial.
fn is_resolved(reply: &DecodedReply, target: &Name) -> bool {
    reply.rcode == Rcode::NXDOMAIN
        || reply.records.iter().any(|record| match record.section {
            Section::Answer => record.owner == *target,
            Section::Authority => record.rtype == Rtype::SOA,
            Section::Additional => false,
        })
}

/// Replaces the alias at `owner` with the records of its `target`, and returns the TTL of the alias.
fn take_over_records(reply: &mut DecodedReply, owner: &Name, target: &Name) -> u32 {
    let alias_ttl = reply
        .records
        .extract_if(.., |record| {
            record.section == Section::Answer && record.owner == *owner
        })
        .fold(u32::MAX, |ttl, alias| ttl.min(alias.ttl));
    for record in &mut reply.records {
        if record.section == Section::Answer && record.owner == *target {
            record.owner = owner.clone();
            record.ttl = record.ttl.min(alias_ttl);
        }
    }
    alias_ttl
}

/// Makes the denial in `reply`, if there is one, a denial of the queried type at `owner`.
fn take_over_denial(reply: &mut DecodedReply, owner: &Name, alias_ttl: u32) {
    // The alias exists, and NXDOMAIN would also deny the names below it (RFC 8020 §2).
    if reply.rcode == Rcode::NXDOMAIN {
        reply.rcode = Rcode::NOERROR;
    }
    for record in &mut reply.records {
        if record.section == Section::Authority {
            record.ttl = record.ttl.min(alias_ttl);
            // Resolvers reject the SOA record of an unrelated zone.
            if !owner.is_within(&record.owner) {
                record.owner = owner.clone();
            }
        }
    }
}
