//! RRsets in prebuilt wire form.

use std::fmt;
use std::sync::Arc;

use crate::{Qname, Rdata, Rtype};

/// All records of one owner and type, encoded once so that answering only copies octets.
///
/// The records are stored consecutively without their owner: type, class, TTL, length and data. The
/// response writer prepends the owner to each. Cloning is cheap.
#[derive(Clone, PartialEq, Eq)]
pub struct Rrset(Arc<[u8]>);

/// A borrowed view of an [`Rrset`].
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct RrsetRef<'a>(&'a [u8]);

impl Rrset {
    /// Maximum size of an RRset in octets, chosen so that it fits into a message with the question,
    /// owners and OPT record.
    pub const MAX_WIRE: usize = 48 * 1024;

    /// Encodes the values of one owner and type. Values of a different type than the first are
    /// omitted, as are those beyond [`Self::MAX_WIRE`]. Returns `None` if there are no values.
    pub fn encode<'a>(values: impl IntoIterator<Item = &'a Rdata>, ttl: u32) -> Option<Self> {
        let mut values = values.into_iter().peekable();
        let rtype = values.peek()?.rtype();
        let mut octets = Vec::new();
        let mut rdata = Vec::new();
        for value in values.filter(|value| value.rtype() == rtype) {
            if octets.len() >= Self::MAX_WIRE {
                break;
            }
            rdata.clear();
            value.write_to(&mut rdata);
            Self::write_record(&mut octets, rtype, ttl, &rdata);
        }
        Some(Self(octets.into()))
    }

    /// Appends one record to the encoded `records` of an RRset.
    pub fn write_record(records: &mut Vec<u8>, rtype: Rtype, ttl: u32, rdata: &[u8]) {
        let length = u16::try_from(rdata.len()).expect("a name or address is short");
        records.extend_from_slice(&rtype.0.to_be_bytes());
        records.extend_from_slice(&[0, 1]);
        // RFC 2181 §8: a TTL has 31 bits.
        records.extend_from_slice(&ttl.min(0x7fff_ffff).to_be_bytes());
        records.extend_from_slice(&length.to_be_bytes());
        records.extend_from_slice(rdata);
    }

    /// Returns a borrowed view of the RRset.
    pub fn borrowed(&self) -> RrsetRef<'_> {
        RrsetRef(&self.0)
    }

    /// Returns the type of the records.
    pub fn rtype(&self) -> Rtype {
        self.borrowed().rtype()
    }

    /// Returns the TTL in seconds, which all records share (RFC 2181 §5.2).
    pub fn ttl(&self) -> u32 {
        self.borrowed().ttl()
    }

    /// Returns the number of records, which is at least one.
    #[expect(clippy::len_without_is_empty, reason = "an RRset is never empty")]
    pub fn len(&self) -> usize {
        self.borrowed().len()
    }

    /// Returns the record at `index` without its owner: type, class, TTL, length and data.
    pub fn record(&self, index: usize) -> &[u8] {
        self.borrowed().record(index)
    }

    /// Iterates over all records, starting at index `rotation` modulo their number and wrapping
    /// around.
    pub fn rotated(&self, rotation: usize) -> impl Iterator<Item = &[u8]> {
        self.borrowed().rotated(rotation)
    }
}

impl fmt::Debug for Rrset {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.borrowed().fmt(f)
    }
}

impl<'a> RrsetRef<'a> {
    /// Wraps consecutive records in the encoding of [`Rrset`].
    #[inline]
    pub fn from_wire(records: &'a [u8]) -> Self {
        Self(records)
    }

    /// Returns the encoded records, without their owners.
    #[inline]
    pub fn as_wire(self) -> &'a [u8] {
        self.0
    }

    /// Copies the records into an owned `Rrset`.
    pub fn to_rrset(self) -> Rrset {
        Rrset(self.0.into())
    }

    /// Returns the type of the records.
    #[inline]
    pub fn rtype(self) -> Rtype {
        match self.0 {
            [t0, t1, ..] => Rtype(u16::from_be_bytes([*t0, *t1])),
            _ => Rtype(0),
        }
    }

    /// Returns the TTL in seconds, which all records share (RFC 2181 §5.2).
    pub fn ttl(self) -> u32 {
        match self.0 {
            [_, _, _, _, t0, t1, t2, t3, ..] => u32::from_be_bytes([*t0, *t1, *t2, *t3]),
            _ => 0,
        }
    }

    /// Returns the number of records, which is at least one.
    #[expect(clippy::len_without_is_empty, reason = "an RRset is never empty")]
    #[inline]
    pub fn len(self) -> usize {
        match self.record_length() {
            Some(length) => self.0.len() / length,
            None => RecordIter(self.0).count(),
        }
    }

    /// Returns the CNAME target, or `None` if this is not a CNAME RRset.
    pub fn target(self) -> Option<Qname> {
        if self.rtype() != Rtype::CNAME {
            return None;
        }
        Qname::read(self.record(0).get(FIXED_FIELDS_LEN..)?)
    }

    /// Returns the record at `index` without its owner: type, class, TTL, length and data.
    #[inline]
    pub fn record(self, index: usize) -> &'a [u8] {
        let record = match self.record_length() {
            Some(length) => self.0.get(index * length..(index + 1) * length),
            None => RecordIter(self.0).nth(index),
        };
        record.unwrap_or_default()
    }

    /// Iterates over the RDATA of the records, in wire form.
    pub fn rdata(self) -> impl Iterator<Item = &'a [u8]> {
        RecordIter(self.0).map(|record| record.get(FIXED_FIELDS_LEN..).unwrap_or_default())
    }

    /// Iterates over all records, starting at index `rotation` modulo their number and wrapping
    /// around.
    #[inline]
    pub fn rotated(self, rotation: usize) -> impl Iterator<Item = &'a [u8]> {
        let first = rotation.checked_rem(self.len()).unwrap_or(0);
        let head = RecordIter(self.0).take(first);
        let tail = RecordIter(self.0).skip(first);
        tail.chain(head)
    }

    /// Returns the length of each record in octets, or `None` for types with variable-length RDATA.
    fn record_length(self) -> Option<usize> {
        match self.rtype() {
            Rtype::A => Some(FIXED_FIELDS_LEN + 4),
            Rtype::AAAA => Some(FIXED_FIELDS_LEN + 16),
            _ => None,
        }
    }
}

impl fmt::Debug for RrsetRef<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RrsetRef")
            .field("rtype", &self.rtype())
            .field("ttl", &self.ttl())
            .field("len", &self.len())
            .finish_non_exhaustive()
    }
}

/// An iterator over consecutive encoded records without owners.
struct RecordIter<'a>(&'a [u8]);

impl<'a> Iterator for RecordIter<'a> {
    type Item = &'a [u8];

    fn next(&mut self) -> Option<&'a [u8]> {
        let (fixed, _) = self.0.split_first_chunk::<FIXED_FIELDS_LEN>()?;
        let [.., l0, l1] = *fixed;
        let length = FIXED_FIELDS_LEN + usize::from(u16::from_be_bytes([l0, l1]));
        let (record, rest) = self.0.split_at_checked(length)?;
        self.0 = rest;
        Some(record)
    }
}

/// Length of the fields between a record's owner and its RDATA: type, class, TTL and RDLENGTH.
const FIXED_FIELDS_LEN: usize = 10;

/// Iterates over the indices `0..count`, starting at `rotation` modulo `count` and wrapping around.
pub fn rotated(count: usize, rotation: usize) -> impl Iterator<Item = usize> {
    let first = if count == 0 { 0 } else { rotation % count };
    (first..count).chain(0..first)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Name;

    #[test]
    fn records_are_encoded_once_and_rotate() {
        let values = [
            Rdata::A([192, 0, 2, 1].into()),
            Rdata::A([192, 0, 2, 2].into()),
            Rdata::A([192, 0, 2, 3].into()),
        ];
        let set = Rrset::encode(&values, 60).unwrap();
        assert_eq!(set.record(0), [0, 1, 0, 1, 0, 0, 0, 60, 0, 4, 192, 0, 2, 1]);
        let last = |rotation| -> Vec<u8> {
            set.rotated(rotation)
                .map(|record| *record.last().unwrap())
                .collect()
        };
        assert_eq!(last(0), [1, 2, 3]);
        assert_eq!(last(1), [2, 3, 1]);
        assert_eq!(last(usize::MAX), last(usize::MAX % 3));
    }

    #[test]
    fn encoding_no_values_returns_none() {
        assert_eq!(Rrset::encode([], 60), None);
    }

    #[test]
    fn a_set_too_large_for_a_message_is_cut() {
        let name: Name = format!("{}.example", "a".repeat(60)).parse().unwrap();
        let values = vec![Rdata::Ptr(name); 2000];
        let set = Rrset::encode(&values, 60).unwrap();
        assert!(set.len() < 2000);
        assert!(set.borrowed().as_wire().len() < Rrset::MAX_WIRE + 100);
    }

    #[test]
    fn a_borrowed_rrset_matches_the_owned_one() {
        let target: Name = "b.example".parse().unwrap();
        let alias = Rrset::encode([&Rdata::Cname(target.clone())], 60).unwrap();
        let view = RrsetRef::from_wire(alias.borrowed().as_wire());
        assert_eq!(view.target().map(Qname::to_name), Some(target.clone()));
        assert_eq!(
            (view.rtype(), view.ttl(), view.len()),
            (Rtype::CNAME, 60, 1)
        );
        assert_eq!(view.rdata().collect::<Vec<_>>(), [target.as_wire()]);
        assert_eq!(view.to_rrset(), alias);
        let nothing = RrsetRef::from_wire(&[]);
        assert_eq!((nothing.len(), nothing.rotated(3).count()), (0, 0));
    }

    #[test]
    fn a_ttl_has_31_bits() {
        let set = Rrset::encode([&Rdata::A([192, 0, 2, 1].into())], u32::MAX).unwrap();
        assert_eq!(set.ttl(), 0x7fff_ffff);
    }

    #[test]
    fn variable_length_records_are_split_correctly() {
        let names = ["a", "long.example", "b.c"].map(|text| text.parse::<Name>().unwrap());
        let values = names.clone().map(Rdata::Ptr);
        let set = Rrset::encode(&values, 60).unwrap();
        assert_eq!(set.len(), 3);
        let data = |rotation| -> Vec<&[u8]> {
            let records = set.rotated(rotation);
            records.map(|record| &record[FIXED_FIELDS_LEN..]).collect()
        };
        let [a, b, c] = names.each_ref().map(Name::as_wire);
        assert_eq!(data(0), [a, b, c]);
        assert_eq!(data(4), [b, c, a]);
        assert_eq!(&set.record(1)[FIXED_FIELDS_LEN..], b);
        assert!(set.record(3).is_empty());
    }
}
