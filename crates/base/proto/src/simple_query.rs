//! Parsing and answering of simple queries on the fast path.
//!
//! Nearly all queries are simple: one question of class IN, an optional OPT record and nothing
//! else. For these, the parser copies only the name, and the writer appends prebuilt records to the
//! question. The results are identical, octet for octet, to those of [`Query::read`] and
//! [`ResponseWriter`], which handle all other queries.
//!
//! [`Query::read`]: crate::Query::read
//! [`ResponseWriter`]: crate::ResponseWriter

use crate::{EdnsOptions, Flags, HEADER_LEN, NegativeSoa, Qname, ResponseHeader, Rtype};

/// A query with one question of class IN and at most an OPT record, parsed for the UDP fast path,
/// which bypasses the full query pipeline. The lower-case name is stored separately in a `Qname`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FastPathQuery<'a> {
    /// Message id, to be echoed.
    pub id: u16,
    /// Header flags.
    pub flags: Flags,
    /// The query type.
    pub qtype: Rtype,
    /// The question as sent, for the response to echo octet by octet.
    pub question: &'a [u8],
    /// The OPT record, if the query has one.
    pub opt: Option<FastPathOptRecord>,
}

/// The fields of a query's OPT record that are needed to answer it on the UDP fast path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FastPathOptRecord {
    /// The largest UDP payload that the client accepts, in octets. The value is not clamped.
    pub udp_payload: u16,
    /// The DO bit.
    pub dnssec_ok: bool,
}

impl<'a> FastPathQuery<'a> {
    /// Parses a query with one question of class IN and at most an OPT record, and stores its name
    /// in `qname`. Returns `None` for any other message, which may still be a valid query.
    #[inline]
    pub fn read(message: &'a [u8], qname: &mut Qname) -> Option<Self> {
        let (header, body) = message.split_first_chunk::<HEADER_LEN>()?;
        let [i0, i1, f0, f1, counts @ ..] = *header;
        let flags = Flags(u16::from_be_bytes([f0, f1]));
        // One question, and one additional record at most.
        let records = u64::from_be_bytes(counts) ^ 1 << 48;
        if records > 1 || flags.0 & (Flags::RESPONSE | OPCODE) != 0 {
            return None;
        }
        let length = qname.refill(body)?;
        let (question, rest) = body.split_at_checked(length + 4)?;
        let [.., t0, t1, 0, 1] = *question else {
            return None;
        };
        let opt = if records == 0 {
            None
        } else {
            Some(FastPathOptRecord::read(rest)?)
        };
        Some(Self {
            id: u16::from_be_bytes([i0, i1]),
            flags,
            qtype: Rtype(u16::from_be_bytes([t0, t1])),
            question,
            opt,
        })
    }

    /// Returns the number of octets available for the response's records, including their owners.
    /// `ceiling` is the server's maximum UDP response size.
    #[inline]
    pub fn record_space(&self, ceiling: u16) -> usize {
        let (advertised, opt) = match self.opt {
            Some(opt) => (opt.udp_payload.max(512), OPT_LEN),
            None => (512, 0),
        };
        let limit = usize::from(advertised.min(ceiling.max(512)));
        limit.saturating_sub(HEADER_LEN + self.question.len() + opt)
    }

    /// Appends a response with the given answer records. Each record is passed without its owner,
    /// which is the query name. The records must fit in `record_space`.
    #[inline]
    pub fn answer<'r>(
        &self,
        out: &mut Vec<u8>,
        head: ResponseHeader,
        records: impl IntoIterator<Item = &'r [u8]>,
        udp_payload: u16,
    ) {
        let start = out.len();
        self.begin(out, head, 0);
        let mut count = 0_u16;
        for record in records {
            // RFC 1035 §4.1.4: the owner is the name of the question.
            out.extend_from_slice(&[0xc0, 12]);
            out.extend_from_slice(record);
            count = count.saturating_add(1);
        }
        if let Some(answers) = out.get_mut(start + 6..start + 8) {
            answers.copy_from_slice(&count.to_be_bytes());
        }
        self.end(out, udp_payload);
    }

    /// Appends a negative response with a SOA record (RFC 2308 §3). The SOA must fit in
    /// `record_space`.
    #[inline]
    pub fn answer_negative(
        &self,
        out: &mut Vec<u8>,
        head: ResponseHeader,
        soa: NegativeSoa,
        udp_payload: u16,
    ) {
        self.begin(out, head, 1);
        soa.write_to(out);
        self.end(out, udp_payload);
    }

    /// Appends the header and the question, with an answer count of zero.
    #[inline]
    fn begin(&self, out: &mut Vec<u8>, head: ResponseHeader, authorities: u8) {
        let [i0, i1] = self.id.to_be_bytes();
        let [f0, f1] = head.flags(self.flags, self.opt.is_some()).to_be_bytes();
        let additional = u8::from(self.opt.is_some());
        out.extend_from_slice(&[i0, i1, f0, f1, 0, 1, 0, 0, 0, authorities, 0, additional]);
        out.extend_from_slice(self.question);
    }

    /// Appends an OPT, if the query has one.
    #[inline]
    fn end(&self, out: &mut Vec<u8>, udp_payload: u16) {
        if let Some(opt) = self.opt {
            let [p0, p1] = udp_payload.to_be_bytes();
            // The DO bit is echoed (RFC 3225 §3).
            let dnssec_ok = u8::from(opt.dnssec_ok) << 7;
            out.extend_from_slice(&[0, 0, OPT, p0, p1, 0, 0, dnssec_ok, 0, 0, 0]);
        }
    }

    /// Whether the client wants DNSSEC records.
    #[inline]
    pub fn dnssec_ok(&self) -> bool {
        self.opt.is_some_and(|opt| opt.dnssec_ok)
    }
}

impl FastPathOptRecord {
    /// Parses an OPT record. Returns `None` if it is malformed or its EDNS version is not 0.
    #[inline]
    fn read(octets: &[u8]) -> Option<Self> {
        let (fixed, rest) = octets.split_first_chunk::<OPT_LEN>()?;
        // RFC 6891 §6.1.2, §6.1.3: owner, type, payload, upper bits of the
        // RCODE, version, flags, length.
        let [0, 0, OPT, p0, p1, _, 0, high, _, l0, l1] = *fixed else {
            return None;
        };
        let options = rest.get(..usize::from(u16::from_be_bytes([l0, l1])))?;
        EdnsOptions::read(options)?;
        Some(Self {
            udp_payload: u16::from_be_bytes([p0, p1]),
            dnssec_ok: high & 0x80 != 0,
        })
    }
}

/// The bits of the opcode; QUERY is 0.
const OPCODE: u16 = 0x7800;

/// Low octet of the type OPT.
const OPT: u8 = 41;

/// Length of an OPT record without options, in octets.
const OPT_LEN: usize = 11;
