//! Per-row provenance: which source asserts which row of a name.
//!
//! Usually one source asserts all rows of a name and they match the RRsets exactly; then only that
//! source's number is stored. Rows that are shared, hidden, marked or have different TTLs are
//! stored individually.

use portolan_proto::{Name, Rdata};
use smallvec::SmallVec;

use crate::packed::PackedRow;
use crate::row_marks::RowMarks;
use crate::row_type::StoredRecordType;
use crate::shard::{ShardEntryKind, ShardEntrySlice, ShardRecordProvenance, ShardView};
use crate::{HoldReason, RowStanding, TableLayerId};

/// One record of a name together with the source that provides it, also called a claim. Claims are
/// ordered by table layer and value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SourcedRecord<'a> {
    pub(crate) layer: TableLayerId,
    pub(crate) kind: StoredRecordType,
    /// The value in wire form.
    pub(crate) value: &'a [u8],
    /// The source's number in the `RecordSourceRegistry`.
    pub(crate) source: u32,
    pub(crate) marks: RowMarks,
    /// The TTL from the source.
    pub(crate) ttl: u32,
    /// Whether this is the PTR record that its source lists first for the name.
    pub(crate) is_first_pointer: bool,
}

/// The bit for `is_first_pointer` in the encoded type of a claim.
const FIRST_POINTER: u8 = 0x80;

/// The records of one owner name, each with its source. There are usually few.
pub(crate) type SourcedRecords<'a> = SmallVec<SourcedRecord<'a>, 4>;

/// The priority of a record. Of a name's records, only those with the best priority are served or
/// published. The numbers are part of the cluster protocol.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum RecordPriority {
    /// A normal row.
    #[default]
    Active,
    /// The row was active when its source went away.
    Held,
    /// The row is held for a source that is away. That hold has no end, so the item may have
    /// moved long ago.
    SourceAway,
    /// The row fails its health check.
    Down,
    /// The row's container is not running.
    Standby,
    /// The record is never served, and only keeps its name in existence.
    Placeholder,
}

impl RecordPriority {
    /// Returns the priority of a row that has an address and passes its health check.
    pub fn of(is_standby: bool, hold: Option<HoldReason>) -> Self {
        match hold {
            _ if is_standby => Self::Standby,
            None => Self::Active,
            Some(HoldReason::SourceAway) => Self::SourceAway,
            Some(_) => Self::Held,
        }
    }

    /// Returns the priority with this number.
    #[inline]
    pub fn read(number: u8) -> Self {
        let all = [
            Self::Active,
            Self::Held,
            Self::SourceAway,
            Self::Down,
            Self::Standby,
        ];
        all.get(usize::from(number))
            .copied()
            .unwrap_or(Self::Placeholder)
    }
}

impl<'a> SourcedRecord<'a> {
    pub(crate) fn rdata(&self) -> Option<Rdata> {
        let name = || Name::from_wire(self.value).ok();
        match self.kind {
            StoredRecordType::A => Some(Rdata::A(self.value.first_chunk::<4>().copied()?.into())),
            StoredRecordType::Aaaa => {
                Some(Rdata::Aaaa(self.value.first_chunk::<16>().copied()?.into()))
            }
            StoredRecordType::Cname => name().map(Rdata::Cname),
            StoredRecordType::Ptr => name().map(Rdata::Ptr),
        }
    }

    pub(crate) fn rank(&self) -> RecordPriority {
        let state = self.marks.state;
        let priority = match state.standing {
            RowStanding::Active => RecordPriority::of(false, state.hold),
            RowStanding::Standby => RecordPriority::Standby,
            RowStanding::Down => RecordPriority::Down,
        };
        let is_unspecified = self.kind == StoredRecordType::A && self.value == [0; 4];
        if is_unspecified && priority != RecordPriority::Active {
            return RecordPriority::Placeholder;
        }
        priority
    }

    /// Appends the encoded record and its source number to `out`.
    fn write_to(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.layer.0.to_le_bytes());
        out.push(self.kind.octet() | (FIRST_POINTER * u8::from(self.is_first_pointer)));
        out.extend_from_slice(&self.source.to_le_bytes());
        out.push(self.marks.octet());
        out.extend_from_slice(&self.ttl.to_le_bytes());
        out.push(u8::try_from(self.value.len()).expect("an address or a name is short"));
        out.extend_from_slice(self.value);
    }

    /// Decodes the first record with its source, and returns it with the remaining octets.
    fn split(octets: &'a [u8]) -> Option<(Self, &'a [u8])> {
        let (fixed, rest) = octets.split_first_chunk::<13>()?;
        let [l0, l1, kind, s0, s1, s2, s3, marks, t0, t1, t2, t3, length] = *fixed;
        let (value, rest) = rest.split_at_checked(usize::from(length))?;
        let claim = Self {
            layer: TableLayerId(u16::from_le_bytes([l0, l1])),
            kind: StoredRecordType::read(kind & !FIRST_POINTER)?,
            value,
            source: u32::from_le_bytes([s0, s1, s2, s3]),
            marks: RowMarks::read(marks),
            ttl: u32::from_le_bytes([t0, t1, t2, t3]),
            is_first_pointer: kind & FIRST_POINTER != 0,
        };
        Some((claim, rest))
    }
}

/// Returns the records of the name at index `at` of the shard, each with its source, sorted by
/// table layer and value.
pub(crate) fn claims_at(shard: ShardView<'_>, at: usize) -> SourcedRecords<'_> {
    match shard.provenance(at) {
        ShardRecordProvenance::NoSource => SourcedRecords::new(),
        ShardRecordProvenance::SingleSource(source) => implied_claims(shard.entries_at(at), source),
        ShardRecordProvenance::PerRow => {
            let mut rest = shard.chunk(at);
            std::iter::from_fn(|| {
                let (claim, next) = SourcedRecord::split(rest)?;
                rest = next;
                Some(claim)
            })
            .collect()
        }
    }
}

/// Returns the records of the RRsets in `run`, all attributed to `source`, the name's only source.
fn implied_claims(run: ShardEntrySlice<'_>, source: u32) -> SourcedRecords<'_> {
    let mut claims: SourcedRecords<'_> = run
        .of_kind(ShardEntryKind::Own)
        .filter_map(|entry| Some((StoredRecordType::from_rtype(entry.rrset.rtype())?, entry)))
        .flat_map(|(kind, entry)| {
            entry
                .rrset
                .rdata()
                .enumerate()
                .map(move |(index, value)| SourcedRecord {
                    layer: entry.layer,
                    kind,
                    value,
                    source,
                    marks: RowMarks::default(),
                    ttl: entry.rrset.ttl(),
                    is_first_pointer: kind == StoredRecordType::Ptr && index == 0,
                })
        })
        .collect();
    claims.sort_unstable();
    claims
}

/// Encodes which sources provide a name's records, in the most compact form. `claims` must be
/// sorted. Returns the provenance and the encoded claims, which are empty unless the source is
/// stored for each record.
pub(crate) fn encode_provenance(
    claims: &[SourcedRecord<'_>],
    entries: &[u8],
) -> (ShardRecordProvenance, Vec<u8>) {
    let Some(first) = claims.first() else {
        return (ShardRecordProvenance::NoSource, Vec::new());
    };
    if claims.iter().all(|claim| claim.source == first.source)
        && implied_claims(ShardEntrySlice::new(entries), first.source)[..] == *claims
    {
        return (
            ShardRecordProvenance::SingleSource(first.source),
            Vec::new(),
        );
    }
    let mut chunk = Vec::new();
    for claim in claims {
        claim.write_to(&mut chunk);
    }
    (ShardRecordProvenance::PerRow, chunk)
}

/// Converts the rows of one source for one owner name. Each comes with its position in the source.
pub(crate) fn claims_of<'a>(
    rows: impl Iterator<Item = (u32, PackedRow<'a>)> + Clone,
    source: u32,
    layer: TableLayerId,
) -> impl Iterator<Item = SourcedRecord<'a>> {
    let first_pointer = rows
        .clone()
        .filter(|(_, row)| row.kind == StoredRecordType::Ptr)
        .map(|(position, _)| position)
        .min();
    rows.map(move |(position, row)| SourcedRecord {
        layer,
        kind: row.kind,
        value: row.value,
        source,
        marks: row.marks,
        ttl: row.ttl,
        is_first_pointer: first_pointer == Some(position),
    })
}

#[cfg(test)]
mod tests {
    use portolan_proto::Rtype;

    use super::*;

    #[test]
    fn row_types_survive_a_round_trip_through_an_octet() {
        let kinds: Vec<_> = (0..=u8::MAX)
            .filter_map(|octet| Some((octet, StoredRecordType::read(octet)?)))
            .collect();
        for rtype in [Rtype::A, Rtype::AAAA, Rtype::CNAME, Rtype::PTR] {
            let kind = StoredRecordType::from_rtype(rtype).unwrap();
            assert_eq!(kind.rtype(), rtype);
            assert!(kinds.contains(&(kind.octet(), kind)), "{rtype}");
        }
        assert_eq!(kinds.len(), 4);
    }
}
