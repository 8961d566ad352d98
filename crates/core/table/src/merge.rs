//! Merging of the rows of several sources into the RRsets of one owner.

use portolan_proto::{MAX_NAME, Rrset, Rtype};
use smallvec::SmallVec;

use crate::claim::{RecordPriority, SourcedRecord, SourcedRecords};
use crate::row_type::StoredRecordType;
use crate::shard::{ShardEntryKind, write_entry};
use crate::{HiddenRecordReason, TableLayerId};

/// Merges all sources' records for one name in one table layer, and appends the RRsets to
/// `entries`. `claims` must be sorted by value. Each RRset is the union of all sources' values,
/// smallest first, except that a PTR RRset starts with a name that a source lists first. Returns the
/// number of records that are not served.
pub(crate) fn merge(
    claims: &[SourcedRecord<'_>],
    layer: TableLayerId,
    entries: &mut Vec<u8>,
) -> usize {
    let reasons = hidden_reasons(claims);
    let visible: SourcedRecords<'_> = claims
        .iter()
        .zip(&reasons)
        .filter(|(_, reason)| reason.is_none())
        .map(|(claim, _)| *claim)
        .collect();

    if let Some(priority) = visible.first().map(SourcedRecord::rank) {
        let rank = (priority, common_tls(&visible));
        for of_kind in visible.chunk_by(|left, right| left.kind == right.kind) {
            write_entry(entries, layer, ShardEntryKind::Own, rank, |out| {
                write_rrset(of_kind, out);
            });
        }
    } else if let Some(placeholder) = claims.first() {
        write_placeholder(entries, layer, placeholder.ttl);
    }
    claims.len() - visible.len()
}

/// Returns whether some of `claims` belong to a site with TLS, or all to sites without.
fn common_tls(claims: &[SourcedRecord<'_>]) -> Option<bool> {
    let marks = || claims.iter().map(|claim| claim.marks.is_https);
    if marks().any(|is_https| is_https == Some(true)) {
        return Some(true);
    }
    marks().all(|is_https| is_https.is_some()).then_some(false)
}

/// Appends the HINFO record that keeps a name without an address in existence.
fn write_placeholder(entries: &mut Vec<u8>, layer: TableLayerId, ttl: u32) {
    write_entry(
        entries,
        layer,
        ShardEntryKind::Own,
        (RecordPriority::Placeholder, None),
        |out| {
            Rrset::write_record(out, Rtype::HINFO, ttl, b"\x0ano address\x00");
        },
    );
}

/// Returns, for each record of one name in one table layer, the reason that it is not served, or
/// `None` if it is. `claims` must be sorted by value.
pub(crate) fn hidden_reasons(
    claims: &[SourcedRecord<'_>],
) -> SmallVec<Option<HiddenRecordReason>, 4> {
    // A host that has the site only without TLS is usually an inner proxy, behind the one that has the
    // certificate. That stays so while the outer one is held.
    let has_site_with_tls = claims
        .iter()
        .any(|claim| claim.marks.is_https == Some(true) && claim.rank() < RecordPriority::Down);
    let lacks_tls =
        |claim: &SourcedRecord<'_>| has_site_with_tls && claim.marks.is_https == Some(false);
    let eligible = || claims.iter().filter(|claim| !lacks_tls(claim));

    // A placeholder ranks below standby, so it is never among the candidates.
    let best = eligible()
        .map(SourcedRecord::rank)
        .fold(RecordPriority::Standby, RecordPriority::min);
    let candidates = || eligible().filter(|claim| claim.rank() == best);
    let has_other_data = candidates().any(|claim| claim.kind != StoredRecordType::Cname);
    let first_pointer = candidates().find(|claim| claim.is_first_pointer);

    let mut reasons = SmallVec::with_capacity(claims.len());
    let mut previous: Option<&SourcedRecord<'_>> = None;
    // The place of the claim's value among the distinct values of its RRset, counted from one.
    let mut place = 0;
    for claim in claims {
        if lacks_tls(claim) {
            reasons.push(Some(HiddenRecordReason::WithoutTls));
            continue;
        }
        if claim.rank() != best {
            reasons.push(Some(outranked_reason(claim.rank())));
            continue;
        }

        match previous {
            Some(previous) if previous.kind == claim.kind => {
                place += usize::from(previous.value != claim.value);
            }
            _ => place = 1,
        }
        previous = Some(claim);

        reasons.push(match claim.kind {
            // RFC 2181 §10.1: a CNAME cannot coexist with other data. An address takes precedence
            // over an alias.
            StoredRecordType::Cname if has_other_data => {
                Some(HiddenRecordReason::CnameBesideOtherData)
            }
            StoredRecordType::Cname => (place > 1).then_some(HiddenRecordReason::SeveralCnames),
            _ if place > last_served_place(claim, first_pointer) => {
                Some(HiddenRecordReason::RrsetFull)
            }
            _ => None,
        });
    }
    reasons
}

/// Returns the reason for hiding a record whose priority is not the best of its name.
fn outranked_reason(priority: RecordPriority) -> HiddenRecordReason {
    match priority {
        RecordPriority::Held | RecordPriority::SourceAway => HiddenRecordReason::Held,
        RecordPriority::Down => HiddenRecordReason::Down,
        RecordPriority::Placeholder => HiddenRecordReason::NoAddress,
        RecordPriority::Active | RecordPriority::Standby => HiddenRecordReason::Standby,
    }
}

/// Returns the last place in its RRset at which a record is still served. The PTR record that a
/// source lists first is always served, so it takes one place from the values that sort before it.
fn last_served_place(
    claim: &SourcedRecord<'_>,
    first_pointer: Option<&SourcedRecord<'_>>,
) -> usize {
    match first_pointer.filter(|first| first.kind == claim.kind) {
        Some(first) if first.value == claim.value => usize::MAX,
        Some(first) if first.value > claim.value => MAX_VALUES - 1,
        _ => MAX_VALUES,
    }
}

/// Appends the records in `claims` to `records` in wire form. They must share one owner name and
/// type, and be sorted by value.
fn write_rrset(claims: &[SourcedRecord<'_>], records: &mut Vec<u8>) {
    // RFC 2181 §5.2: all records of an RRset have the same TTL. The smallest one satisfies every
    // source.
    let ttl = claims.iter().map(|claim| claim.ttl).min().unwrap_or(0);
    let first = claims.iter().find(|claim| claim.is_first_pointer);
    let others = claims
        .chunk_by(|left, right| left.value == right.value)
        .filter_map(<[_]>::first)
        .filter(|claim| first.is_none_or(|first| first.value != claim.value));
    for claim in first.into_iter().chain(others) {
        Rrset::write_record(records, claim.kind.rtype(), ttl, claim.value);
    }
}

/// Maximum number of values in one RRset. More would not help a client, and an answer has to fit
/// into a message.
pub const MAX_VALUES: usize = 128;

// A record is at most type, class, TTL, length and a name, so no RRset is ever truncated.
const _: () = assert!(MAX_VALUES * (10 + MAX_NAME) <= Rrset::MAX_WIRE);
