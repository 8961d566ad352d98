//! A decoded response whose records can be created and edited individually.

use crate::name::wire_is_within;
use crate::{Class, Flags, HEADER_LEN, Message, Name, Qname, Rcode, Rtype, Section};

/// A response decoded into individual records. Use this type to create or replace records; a
/// [`Message`] keeps the octets as received.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DecodedReply {
    /// Response code.
    pub rcode: Rcode,
    /// The header flags. Only AA, TC, RA and AD are encoded.
    pub flags: Flags,
    /// The records of all sections.
    pub records: Vec<ReplyRecord>,
}

/// One record of a [`DecodedReply`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplyRecord {
    /// The section that contains the record.
    pub section: Section,
    /// The owner name.
    pub owner: Name,
    /// The record type.
    pub rtype: Rtype,
    /// The record class.
    pub class: Class,
    /// TTL in seconds.
    pub ttl: u32,
    /// The RDATA, with its names uncompressed.
    pub rdata: Vec<u8>,
}

impl DecodedReply {
    /// Decodes a message. Records with a malformed name are omitted.
    pub fn from_message(message: &Message) -> Self {
        let records = message.records().filter_map(|record| {
            Some(ReplyRecord {
                section: record.section,
                owner: record.owner()?,
                rtype: record.rtype,
                class: record.class,
                ttl: record.ttl,
                rdata: record.expanded_rdata()?,
            })
        });
        Self {
            rcode: message.rcode(),
            flags: message.flags(),
            records: records.collect(),
        }
    }

    /// Encodes the reply as a response to `question` (name, type and class in wire form). Returns
    /// `None` if the message would be too long or a record is malformed.
    pub fn to_message(&self, question: &[u8]) -> Option<Message> {
        let lengths = self.records.iter().map(ReplyRecord::wire_len);
        let mut wire = Vec::with_capacity(HEADER_LEN + question.len() + lengths.sum::<usize>());
        wire.resize(HEADER_LEN, 0);
        wire.extend_from_slice(question);
        let qname = Qname::read(question)?;
        let mut counts = [0u16; 3];
        for section in [Section::Answer, Section::Authority, Section::Additional] {
            for record in self.records.iter().filter(|r| r.section == section) {
                record.write_to(&mut wire, &qname)?;
                counts[section as usize] += 1;
            }
        }
        // The upper bits of the RCODE go into an OPT record (RFC 6891 §6.1.3).
        let [high, low] = (self.rcode.0 >> 4).to_be_bytes();
        if (high, low) != (0, 0) {
            wire.extend_from_slice(&[0, 0, 41, 2, 0, low, 0, 0, 0, 0, 0]);
            counts[Section::Additional as usize] += 1;
        }
        let passed = Flags::AUTHORITATIVE
            | Flags::TRUNCATED
            | Flags::RECURSION_AVAILABLE
            | Flags::AUTHENTIC_DATA;
        let flags = Flags::RESPONSE | self.flags.0 & passed | self.rcode.0 & 0x0f;
        let numbers = [0, flags, 1, counts[0], counts[1], counts[2]];
        for (octets, number) in wire.as_chunks_mut().0.iter_mut().zip(numbers) {
            *octets = number.to_be_bytes();
        }
        Message::parse(wire).ok()
    }
}

impl ReplyRecord {
    /// Returns the encoded length of the record in octets, without compression.
    pub fn wire_len(&self) -> usize {
        self.owner.as_wire().len() + 10 + self.rdata.len()
    }

    /// Appends the record to a response for `qname`. An owner at or below `qname` is compressed to
    /// point to the question, which preserves the client's letter case.
    fn write_to(&self, wire: &mut Vec<u8>, qname: &Qname) -> Option<()> {
        let owner = self.owner.as_wire();
        let query_name = qname.as_wire();
        match owner.get(..owner.len().wrapping_sub(query_name.len())) {
            Some(labels) if wire_is_within(owner, query_name) => {
                wire.extend_from_slice(labels);
                wire.extend_from_slice(&QNAME);
            }
            _ => wire.extend_from_slice(owner),
        }
        wire.extend_from_slice(&self.rtype.0.to_be_bytes());
        wire.extend_from_slice(&self.class.0.to_be_bytes());
        // RFC 2181 §8: a TTL has 31 bits.
        wire.extend_from_slice(&self.ttl.min(0x7fff_ffff).to_be_bytes());
        wire.extend_from_slice(&u16::try_from(self.rdata.len()).ok()?.to_be_bytes());
        wire.extend_from_slice(&self.rdata);
        Some(())
    }
}

/// A pointer to the name of the question (RFC 1035 §4.1.4).
const QNAME: [u8; 2] = [0xc0, 12];

#[cfg(test)]
mod tests {
    use super::*;

    /// Builds a record owned by `a.`.
    fn record(section: Section, rtype: Rtype, rdata: &[u8]) -> ReplyRecord {
        ReplyRecord {
            section,
            owner: "a".parse().unwrap(),
            rtype,
            class: Class::IN,
            ttl: 60,
            rdata: rdata.to_vec(),
        }
    }

    #[test]
    fn a_reply_survives_a_round_trip() {
        let reply = DecodedReply {
            rcode: Rcode::NXDOMAIN,
            flags: Flags(Flags::AUTHORITATIVE | Flags::RECURSION_AVAILABLE),
            records: vec![
                record(Section::Answer, Rtype::CNAME, b"\x01b\0"),
                record(Section::Additional, Rtype::A, &[192, 0, 2, 1]),
            ],
        };
        let message = reply.to_message(b"\x01a\0\0\x01\0\x01").unwrap();
        let flags = Flags(Flags::RESPONSE | reply.flags.0 | 3);
        assert_eq!(
            DecodedReply::from_message(&message),
            DecodedReply { flags, ..reply }
        );
    }

    #[test]
    fn owners_have_the_case_of_the_question() {
        let below = ReplyRecord {
            owner: "x.a".parse().unwrap(),
            ..record(Section::Answer, Rtype::A, &[1; 4])
        };
        let reply = DecodedReply {
            records: vec![record(Section::Answer, Rtype::A, &[1; 4]), below],
            ..DecodedReply::default()
        };
        let message = reply.to_message(b"\x01A\0\0\x01\0\x01").unwrap();
        assert_eq!(message.wire()[19..21], *b"\xc0\x0c");
        assert_eq!(message.wire()[35..39], *b"\x01x\xc0\x0c");
    }

    #[test]
    fn codes_above_fifteen_are_kept() {
        let reply = DecodedReply {
            rcode: Rcode(23),
            ..DecodedReply::default()
        };
        let message = reply.to_message(b"\0\0\x01\0\x01").unwrap();
        assert_eq!(message.rcode(), Rcode(23));
        assert_eq!(message.records().count(), 0);
    }

    #[test]
    fn records_are_written_in_section_order() {
        let reply = DecodedReply {
            records: vec![
                record(Section::Additional, Rtype::A, &[1; 4]),
                record(Section::Answer, Rtype::A, &[2; 4]),
                record(Section::Answer, Rtype::A, &[3; 4]),
            ],
            ..DecodedReply::default()
        };
        let message = reply.to_message(b"\x01a\0\0\x01\0\x01").unwrap();
        let order: Vec<u8> = message.records().map(|record| record.rdata()[0]).collect();
        assert_eq!(order, [2, 3, 1]);
    }

    #[test]
    fn an_oversized_reply_cannot_be_encoded() {
        let long = record(Section::Answer, Rtype::TXT, &[0; 60_000]);
        let reply = DecodedReply {
            records: vec![long.clone(), long],
            ..DecodedReply::default()
        };
        assert!(reply.to_message(b"\x01a\0\0\x01\0\x01").is_none());
    }
}
