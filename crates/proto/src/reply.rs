//! A response of single records, to be made or to be changed.

use crate::name::wire_is_within;
use crate::{Class, Flags, HEADER_LEN, Message, Name, Qname, Rcode, Rtype, Section};

/// A response taken apart. A [`Message`] keeps octets as they came; this is for
/// what makes records, or puts others in their place.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DecodedReply {
    /// Response code.
    pub rcode: Rcode,
    /// AA, TC, RA and AD.
    pub flags: Flags,
    /// The records.
    pub records: Vec<ReplyRecord>,
}

/// One record of a [`Reply`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplyRecord {
    /// Section.
    pub section: Section,
    /// Owner.
    pub owner: Name,
    /// Type.
    pub rtype: Rtype,
    /// Class.
    pub class: Class,
    /// TTL in seconds.
    pub ttl: u32,
    /// Data, with its names spelled out.
    pub rdata: Vec<u8>,
}

// === impl Reply ===

impl DecodedReply {
    /// Takes a message apart. Records with a name that cannot be read are left
    /// out.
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

    /// Puts the message together, as an answer to `question`: name, type and class
    /// in wire form. `None` if it would be too long, or a record is not sound.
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
        // The upper bits of the code have their place in an OPT (RFC 6891 §6.1.3).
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
        for (octets, number) in wire.chunks_exact_mut(2).zip(numbers) {
            octets.copy_from_slice(&number.to_be_bytes());
        }
        Message::parse(wire).ok()
    }
}

// === impl ReplyRecord ===

impl ReplyRecord {
    /// Octets of the record in a message, without compression.
    pub fn wire_len(&self) -> usize {
        self.owner.as_wire().len() + 10 + self.rdata.len()
    }

    /// Appends the record to a message that asks for `qname`. An owner at or below
    /// that name points to it, so that it has the case that the client has written.
    fn write_to(&self, wire: &mut Vec<u8>, qname: &Qname) -> Option<()> {
        let (owner, query_name) = (self.owner.as_wire(), qname.as_wire());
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

    /// A record about `a.`.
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
