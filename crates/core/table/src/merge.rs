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
    let verdicts = hidden_reasons(claims);
    let visible: SourcedRecords<'_> = claims
        .iter()
        .zip(&verdicts)
        .filter(|(_, verdict)| verdict.is_none())
        .map(|(claim, _)| *claim)
        .collect();
    let priority = visible
        .first()
        .map_or(RecordPriority::Placeholder, SourcedRecord::rank);
    for of_kind in visible.chunk_by(|left, right| left.kind == right.kind) {
        write_entry(entries, layer, ShardEntryKind::Own, priority, |out| {
            encode(of_kind, out);
        });
    }
    if let ([], [placeholder, ..]) = (&visible[..], claims) {
        write_entry(entries, layer, ShardEntryKind::Own, priority, |out| {
            Rrset::write_record(
                out,
                Rtype::HINFO,
                placeholder.seconds(),
                b"\x0ano address\x00",
            );
        });
    }
    claims.len() - visible.len()
}

/// Returns, for each record of one name in one table layer, the reason that it is not served, or
/// `None` if it is. `claims` must be sorted by value.
pub(crate) fn hidden_reasons(
    claims: &[SourcedRecord<'_>],
) -> SmallVec<[Option<HiddenRecordReason>; 4]> {
    let is_cname = |claim: &SourcedRecord<'_>| claim.kind == StoredRecordType::Cname;
    let best = claims
        .iter()
        .map(SourcedRecord::rank)
        .fold(RecordPriority::Standby, RecordPriority::min);
    let is_best = |claim: &&SourcedRecord<'_>| claim.rank() == best;
    let has_other_data = !claims.iter().filter(is_best).all(is_cname);
    let first = claims
        .iter()
        .filter(is_best)
        .find(|claim| claim.is_first_pointer);
    let mut values = 0;
    let mut before: Option<&SourcedRecord<'_>> = None;
    let mut verdicts = SmallVec::with_capacity(claims.len());
    for claim in claims {
        if !is_best(&claim) {
            verdicts.push(Some(match claim.rank() {
                RecordPriority::Held | RecordPriority::EngineAway => HiddenRecordReason::Held,
                RecordPriority::Down => HiddenRecordReason::Down,
                RecordPriority::Placeholder => HiddenRecordReason::NoAddress,
                RecordPriority::Active | RecordPriority::Standby => HiddenRecordReason::Standby,
            }));
            continue;
        }
        if before.is_none_or(|before| before.kind != claim.kind) {
            values = 1;
        } else if before.is_some_and(|before| before.value != claim.value) {
            values += 1;
        }
        before = Some(claim);
        // The first name keeps its place in a full RRset.
        let limit = match first.filter(|first| first.kind == claim.kind) {
            Some(first) if first.value == claim.value => usize::MAX,
            Some(first) if first.value > claim.value => MAX_VALUES - 1,
            _ => MAX_VALUES,
        };
        verdicts.push(match is_cname(claim) {
            // RFC 2181 §10.1: a CNAME cannot coexist with other data. An address takes precedence
            // over an alias.
            true if has_other_data => Some(HiddenRecordReason::CnameBesideOtherData),
            true if values > 1 => Some(HiddenRecordReason::SeveralCnames),
            false if values > limit => Some(HiddenRecordReason::RrsetFull),
            _ => None,
        });
    }
    verdicts
}

/// Appends the records in `claims` to `records` in wire form. They must share one owner name and
/// type, and be sorted by value.
fn encode(claims: &[SourcedRecord<'_>], records: &mut Vec<u8>) {
    // RFC 2181 §5.2: all records of an RRset have the same TTL. The smallest one satisfies every
    // source.
    let ttl = claims.iter().map(SourcedRecord::seconds).min().unwrap_or(0);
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
