//! Reading a query.

use crate::{Class, Edns, Flags, MAX_NAME, Opcode, Qname, Rcode, Rtype};

/// Octets of a message header (RFC 1035 §4.1.1).
pub const HEADER_LEN: usize = 12;

/// A query of one question, as it was sent.
#[derive(Clone, Copy, Debug)]
pub struct Query<'a> {
    /// Message id, to be echoed.
    pub id: u16,
    /// Header flags.
    pub flags: Flags,
    /// Name asked for, in lower case.
    pub qname: Qname,
    /// Type asked for.
    pub qtype: Rtype,
    /// Class asked for.
    pub qclass: Class,
    /// The question as sent, for the response to echo octet by octet.
    pub question: &'a [u8],
    /// The OPT record, if the query has one.
    pub edns: Option<Edns<'a>>,
    /// Octets of the whole message.
    pub size: usize,
}

/// What to do about a message that is no query to be answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QueryReadError {
    /// Say nothing: it is a response, or too short to be answered. An answer
    /// to an answer is a loop.
    Ignore,
    /// Answer with a header alone.
    Answer {
        /// Id of the message.
        id: u16,
        /// Its flags.
        flags: Flags,
        /// What is wrong with it.
        rcode: Rcode,
    },
}

// === impl Query ===

impl<'a> Query<'a> {
    /// Reads a message from a client.
    ///
    /// # Errors
    ///
    /// [`ReadError::Ignore`] for a response and for what is shorter than a
    /// header. Otherwise the response code that the client is owed: NOTIMP
    /// for any opcode but QUERY; FORMERR where the counts or the records are
    /// not those of a query (RFC 9619 §4: one question).
    pub fn read(message: &'a [u8]) -> Result<Self, QueryReadError> {
        Self::read_as(message, Opcode::QUERY)
    }

    /// Reads a notice that a zone has changed, which is made as a query is (RFC 1996 §3).
    ///
    /// # Errors
    ///
    /// As [`Self::read`], for any opcode but NOTIFY.
    pub fn read_notify(message: &'a [u8]) -> Result<Self, QueryReadError> {
        Self::read_as(message, Opcode::NOTIFY)
    }

    /// Reads a message of one kind.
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
        // It is large: it is filled where it stands.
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

    /// Reads what follows the header; `None` is a format error.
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

    /// Largest response the client takes over UDP, in octets: what it
    /// advertises, at least 512 (RFC 6891 §6.2.3), at most `ceiling`.
    pub fn udp_limit(&self, ceiling: u16) -> usize {
        let advertised = self.edns.map_or(512, |edns| edns.udp_payload.max(512));
        usize::from(advertised.min(ceiling.max(512)))
    }

    /// Serial of the SOA that follows the question in the message that this was read from:
    /// what the sender has of the zone (RFC 1995 §3, RFC 1996 §3.7).
    pub fn serial(&self, message: &[u8]) -> Option<u32> {
        let record = RawRecord::read(message, HEADER_LEN + self.question.len())?;
        // Behind the serial are four more numbers (RFC 1035 §3.3.13).
        let serial = record.rdata.last_chunk::<20>()?.first_chunk()?;
        (record.rtype == Rtype::SOA).then(|| u32::from_be_bytes(*serial))
    }

    /// Whether the client wants DNSSEC records.
    pub fn dnssec_ok(&self) -> bool {
        self.edns.is_some_and(|edns| edns.dnssec_ok)
    }

    /// Whether the client wants DNSSEC records, and takes NXDOMAIN with a compact denial.
    pub fn compact_ok(&self) -> bool {
        self.edns
            .is_some_and(|edns| edns.dnssec_ok && edns.compact_ok)
    }
}

// === RawRecord ===

/// One record of a message, located.
pub(crate) struct RawRecord<'a> {
    /// Whether the owner is the root, spelled as one zero octet.
    pub(crate) root_owner: bool,
    /// Type.
    pub(crate) rtype: Rtype,
    /// Class.
    pub(crate) class: Class,
    /// TTL in seconds.
    pub(crate) ttl: u32,
    /// Where the TTL stands.
    pub(crate) ttl_at: usize,
    /// Data.
    pub(crate) rdata: &'a [u8],
    /// Where the next record begins.
    pub(crate) end: usize,
}

impl<'a> RawRecord<'a> {
    /// Reads the record at `at`.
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

/// Where the name at `at` ends. A pointer ends it and has to point back
/// (RFC 1035 §4.1.4: to a prior occurrence), though not into the header, which
/// holds no name and differs from hop to hop (RFC 9267 §2).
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
