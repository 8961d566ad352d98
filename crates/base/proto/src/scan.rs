//! Reads the records of a message in place, without copying or validating it.

use std::iter::repeat_n;

use crate::query::{RawRecord, skip_name};
use crate::{HEADER_LEN, Rtype, Section};

/// The type, TTL and data of one record that [`scan_records`] found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ScannedRecord<'a> {
    /// The section that contains the record.
    pub section: Section,
    /// The record type.
    pub rtype: Rtype,
    /// TTL in seconds; 0 where the top bit is set (RFC 2181 §8).
    pub ttl: u32,
    /// The record data. Names in it may be compressed.
    pub rdata: &'a [u8],
}

impl ScannedRecord<'_> {
    /// Returns the MINIMUM field of a SOA record, or `None` for other types.
    pub fn soa_minimum(&self) -> Option<u32> {
        soa_minimum(self.rtype, self.rdata)
    }
}

/// Returns the seconds that a TTL field stands for, which are 0 if its top bit is set (RFC 2181 §8).
pub(crate) fn effective_ttl(field: u32) -> u32 {
    if field > 0x7fff_ffff { 0 } else { field }
}

/// Returns the last field of `rdata` if it is that of a SOA record.
pub(crate) fn soa_minimum(rtype: Rtype, rdata: &[u8]) -> Option<u32> {
    if rtype != Rtype::SOA {
        return None;
    }
    rdata.last_chunk().copied().map(u32::from_be_bytes)
}

/// Iterates over the records of a message with one question, including its OPT record.
///
/// This is a cheap way to inspect a response that this server wrote. The iterator ends at the first
/// malformed record, so use [`Message`](crate::Message) for responses from other servers.
pub fn scan_records(message: &[u8]) -> impl Iterator<Item = ScannedRecord<'_>> {
    // The type and the class follow the name of the question.
    let mut next = skip_name(message, HEADER_LEN).map(|end| end + 4);
    record_sections(message).map_while(move |section| {
        let record = RawRecord::read(message, next?)?;
        next = Some(record.end);
        Some(ScannedRecord {
            section,
            rtype: record.rtype,
            ttl: effective_ttl(record.ttl),
            rdata: record.rdata,
        })
    })
}

/// Returns the section of each record that the header of a message announces.
pub(crate) fn record_sections(message: &[u8]) -> impl Iterator<Item = Section> + use<> {
    let header = message
        .first_chunk::<HEADER_LEN>()
        .copied()
        .unwrap_or_default();
    let [.., a0, a1, n0, n1, d0, d1] = header;
    let section = |section, count| repeat_n(section, u16::from_be_bytes(count).into());
    section(Section::Answer, [a0, a1])
        .chain(section(Section::Authority, [n0, n1]))
        .chain(section(Section::Additional, [d0, d1]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ttl_with_its_top_bit_set_counts_as_zero() {
        for (field, expected) in [(0x7fff_ffff_u32, 0x7fff_ffff), (0x8000_0001, 0)] {
            let message = [
                &b"\0\x07\x81\x80\0\x01\0\x01\0\0\0\0\x01a\0\0\x01\0\x01\xc0\x0c\0\x01\0\x01"[..],
                &field.to_be_bytes(),
                b"\0\x04\xc0\0\x02\x01",
            ]
            .concat();
            assert_eq!(scan_records(&message).next().unwrap().ttl, expected);
        }
    }

    #[test]
    fn records_are_found_up_to_the_first_incomplete_one() {
        let message = [
            &b"\0\x07\x81\x80\0\x01\0\x01\0\0\0\x01\x01a\0\0\x01\0\x01"[..],
            b"\xc0\x0c\0\x01\0\x01\0\0\0\x3c\0\x04\xc0\0\x02\x01",
            b"\0\0\x29\x04\xd0\0\0\0\0\0\0",
        ]
        .concat();
        let found = scan_records(&message).map(|it| (it.section, it.rtype, it.rdata));
        let expected = [
            (Section::Answer, Rtype::A, &[192, 0, 2, 1][..]),
            (Section::Additional, Rtype::OPT, &[]),
        ];
        assert_eq!(found.collect::<Vec<_>>(), expected);
        for length in 0..message.len() {
            let count = scan_records(&message[..length]).count();
            assert_eq!(count, usize::from(length >= 35), "{length}");
        }
    }
}
