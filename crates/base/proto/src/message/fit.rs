//! Truncation of a message to a size limit.
//!
//! Clients limited to 512 octets may not support TCP and may ignore TC, so the part that fits must
//! be useful. Names are therefore compressed wherever allowed, a partial answer is preferred to
//! none, and an address is moved ahead of its CNAME chain if both do not fit.
//!
//! Signed RRsets are never split: a partial one is useless, and clients that request signatures
//! support EDNS.

use super::compress::NameCompressor;
use super::{Message, Record, Section, expand_name};
use crate::{HEADER_LEN, Rtype};

/// A summary of the records that fit into a size-limited response, and whether it is truncated.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct WrittenRecordsSummary {
    /// The number of records written to each section.
    pub(crate) counts: [u16; 3],
    /// Whether an answer, an authority record or the required glue of a referral was omitted.
    pub(crate) truncated: bool,
    /// Whether there is an address among the answers.
    has_address: bool,
}

impl Message {
    /// Appends this message's records to `out`, which already holds the header and question,
    /// stopping at the first record that would exceed `limit`. `ttl` maps each stored TTL to the
    /// one sent.
    ///
    /// An RRset is written whole, with its signatures, or not at all; only unsigned answers may be
    /// partial. The result is marked as truncated unless the omitted records are additional data
    /// (RFC 2181 §9) other than the glue of a referral (RFC 9471 §3.1).
    pub(crate) fn write_fitting(
        &self,
        out: &mut Vec<u8>,
        limit: usize,
        ttl: &dyn Fn(u32) -> u32,
    ) -> WrittenRecordsSummary {
        let begin = out.len();
        let is_signed = self.records().any(|record| record.rtype == Rtype::RRSIG);
        let fitted = write_records(self.records(), out, limit, ttl, is_signed);
        if is_signed || fitted.has_address {
            return fitted;
        }
        let Some(address) = self.records().position(|record| is_address(&record)) else {
            return fitted;
        };

        out.truncate(begin);
        let first = self.records().skip(address).take(1);
        let others = self
            .records()
            .enumerate()
            .filter(|(index, _)| *index != address)
            .map(|(_, record)| record);
        write_records(first.chain(others), out, limit, ttl, false)
    }
}

/// Appends records in the given order until `limit` is reached. See [`Message::write_fitting`] for
/// the rules.
fn write_records<'m>(
    records: impl Iterator<Item = Record<'m>>,
    out: &mut Vec<u8>,
    limit: usize,
    ttl: &dyn Fn(u32) -> u32,
    is_signed: bool,
) -> WrittenRecordsSummary {
    let mut names = NameCompressor::default();
    if let Some(qname) = expand_name(out, HEADER_LEN) {
        names.register_name(HEADER_LEN, &qname);
    }
    let mut fitted = WrittenRecordsSummary::default();
    // The state to roll back to if the current RRset does not fit.
    let mut before = (out.len(), fitted);
    let mut last: Option<Record<'_>> = None;
    let mut delegation: Option<Record<'_>> = None;
    for record in records {
        if !last.is_some_and(|last| is_same_rrset(&last, &record)) {
            before = (out.len(), fitted);
        }
        let start = out.len();
        let is_written = record.write(out, &mut names, ttl(record.ttl)).is_some();
        if !is_written || out.len() > limit {
            if is_signed || record.section != Section::Answer {
                out.truncate(before.0);
                fitted = before.1;
            } else {
                out.truncate(start);
            }
            let is_referral = fitted.counts[Section::Answer as usize] == 0;
            fitted.truncated = match record.section {
                Section::Additional => {
                    is_referral && delegation.is_some_and(|servers| is_glue(&record, &servers))
                }
                _ => true,
            };
            return fitted;
        }
        fitted.counts[record.section as usize] += 1;
        fitted.has_address |= is_address(&record);
        last = Some(record);
        if record.section == Section::Authority && record.rtype == Rtype::NS {
            delegation = Some(record);
        }
    }
    fitted
}

/// Returns whether `record` is an address at or below the zone cut of the NS record `servers`.
fn is_glue(record: &Record<'_>, servers: &Record<'_>) -> bool {
    let names = record.owner().zip(servers.owner());
    matches!(record.rtype, Rtype::A | Rtype::AAAA)
        && names.is_some_and(|(owner, cut)| owner.is_within(&cut))
}

/// Returns whether a record is an A or AAAA record in the answer section.
fn is_address(record: &Record<'_>) -> bool {
    record.section == Section::Answer && matches!(record.rtype, Rtype::A | Rtype::AAAA)
}

/// Returns whether two records belong to the same RRset. Signatures belong to the RRset that they
/// cover, except in the additional section, where an address is useful without them.
fn is_same_rrset(one: &Record<'_>, other: &Record<'_>) -> bool {
    let set = |record: &Record<'_>| (record.section, record.class, rrset_type(record));
    set(one) == set(other) && one.owner() == other.owner()
}

/// Returns the record's type, or the covered type for an RRSIG outside the additional section.
fn rrset_type(record: &Record<'_>) -> Rtype {
    // RFC 4034 §3.1.1: a signature begins with the type that it covers.
    match record.rdata().first_chunk::<2>() {
        Some(covered) if record.rtype == Rtype::RRSIG && record.section != Section::Additional => {
            Rtype(u16::from_be_bytes(*covered))
        }
        _ => record.rtype,
    }
}

impl Record<'_> {
    /// Appends the record to another message. Returns `None` if one of its names is malformed.
    fn write(&self, out: &mut Vec<u8>, names: &mut NameCompressor, ttl: u32) -> Option<()> {
        names.write(out, &expand_name(self.message, self.start)?);
        for number in [self.rtype.0, self.class.0] {
            out.extend_from_slice(&number.to_be_bytes());
        }
        out.extend_from_slice(&ttl.to_be_bytes());
        let length_at = out.len();
        out.extend_from_slice(&[0, 0]);
        // RFC 3597 §4: only names in the types of RFC 1035 may be compressed.
        let is_compressed = !matches!(self.rtype, Rtype::SRV | Rtype::DNAME);
        self.expand(out, |out, name| {
            if is_compressed {
                names.write(out, name);
            } else {
                out.extend_from_slice(name);
            }
        })?;
        let length = u16::try_from(out.len() - length_at - 2).ok()?;
        out.get_mut(length_at..length_at + 2)?
            .copy_from_slice(&length.to_be_bytes());
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A record: owner, type, data, section.
    type RecordSpec<'a> = (&'a [u8], Rtype, &'a [u8], Section);

    #[test]
    fn records_that_fit_are_written_in_order() {
        // 16 octets each.
        let [one, two, three] = [1, 2, 3].map(|last| [192, 0, 2, last]);
        let records: &[RecordSpec<'_>] = &[
            (b"\x01a\0", Rtype::A, &one, Section::Answer),
            (b"\x01A\0", Rtype::A, &two, Section::Answer),
            (b"\xc0\x0c", Rtype::A, &three, Section::Authority),
        ];
        for (room, counts, truncated) in [
            (15, [0, 0, 0], true),
            (16, [1, 0, 0], true),
            (47, [2, 0, 0], true),
            (48, [2, 1, 0], false),
        ] {
            let (fitted, response) = fit(records, room);
            assert_eq!(
                (fitted.counts, fitted.truncated),
                (counts, truncated),
                "{room}"
            );
            let kept: Vec<_> = response.records().map(|r| r.rdata().to_vec()).collect();
            let meant: Vec<_> = records.iter().map(|record| record.2.to_vec()).collect();
            assert!(meant.starts_with(&kept));
            assert!(response.records().all(|record| record.ttl == 53));
        }
    }

    #[test]
    fn missing_glue_sets_tc() {
        let answer = (
            b"\xc0\x0c".as_slice(),
            Rtype::MX,
            b"\0\x01\0".as_slice(),
            Section::Answer,
        );
        for (owner, with_answer, truncated) in [
            (b"\x02ns\x03sub\0".as_slice(), false, true),
            (b"\x02ns\x03sub\0", true, false),
            (b"\x02ns\0", false, false),
        ] {
            let servers = (b"\x03sub\0".as_slice(), Rtype::NS, b"\0".as_slice());
            let mut records = vec![(servers.0, servers.1, servers.2, Section::Authority)];
            if with_answer {
                records.insert(0, answer);
            }
            records.push((owner, Rtype::A, &[1; 4], Section::Additional));
            let (whole, _) = fit(&records, 500);
            assert_eq!((whole.counts[2], whole.truncated), (1, false));
            let (fitted, _) = fit(&records, if with_answer { 35 } else { 20 });
            assert_eq!(
                (fitted.counts[2], fitted.truncated),
                (0, truncated),
                "{owner:?}"
            );
        }
    }

    #[test]
    fn a_signed_rrset_is_written_whole_or_omitted() {
        let a = [0, 1, 7, 7, 7, 7];
        let txt = [0, 16, 7, 7, 7, 7];
        let records: &[RecordSpec<'_>] = &[
            // 16 octets per record, 18 per signature.
            (b"\xc0\x0c", Rtype::A, &[1; 4], Section::Answer),
            (b"\x01A\0", Rtype::A, &[2; 4], Section::Answer),
            (b"\xc0\x0c", Rtype::RRSIG, &a, Section::Answer),
            (b"\xc0\x0c", Rtype::TXT, &[3; 4], Section::Answer),
            (b"\xc0\x0c", Rtype::RRSIG, &txt, Section::Answer),
        ];
        for (room, count) in [(49, 0), (50, 3), (66, 3), (83, 3), (84, 5)] {
            let (fitted, _) = fit(records, room);
            assert_eq!(fitted.counts, [count, 0, 0], "{room}");
            assert_eq!(fitted.truncated, count < 5, "{room}");
        }
    }

    #[test]
    fn omitted_additional_rrsets_do_not_set_tc() {
        let records: &[RecordSpec<'_>] = &[
            (b"\xc0\x0c", Rtype::TXT, &[1; 4], Section::Answer),
            (b"\xc0\x0c", Rtype::A, &[2; 4], Section::Additional),
            (b"\xc0\x0c", Rtype::AAAA, &[3; 4], Section::Additional),
            (b"\xc0\x0c", Rtype::AAAA, &[4; 4], Section::Additional),
        ];
        for (room, answers, additionals) in
            [(15, 0, 0), (16, 1, 0), (32, 1, 1), (63, 1, 1), (64, 1, 3)]
        {
            let (fitted, _) = fit(records, room);
            assert_eq!(fitted.counts, [answers, 0, additionals], "{room}");
            assert_eq!(fitted.truncated, answers == 0, "{room}");
        }
    }

    #[test]
    fn an_address_goes_before_the_aliases_that_lead_to_it() {
        let long = [&[40][..], &[b'x'; 40], b"\0"].concat();
        let records: &[RecordSpec<'_>] = &[
            (b"\xc0\x0c", Rtype::CNAME, b"\x01b\0", Section::Answer),
            (b"\x01b\0", Rtype::CNAME, &long, Section::Answer),
            (&long, Rtype::A, &[192, 0, 2, 1], Section::Answer),
        ];
        let types = |room| -> Vec<Rtype> {
            let (fitted, response) = fit(records, room);
            assert_eq!(fitted.truncated, response.records().count() < 3);
            response.records().map(|record| record.rtype).collect()
        };
        assert_eq!(types(85), [Rtype::CNAME, Rtype::CNAME, Rtype::A]);
        assert_eq!(types(84), [Rtype::A, Rtype::CNAME]);
        assert_eq!(types(70), [Rtype::A]);
    }

    #[test]
    fn names_are_compressed_where_that_is_allowed() {
        let soa = [&b"\x01m\x01a\0\x01r\x01a\0"[..], &[7; 20]].concat();
        let service = b"\0\0\0\0\0\x35\x01s\x01a\0";
        for (rtype, spelled, written) in [
            (Rtype::CNAME, &b"\x01b\x01a\0"[..], &b"\x01b\xc0\x0c"[..]),
            (Rtype::MX, b"\0\x0a\x01a\0", b"\0\x0a\xc0\x0c"),
            (Rtype::SRV, service, service),
            (Rtype::DNAME, b"\x01a\0", b"\x01a\0"),
            (Rtype(65280), b"\x01a\0", b"\x01a\0"),
            (
                Rtype::SOA,
                &soa,
                &[&b"\x01m\xc0\x0c\x01r\xc0\x0c"[..], &[7; 20]].concat(),
            ),
        ] {
            let records: &[RecordSpec<'_>] = &[(b"\x01A\0", rtype, spelled, Section::Answer)];
            let (_, response) = fit(records, 512);
            let record = response.records().next().unwrap();
            assert_eq!(record.rdata(), written, "{rtype}");
            assert_eq!(response.wire().len(), START + 12 + written.len());
        }
    }

    /// Length of the header and the question.
    const START: usize = 12 + 7;

    /// Fits a response for `a.` into `room` octets of records, with TTLs reduced by 7 s.
    fn fit(records: &[RecordSpec<'_>], room: usize) -> (WrittenRecordsSummary, Message) {
        let mut wire = b"\0\x01\x80\0\0\x01\0\0\0\0\0\0\x01a\0\0\x01\0\x01".to_vec();
        let mut out = wire.clone();
        for (owner, rtype, data, section) in records {
            wire[7 + 2 * *section as usize] += 1;
            wire.extend_from_slice(owner);
            wire.extend_from_slice(&rtype.0.to_be_bytes());
            wire.extend_from_slice(&[0, 1, 0, 0, 0, 60, 0]);
            wire.push(u8::try_from(data.len()).unwrap());
            wire.extend_from_slice(data);
        }
        let message = Message::parse(wire).unwrap();
        let fitted = message.write_fitting(&mut out, START + room, &|ttl| ttl - 7);
        assert!(out.len() <= START + room);
        for (section, count) in fitted.counts.into_iter().enumerate() {
            out[7 + 2 * section] = u8::try_from(count).unwrap();
        }
        (fitted, Message::parse(out).unwrap())
    }
}
