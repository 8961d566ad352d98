//! Parsing of UPDATE messages (RFC 2136 §2).

mod rdata;

use crate::message::read_name;
use crate::query::RawRecord;
use crate::scan::record_sections;
use crate::{
    Class, Edns, Flags, HEADER_LEN, Name, Opcode, Qname, Query, ReplyRecord, Rtype, Section,
};

/// A request to change a zone.
///
/// The parser checks only the structure of the message. The rules for the classes, TTLs and data of
/// its records (RFC 2136 §3.2 and §3.4.1) are left to the code that applies it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UpdateMessage {
    /// The apex of the zone to change.
    pub zone: Name,
    /// The class of the zone.
    pub zone_class: Class,
    /// The conditions that the zone must meet, with the names in their RDATA decompressed.
    pub prerequisites: Vec<ReplyRecord>,
    /// The additions and deletions in their order, with the names in their RDATA decompressed.
    pub updates: Vec<ReplyRecord>,
}

/// The reason why a message is not a well-formed update.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UpdateFormatError {
    /// The header is incomplete, or is not that of an UPDATE request.
    #[error("the message is not an UPDATE request")]
    Header,
    /// The zone section is malformed, or does not contain exactly one zone.
    #[error("the zone section must contain exactly one valid name")]
    Zone,
    /// The type in the zone section is not SOA.
    #[error("the type in the zone section must be SOA, but is {0}")]
    ZoneType(Rtype),
    /// A record is incomplete or has a malformed owner name.
    #[error("a record is incomplete or has a malformed name")]
    Record,
    /// The data of a record of this type lacks a name that it must contain, or the name is
    /// malformed.
    #[error("the data of a record of type {0} is malformed")]
    Rdata(Rtype),
    /// An OPT record is malformed, repeated or outside the additional section.
    #[error("the OPT record is malformed, repeated or in the wrong section")]
    Opt,
    /// The message continues after its last record.
    #[error("the message continues after its last record")]
    TrailingData,
}

impl UpdateMessage {
    /// Parses an UPDATE request. The additional section is ignored.
    ///
    /// # Errors
    ///
    /// Fails if the message is malformed, which calls for FORMERR.
    pub fn read(message: &[u8]) -> Result<Self, UpdateFormatError> {
        let query = Query::read_update(message)?;
        // RFC 2136 §3.1.1
        if query.qtype != Rtype::SOA {
            return Err(UpdateFormatError::ZoneType(query.qtype));
        }
        let mut update = Self {
            zone: query.qname.to_name(),
            zone_class: query.qclass,
            prerequisites: Vec::new(),
            updates: Vec::new(),
        };
        let mut at = HEADER_LEN + query.question.len();
        for section in record_sections(message) {
            // RFC 2136 §2: the answer and authority sections of a query have other meanings here.
            let records = match section {
                Section::Answer => &mut update.prerequisites,
                Section::Authority => &mut update.updates,
                Section::Additional => break,
            };
            let raw = RawRecord::read(message, at).ok_or(UpdateFormatError::Record)?;
            records.push(ReplyRecord {
                section,
                owner: read_name(message, at).ok_or(UpdateFormatError::Record)?,
                rtype: raw.rtype,
                class: raw.class,
                ttl: raw.ttl,
                rdata: rdata::expand(message, &raw).ok_or(UpdateFormatError::Rdata(raw.rtype))?,
            });
            at = raw.end;
        }
        Ok(update)
    }
}

impl<'a> Query<'a> {
    /// Parses the header, the zone section and the OPT record of an UPDATE request, without
    /// allocating. The zone section becomes the question, so that the request can be routed, logged
    /// and answered like a query.
    ///
    /// # Errors
    ///
    /// Fails if the message is not an UPDATE request, or if its records do not fill it exactly.
    pub fn read_update(message: &'a [u8]) -> Result<Self, UpdateFormatError> {
        let mut query = Self::read_zone_section(message)?;
        let mut at = HEADER_LEN + query.question.len();
        for section in record_sections(message) {
            let record = RawRecord::read(message, at).ok_or(UpdateFormatError::Record)?;
            at = record.end;
            if record.rtype == Rtype::OPT {
                // RFC 6891 §6.1.1
                if query.edns.is_some() || !record.root_owner || section != Section::Additional {
                    return Err(UpdateFormatError::Opt);
                }
                let edns = Edns::read(record.class.0, record.ttl, record.rdata);
                query.edns = Some(edns.ok_or(UpdateFormatError::Opt)?);
            }
        }
        if at != message.len() {
            return Err(UpdateFormatError::TrailingData);
        }
        Ok(query)
    }

    fn read_zone_section(message: &'a [u8]) -> Result<Self, UpdateFormatError> {
        let (&[i0, i1, f0, f1, z0, z1, ..], body) = message
            .split_first_chunk::<HEADER_LEN>()
            .ok_or(UpdateFormatError::Header)?;
        let flags = Flags(u16::from_be_bytes([f0, f1]));
        if flags.has(Flags::RESPONSE) || flags.opcode() != Opcode::UPDATE {
            return Err(UpdateFormatError::Header);
        }
        // RFC 2136 §3.1.1: the zone section contains exactly one zone.
        if [z0, z1] != [0, 1] {
            return Err(UpdateFormatError::Zone);
        }
        let mut qname = Qname::default();
        let question = qname.refill(body).and_then(|length| body.get(..length + 4));
        let Some(question @ &[.., t0, t1, c0, c1]) = question else {
            return Err(UpdateFormatError::Zone);
        };
        Ok(Self {
            id: u16::from_be_bytes([i0, i1]),
            flags,
            qname,
            qtype: Rtype(u16::from_be_bytes([t0, t1])),
            qclass: Class(u16::from_be_bytes([c0, c1])),
            question,
            edns: None,
            size: message.len(),
        })
    }
}

#[cfg(test)]
mod tests;
