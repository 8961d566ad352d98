//! Validation of the names in a record.
//!
//! Upstream responses are passed on in wire form, so a pointer loop or a name that overruns its
//! RDATA would reach the next parser. Messages with such names are rejected (RFC 9267 §2, §5). So
//! are messages in which a name points into octets that we rewrite (TTLs and addresses) or may drop
//! (those after its record), because that would corrupt the name.

use std::ops::Range;

use super::layout::RdataLayout;
use super::{MAX_POINTERS, RecordSpan};
use crate::query::RawRecord;
use crate::{HEADER_LEN, MAX_NAME, Rtype};

/// Returns whether the owner of the record at `at` and the names in its RDATA are well-formed. Only
/// types that may hold compressed names are inspected (RFC 3597 §4); the RDATA of other types has
/// no pointers.
pub(super) fn has_valid_names(
    message: &[u8],
    before: &[RecordSpan],
    at: usize,
    record: &RawRecord<'_>,
) -> bool {
    let is_stable = |octets: &Range<usize>| is_stable(message, before, record, octets);
    let layout = RdataLayout::new(record.rtype, record.rdata.len());
    if !record.root_owner && !is_qname(message, at) && name_end(message, at, is_stable).is_none() {
        return false;
    }
    let mut next = record.end - record.rdata.len() + layout.before;
    for _ in 0..layout.names {
        match name_end(message, next, is_stable) {
            Some(end) => next = end,
            None => return false,
        }
    }
    next + layout.after == record.end
}

/// Returns whether the name at `at` is a pointer to the question name, which is already validated.
fn is_qname(message: &[u8], at: usize) -> bool {
    let has_question = matches!(message, [_, _, _, _, 0, 1, ..]);
    has_question && matches!(message.get(at..), Some([0xc0, 12, ..]))
}

/// Returns whether a range of message octets is safe for a compression pointer to refer to:
/// rewriting TTLs, reordering addresses and dropping what follows this record leave it unchanged.
fn is_stable(
    message: &[u8],
    before: &[RecordSpan],
    record: &RawRecord<'_>,
    octets: &Range<usize>,
) -> bool {
    if octets.end > record.end {
        return false;
    }
    let meets = |start: usize, end: usize| octets.start < end && start < octets.end;
    let is_past = |span: &RecordSpan| usize::from(span.end) <= octets.start;
    let begins_before = |span: &&RecordSpan| usize::from(span.start) < octets.end;
    let mut met = match before.first() {
        Some(span) if begins_before(&span) => &before[before.partition_point(is_past)..],
        // Usually the range is in the question.
        _ => &[],
    }
    .iter()
    .take_while(begins_before);
    let changes = met.any(|span| {
        let ttl_at = usize::from(span.ttl_at);
        let is_address = || {
            let rtype = message.get(ttl_at - 4..ttl_at - 2);
            rtype.is_some_and(|rtype| ADDRESS_TYPES.iter().any(|a| rtype == a.0.to_be_bytes()))
        };
        meets(ttl_at, ttl_at + 4) || meets(ttl_at + 6, usize::from(span.end)) && is_address()
    });
    !changes && !meets(record.ttl_at, record.ttl_at + 4)
}

/// Returns the offset just past the name at `at`, or `None` if the name is malformed or points into
/// octets that may be rewritten, as `is_stable` decides. Each pointer must point before the labels
/// that it terminates, which rules out loops.
fn name_end(message: &[u8], at: usize, is_stable: impl Fn(&Range<usize>) -> bool) -> Option<usize> {
    let mut next = at;
    let mut limit = at;
    let mut length = 0;
    let mut end = None;
    for pointers in 0..=MAX_POINTERS {
        // Only a pointer can lead into a TTL or an address.
        let is_stable = |octets: &Range<usize>| pointers == 0 || is_stable(octets);
        loop {
            let octet = *message.get(next)?;
            match octet {
                0 => {
                    return is_stable(&(next..next + 1)).then(|| end.unwrap_or(next + 1));
                }
                1..=63 => {
                    let label = next..next + 1 + usize::from(octet);
                    length += label.len();
                    if length >= MAX_NAME || !is_stable(&label) {
                        return None;
                    }
                    next = label.end;
                }
                0xc0.. => {
                    let low = *message.get(next + 1)?;
                    if !is_stable(&(next..next + 2)) {
                        return None;
                    }
                    let target = usize::from(u16::from_be_bytes([octet & 0x3f, low]));
                    if !(HEADER_LEN..limit).contains(&target) {
                        return None;
                    }
                    end = end.or(Some(next + 2));
                    next = target;
                    limit = target;
                    break;
                }
                64..=0xbf => return None,
            }
        }
    }
    None
}

/// The types whose RDATA may be reordered.
const ADDRESS_TYPES: [Rtype; 2] = [Rtype::A, Rtype::AAAA];

#[cfg(test)]
mod tests {
    use crate::{HEADER_LEN, Message, Rtype};

    /// The offset of the record in [`message`].
    const OWNER: u8 = 12 + 3 + 4;

    /// Builds a response for `a.` with one record.
    fn message(owner: &[u8], rtype: Rtype, rdata: &[u8]) -> Vec<u8> {
        let mut wire = b"\0\x01\x80\0\0\x01\0\x01\0\0\0\0\x01a\0\0\x01\0\x01".to_vec();
        wire.extend_from_slice(owner);
        wire.extend_from_slice(&rtype.0.to_be_bytes());
        wire.extend_from_slice(b"\0\x01\0\0\0\x3c");
        wire.extend_from_slice(&u16::try_from(rdata.len()).unwrap().to_be_bytes());
        wire.extend_from_slice(rdata);
        wire
    }

    #[test]
    fn well_formed_names_are_accepted() {
        for (owner, rtype, rdata) in [
            (&b"\xc0\x0c"[..], Rtype::CNAME, &b"\xc0\x0c"[..]),
            (b"\x01b\xc0\x0c", Rtype::NS, b"\x01c\xc0\x13"),
            (b"\0", Rtype::MX, b"\0\x01\x01m\xc0\x0c"),
            (b"\x01a\0", Rtype::SRV, b"\0\0\0\0\0\0\0"),
            (
                b"\xc0\x0c",
                Rtype::SOA,
                &[&b"\xc0\x0c\xc0\x0c"[..], &[0; 20]].concat(),
            ),
            // RDATA without names is not inspected.
            (b"\xc0\x0c", Rtype(65280), b"\xc0\xff"),
            (b"\xc0\x0c", Rtype::A, b"\xc0\xff\0\0"),
        ] {
            let wire = message(owner, rtype, rdata);
            let parsed = Message::parse(wire).unwrap();
            assert_eq!(
                parsed.records().count(),
                1,
                "{owner:02x?} {rtype} {rdata:02x?}"
            );
        }
    }

    #[test]
    fn malformed_names_are_rejected() {
        let rdata = OWNER + 2 + 10;
        let label = [&[63][..], &[b'x'; 63]].concat();
        let long = [&label.repeat(4)[..], b"\0"].concat();
        for (rtype, data, why) in [
            (Rtype::CNAME, vec![0xc0, rdata], "points to itself"),
            (
                Rtype::CNAME,
                vec![1, b'b', 0xc0, rdata],
                "points to its own label",
            ),
            (Rtype::CNAME, vec![0xc0, rdata + 2, 0], "points ahead"),
            (Rtype::CNAME, vec![0xc0, 4], "points into the header"),
            (Rtype::CNAME, vec![], "has no name"),
            (Rtype::CNAME, vec![1, b'b'], "ends in a name"),
            (Rtype::CNAME, vec![0, 0], "goes on behind its name"),
            (Rtype::CNAME, vec![0x40, 0], "has a label of no type"),
            (Rtype::PTR, long, "has a name of 257 octets"),
            (Rtype::MX, vec![0], "is too short for a preference"),
            (Rtype::SRV, vec![0; 6], "has no target"),
            (
                Rtype::SOA,
                [&[0xc0, 0x0c][..], &[0; 20]].concat(),
                "has one name",
            ),
        ] {
            let wire = message(b"\xc0\x0c", rtype, &data);
            assert!(Message::parse(wire).is_err(), "{rtype} {why}");
        }
        assert_eq!(usize::from(OWNER), HEADER_LEN + 7);
    }

    #[test]
    fn a_loop_through_data_of_another_record_is_found() {
        // The data of the first record, of no known type, points to itself;
        // the owner of the second points there.
        let rdata = OWNER + 2 + 10;
        let mut wire = message(b"\xc0\x0c", Rtype(65280), &[0xc0, rdata]);
        wire[7] = 2;
        wire.extend_from_slice(&[0xc0, rdata, 0, 1, 0, 1, 0, 0, 0, 60, 0, 4, 192, 0, 2, 1]);
        assert!(Message::parse(wire).is_err());
    }

    #[test]
    fn a_name_that_runs_past_its_record_is_rejected() {
        // The target points to the low octet of RDLENGTH, which reads as a label of two octets. The
        // root label after it is a trailing octet, which would be dropped.
        let rdlength = OWNER + 2 + 9;
        let mut wire = message(b"\xc0\x0c", Rtype::CNAME, &[0xc0, rdlength]);
        wire.push(0);
        assert!(Message::parse(wire).is_err());
    }

    #[test]
    fn names_pointing_into_rewritten_octets_are_rejected() {
        // The first record's owner, TTL and RDATA each hold a name. The second record's owner
        // points to one of them.
        let address = usize::from(OWNER) + 3 + 10;
        for (at, rtype, is_valid) in [
            (usize::from(OWNER), Rtype::A, true),
            (address - 6, Rtype::A, false),
            (address - 5, Rtype::A, false),
            (address - 3, Rtype::A, false),
            (address, Rtype::A, false),
            (address + 2, Rtype::AAAA, false),
            (address, Rtype(65280), true),
        ] {
            let mut wire = message(b"\x01b\0", rtype, b"\x01x\x01y\0");
            wire[7] = 2;
            wire[address - 6..address - 2].copy_from_slice(b"\x01x\x01\0");
            wire.extend_from_slice(&[0xc0, u8::try_from(at).unwrap()]);
            wire.extend_from_slice(b"\0\x01\0\x01\0\0\0\x3c\0\x04\xc0\0\x02\x01");
            assert_eq!(Message::parse(wire).is_ok(), is_valid, "{rtype} at {at}");
        }
    }
}
