//! Parsing of queries from clients.

use crate::{Class, Edns, Flags, MAX_NAME, Opcode, Qname, Rcode, Rtype};

/// Length of a message header in octets (RFC 1035 §4.1.1).
pub const HEADER_LEN: usize = 12;

/// A parsed query with exactly one question.
#[derive(Clone, Copy, Debug)]
pub struct Query<'a> {
    /// Message id, to be echoed.
    pub id: u16,
    /// Header flags.
    pub flags: Flags,
    /// The query name, in lower case.
    pub qname: Qname,
    /// The query type.
    pub qtype: Rtype,
    /// The query class.
    pub qclass: Class,
    /// The question as sent, for the response to echo octet by octet.
    pub question: &'a [u8],
    /// The OPT record, if the query has one.
    pub edns: Option<Edns<'a>>,
    /// The length of the whole message in octets.
    pub size: usize,
}

/// The error for a message that is not a valid query, which determines how the server reacts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QueryReadError {
    /// Do not respond: the message is a response or is shorter than a header. Responding to a
    /// response could cause a loop.
    Ignore,
    /// Respond with only a header.
    Answer {
        /// The ID of the rejected message.
        id: u16,
        /// The header flags of the rejected message.
        flags: Flags,
        /// The response code to send.
        rcode: Rcode,
    },
}

impl<'a> Query<'a> {
    /// Parses a message from a client.
    ///
    /// # Errors
    ///
    /// [`QueryReadError::Ignore`] for a response or a message shorter than a header. Otherwise the
    /// error holds the response code to send: NOTIMP for any opcode but QUERY, and FORMERR if the
    /// counts or records are invalid for a query (RFC 9619 §4: one question).
    pub fn read(message: &'a [u8]) -> Result<Self, QueryReadError> {
        Self::read_as(message, Opcode::QUERY)
    }

    /// Parses a NOTIFY message, which has the same format as a query (RFC 1996 §3).
    ///
    /// # Errors
    ///
    /// The errors of [`Self::read`], with NOTIMP for any opcode but NOTIFY.
    pub fn read_notify(message: &'a [u8]) -> Result<Self, QueryReadError> {
        Self::read_as(message, Opcode::NOTIFY)
    }

    /// Parses a message that must have the given opcode.
    #[inline]
    fn read_as(message: &'a [u8], opcode: Opcode) -> Result<Self, QueryReadError> {
        let (header, body) = message
            .split_first_chunk::<HEADER_LEN>()
            .ok_or(QueryReadError::Ignore)?;
        let [i0, i1, f0, f1, counts @ ..] = *header;
        let id = u16::from_be_bytes([i0, i1]);
        let flags = Flags(u16::from_be_bytes([f0, f1]));
        if flags.has(Flags::RESPONSE) {
            return Err(QueryReadError::Ignore);
        }
        let answer = |rcode| QueryReadError::Answer { id, flags, rcode };
        if flags.opcode() != opcode {
            return Err(answer(Rcode::NOTIMP));
        }
        // The struct is large, so it is filled in place.
        let mut query = Self {
            id,
            flags,
            qname: Qname::default(),
            qtype: Rtype(0),
            qclass: Class(0),
            question: &[],
            edns: None,
            size: message.len(),
        };
        match query.read_body(message, body, counts) {
            Some(()) => Ok(query),
            None => Err(answer(Rcode::FORMERR)),
        }
    }

    /// Parses the sections after the header. `None` means a format error.
    #[inline]
    fn read_body(&mut self, message: &'a [u8], body: &'a [u8], counts: [u8; 8]) -> Option<()> {
        let [
            0,
            1,
            0,
            answers @ 0..=1,
            0,
            authorities @ 0..=1,
            0,
            additionals @ 0..=2,
        ] = counts
        else {
            return None;
        };
        let name_length = self.qname.refill(body)?;
        self.question = body.get(..name_length + 4)?;
        let (_, fixed) = self.question.split_last_chunk::<4>()?;
        let [t0, t1, c0, c1] = *fixed;
        self.qtype = Rtype(u16::from_be_bytes([t0, t1]));
        self.qclass = Class(u16::from_be_bytes([c0, c1]));
        let mut at = HEADER_LEN + self.question.len();
        for index in 0..answers + authorities + additionals {
            let record = RawRecord::read(message, at)?;
            at = record.end;
            if record.rtype == Rtype::OPT {
                // RFC 6891 §6.1.1: one OPT, in the additional section, owned
                // by the root.
                if self.edns.is_some() || !record.root_owner || index < answers + authorities {
                    return None;
                }
                self.edns = Some(Edns::read(record.class.0, record.ttl, record.rdata)?);
            }
        }
        Some(())
    }

    /// Returns the maximum size of a UDP response in octets: the size that the client advertises,
    /// but at least 512 (RFC 6891 §6.2.3) and at most `ceiling`.
    pub fn udp_limit(&self, ceiling: u16) -> usize {
        let advertised = self.edns.map_or(512, |edns| edns.udp_payload.max(512));
        usize::from(advertised.min(ceiling.max(512)))
    }

    /// Returns the sender's zone serial from the SOA record after the question, if there is one
    /// (RFC 1995 §3, RFC 1996 §3.7). `message` must be the message that this query was parsed from.
    pub fn serial(&self, message: &[u8]) -> Option<u32> {
        let record = RawRecord::read(message, HEADER_LEN + self.question.len())?;
        // Four more 32-bit fields follow the serial (RFC 1035 §3.3.13).
        let serial = record.rdata.last_chunk::<20>()?.first_chunk()?;
        (record.rtype == Rtype::SOA).then(|| u32::from_be_bytes(*serial))
    }

    /// Whether the client wants DNSSEC records.
    pub fn dnssec_ok(&self) -> bool {
        self.edns.is_some_and(|edns| edns.dnssec_ok)
    }

    /// Returns whether the client set both DO and CO, and so accepts NXDOMAIN with a compact denial
    /// of existence.
    pub fn compact_ok(&self) -> bool {
        self.edns
            .is_some_and(|edns| edns.dnssec_ok && edns.compact_ok)
    }
}

/// The fixed fields and offsets of one record in a message. Names are not decoded.
pub(crate) struct RawRecord<'a> {
    /// Whether the owner is the root, spelled as one zero octet.
    pub(crate) root_owner: bool,
    pub(crate) rtype: Rtype,
    pub(crate) class: Class,
    /// TTL in seconds.
    pub(crate) ttl: u32,
    /// The offset of the TTL field.
    pub(crate) ttl_at: usize,
    pub(crate) rdata: &'a [u8],
    /// The offset just past the record.
    pub(crate) end: usize,
}

impl<'a> RawRecord<'a> {
    pub(crate) fn read(message: &'a [u8], at: usize) -> Option<Self> {
        let fixed_at = skip_name(message, at)?;
        let (fixed, _) = message.get(fixed_at..)?.split_first_chunk::<10>()?;
        let [t0, t1, c0, c1, l0, l1, l2, l3, d0, d1] = *fixed;
        let rdata_at = fixed_at + 10;
        let end = rdata_at + usize::from(u16::from_be_bytes([d0, d1]));
        Some(Self {
            root_owner: fixed_at == at + 1,
            rtype: Rtype(u16::from_be_bytes([t0, t1])),
            class: Class(u16::from_be_bytes([c0, c1])),
            ttl: u32::from_be_bytes([l0, l1, l2, l3]),
            ttl_at: fixed_at + 4,
            rdata: message.get(rdata_at..end)?,
            end,
        })
    }
}

/// Returns the offset just past the name at `at`, or `None` if the name is malformed. A pointer
/// ends the name and must point backwards (RFC 1035 §4.1.4), but not into the header, which holds
/// no name and differs from hop to hop (RFC 9267 §2).
pub(crate) fn skip_name(message: &[u8], at: usize) -> Option<usize> {
    let mut next = at;
    loop {
        let length = *message.get(next)?;
        match length {
            0 => return Some(next + 1),
            1..=63 => next += 1 + usize::from(length),
            0xc0.. => {
                let low = *message.get(next + 1)?;
                let target = usize::from(u16::from_be_bytes([length & 0x3f, low]));
                return (HEADER_LEN..at).contains(&target).then_some(next + 2);
            }
            64..=0xbf => return None,
        }
        if next - at >= MAX_NAME {
            return None;
        }
    }
}

#[cfg(test)]
mod tests;
