//! A compact byte encoding of rows.
//!
//! A source's rows are held in this form until they are written. Each needs half the memory of a
//! [`RecordRow`], and no allocation of its own.

use portolan_proto::{Name, Rdata};

use crate::RecordRow;
use crate::row_marks::RowMarks;
use crate::row_type::StoredRecordType;

/// Rows of one source, encoded consecutively in one buffer: owner length u8, value length u8, type u8,
/// marks u8, TTL u32, owner, value.
#[derive(Debug, Default)]
pub(crate) struct PackedRows {
    count: usize,
    octets: Vec<u8>,
}

/// A borrowed view of one record in a `PackedRows` buffer. Records sort by owner name, then in the
/// same order as `SourcedRecord`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct PackedRow<'a> {
    /// The owner name in wire form.
    pub(crate) owner: &'a [u8],
    pub(crate) kind: StoredRecordType,
    /// The value in wire form.
    pub(crate) value: &'a [u8],
    pub(crate) marks: RowMarks,
    pub(crate) ttl: u32,
}

impl PackedRows {
    /// Appends a row. If its source is a site, `is_https` says whether it has TLS.
    pub(crate) fn push(&mut self, row: &RecordRow, is_https: Option<bool>) {
        let owner = row.owner.as_wire();
        let value_length = value_length(&row.rdata);
        let state = row.state;
        let octets = &mut self.octets;
        octets.reserve(ROW_HEADER_LEN + owner.len() + value_length);
        octets.extend_from_slice(&[short(owner.len()), short(value_length)]);
        octets.push(StoredRecordType::from_rdata(&row.rdata).octet());
        octets.push(RowMarks { state, is_https }.octet());
        octets.extend_from_slice(&row.ttl.to_le_bytes());
        octets.extend_from_slice(owner);
        row.rdata.write_to(octets);
        self.count += 1;
    }

    pub(crate) fn shrink_to_fit(&mut self) {
        self.octets.shrink_to_fit();
    }

    pub(crate) fn len(&self) -> usize {
        self.count
    }

    /// Iterates over the rows with their offsets.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (u32, PackedRow<'_>)> {
        let mut at = 0;
        std::iter::from_fn(move || {
            let row = self.row(at)?;
            let begin = at;
            at += u32::try_from(ROW_HEADER_LEN + row.owner.len() + row.value.len()).ok()?;
            Some((begin, row))
        })
    }

    /// Decodes the row at offset `at`.
    pub(crate) fn row(&self, at: u32) -> Option<PackedRow<'_>> {
        let octets = self.octets.get(usize::try_from(at).ok()?..)?;
        let ([owner, value, kind, marks, t0, t1, t2, t3], rest) =
            octets.split_first_chunk::<ROW_HEADER_LEN>()?;
        let (owner, rest) = rest.split_at_checked(usize::from(*owner))?;
        Some(PackedRow {
            owner,
            kind: StoredRecordType::read(*kind)?,
            value: rest.get(..usize::from(*value))?,
            marks: RowMarks::read(*marks),
            ttl: u32::from_le_bytes([*t0, *t1, *t2, *t3]),
        })
    }
}

impl PackedRow<'_> {
    /// Returns whether two rows are equal except for their marks and their TTL.
    pub(crate) fn eq_ignoring_ttl(&self, other: &Self) -> bool {
        (self.owner, self.kind, self.value) == (other.owner, other.kind, other.value)
    }
}

/// Returns the length of a value in wire form.
fn value_length(value: &Rdata) -> usize {
    match value {
        Rdata::A(_) => 4,
        Rdata::Aaaa(_) => 16,
        Rdata::Cname(name) | Rdata::Ptr(name) => Name::as_wire(name).len(),
    }
}

/// Converts the length of a name or address to `u8`.
fn short(length: usize) -> u8 {
    u8::try_from(length).expect("an address or a name is short")
}

/// Length of a row's fixed fields, which precede its owner.
const ROW_HEADER_LEN: usize = 8;

#[cfg(test)]
mod tests {
    use super::*;

    fn pack(rows: &[RecordRow]) -> PackedRows {
        let mut packed = PackedRows::default();
        for row in rows {
            packed.push(row, None);
        }
        packed
    }

    #[test]
    fn rows_survive_a_round_trip() {
        let long = format!("{}.example", ["a".repeat(60), "b".repeat(60)].join("."));
        let rows = [
            (".", Rdata::A([192, 0, 2, 1].into()), 0),
            (&long, Rdata::Ptr(long.parse().unwrap()), u32::MAX),
            ("b.example", Rdata::Aaaa("2001:db8::1".parse().unwrap()), 60),
            ("c.example", Rdata::Cname(".".parse().unwrap()), 5),
        ]
        .map(|(owner, rdata, ttl)| RecordRow::new(owner.parse().unwrap(), rdata, ttl));
        let packed = pack(&rows);
        assert_eq!(packed.len(), rows.len());
        assert_eq!(packed.iter().count(), rows.len());
        for ((at, found), row) in packed.iter().zip(&rows) {
            let mut value = Vec::new();
            row.rdata.write_to(&mut value);
            let expected = PackedRow {
                owner: row.owner.as_wire(),
                kind: StoredRecordType::from_rdata(&row.rdata),
                value: &value,
                marks: RowMarks::default(),
                ttl: row.ttl,
            };
            assert_eq!(found, expected);
            assert_eq!(packed.row(at), Some(expected));
        }
    }

    #[test]
    fn rows_are_compared_ignoring_the_ttl() {
        let row = |last: u8, ttl| {
            RecordRow::new(
                "a.example".parse().unwrap(),
                Rdata::A([192, 0, 2, last].into()),
                ttl,
            )
        };
        let packed = pack(&[row(1, 60), row(1, 5), row(2, 60)]);
        let [first, second, third]: [PackedRow<'_>; 3] = packed
            .iter()
            .map(|(_, row)| row)
            .collect::<Vec<_>>()
            .try_into()
            .unwrap();
        assert!(first.eq_ignoring_ttl(&second));
        assert!(!first.eq_ignoring_ttl(&third));
        assert!(second < first, "the smaller TTL comes first");
        assert!(first < third);
    }
}
