//! Writing a response.

use crate::{
    Class, EdnsReply, Flags, HEADER_LEN, MAX_NAME, Message, Name, Opcode, Query, Rcode, Rtype,
    Section,
};

/// The response code and flags that the server sets in a response header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ResponseHeader {
    /// The response code. Values above 15 can be sent only if the query has an OPT record.
    pub rcode: Rcode,
    /// AA: this server is authoritative for the answer.
    pub authoritative: bool,
    /// RA: this server offers recursion.
    pub recursion_available: bool,
    /// AD: a trusted upstream reported that it validated the data.
    pub authentic_data: bool,
}

/// The parameters of the synthesized SOA record in negative responses for local names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NegativeSoa {
    /// The offset of the apex name in the response, within the query name or a CNAME target.
    pub apex: u16,
    /// The length of the apex name in octets.
    pub apex_length: usize,
    /// The zone serial.
    pub serial: u32,
    /// The negative caching TTL in seconds (RFC 2308 §5).
    pub negative_ttl: u32,
}

/// A writer that encodes one response into a buffer, within a size limit.
///
/// Space for the OPT record is reserved first, so that it always fits. A record that does not fit
/// is omitted along with all later ones, and TC is set (RFC 2181 §9) unless the record is
/// additional.
#[derive(Debug)]
pub struct ResponseWriter<'b> {
    /// The response so far.
    out: &'b mut Vec<u8>,
    /// The maximum size of the response in octets.
    limit: usize,
    /// The octets of `limit` that are reserved for the OPT record.
    reserve: usize,
    /// The number of records written to the answer, authority and additional sections.
    counts: [u16; 3],
    /// Whether a record was omitted because it would exceed the size limit.
    full: bool,
}

impl ResponseHeader {
    /// Creates a header with the given response code and no flags set.
    pub fn new(rcode: Rcode) -> Self {
        Self {
            rcode,
            authoritative: false,
            recursion_available: false,
            authentic_data: false,
        }
    }

    /// Returns the flags word of the response to a query with `flags`. `edns` is whether the query
    /// has an OPT record.
    #[inline]
    pub(crate) fn flags(self, flags: Flags, edns: bool) -> u16 {
        // RFC 6895 §2.3: a code above 15 needs an OPT. Its lower bits alone
        // are another code: BADVERS would read NOERROR.
        let rcode = if self.rcode.0 > 15 && !edns {
            Rcode::SERVFAIL
        } else {
            self.rcode
        };
        // RFC 1035 §4.1.1 and RFC 4035 §3.2.2: opcode, RD and CD are echoed.
        let echoed = flags.0 & (0x7800 | Flags::RECURSION_DESIRED | Flags::CHECKING_DISABLED);
        let mut bits = Flags::RESPONSE | echoed | rcode.0 & 0x0f;
        for (set, bit) in [
            (self.authoritative, Flags::AUTHORITATIVE),
            (self.recursion_available, Flags::RECURSION_AVAILABLE),
            (self.authentic_data, Flags::AUTHENTIC_DATA),
        ] {
            if set {
                bits |= bit;
            }
        }
        bits
    }
}

impl NegativeSoa {
    /// Returns the encoded length of the record in octets.
    #[inline]
    pub fn wire_len(self) -> usize {
        2 + 10 + self.rdata_len()
    }

    #[inline]
    fn rdata_len(self) -> usize {
        2 + self.mailbox().len() + 2 + 20
    }

    /// Returns the label that precedes the apex in RNAME: `hostmaster`, or nothing if the name
    /// would be too long.
    #[inline]
    fn mailbox(self) -> &'static [u8] {
        if self.apex_length + HOSTMASTER.len() > MAX_NAME {
            b""
        } else {
            HOSTMASTER
        }
    }

    /// Appends the record. MNAME is the apex.
    #[inline]
    pub(crate) fn write_to(self, out: &mut Vec<u8>) {
        let [a0, a1] = pointer(self.apex);
        let [s0, s1] = Rtype::SOA.0.to_be_bytes();
        let [t0, t1, t2, t3] = self.negative_ttl.to_be_bytes();
        let [l0, l1] = u16::try_from(self.rdata_len()).unwrap_or(0).to_be_bytes();
        out.extend_from_slice(&[a0, a1, s0, s1, 0, 1, t0, t1, t2, t3, l0, l1, a0, a1]);
        out.extend_from_slice(self.mailbox());
        out.extend_from_slice(&[a0, a1]);
        for field in [self.serial, 7200, 1800, 86400, self.negative_ttl] {
            out.extend_from_slice(&field.to_be_bytes());
        }
    }
}

impl<'b> ResponseWriter<'b> {
    /// The offset of the query name in every response.
    pub const QNAME: u16 = 12;

    /// Starts a response by writing the header and the question. `limit` is in octets.
    pub fn new(
        out: &'b mut Vec<u8>,
        query: &Query<'_>,
        head: ResponseHeader,
        limit: usize,
        edns: &EdnsReply<'_>,
    ) -> Self {
        let limit = limit.min(MAX_MESSAGE);
        begin(out, query, head.flags(query.flags, query.edns.is_some()));
        let reserve = opt_reserve(query, edns, limit.saturating_sub(out.len()));
        Self {
            out,
            limit,
            reserve,
            counts: [0; 3],
            full: false,
        }
    }

    /// Appends a record owned by the name at offset `owner`. `record` is the wire form from the
    /// type field on. Returns the offset of the RDATA, or `None` if the record does not fit.
    pub fn record(&mut self, section: Section, owner: u16, record: &[u8]) -> Option<u16> {
        let start = self.out.len();
        // RFC 1035 §4.1.4: a pointer has 14 bits, so it cannot reach later offsets.
        if owner > MAX_OFFSET {
            self.overflow(section);
            return None;
        }
        if !self.claim(section, 2 + record.len()) {
            return None;
        }
        self.out.extend_from_slice(&pointer(owner));
        self.out.extend_from_slice(record);
        u16::try_from(start + 12).ok()
    }

    /// Appends the SOA of a negative answer to the authority section
    /// (RFC 2308 §3).
    pub fn soa(&mut self, soa: NegativeSoa) {
        // RFC 1035 §4.1.4: see `record`.
        if soa.apex > MAX_OFFSET {
            self.overflow(Section::Authority);
            return;
        }
        if self.claim(Section::Authority, soa.wire_len()) {
            soa.write_to(self.out);
        }
    }

    /// Completes the response by writing the counts, and an OPT record if the query has one.
    pub fn finish(self, query: &Query<'_>, rcode: Rcode, edns: &EdnsReply<'_>) {
        end(self.out, query, rcode, edns, self.counts, self.limit);
    }

    /// Sets the TC bit to mark the response as incomplete (RFC 2181 §9).
    pub fn truncate(&mut self) {
        set_truncated(self.out);
    }

    /// Counts a record of `length` octets if it fits. Otherwise marks the response as full and
    /// returns `false`.
    fn claim(&mut self, section: Section, length: usize) -> bool {
        if self.full || self.out.len() + length + self.reserve > self.limit {
            self.overflow(section);
            return false;
        }
        self.counts[section as usize] += 1;
        true
    }

    /// Marks the response as full, and sets TC unless the omitted record is additional.
    fn overflow(&mut self, section: Section) {
        self.full = true;
        if section != Section::Additional {
            set_truncated(self.out);
        }
    }

    /// Writes a header-only response to a message that could not be parsed.
    pub fn header_only(out: &mut Vec<u8>, id: u16, flags: Flags, rcode: Rcode) {
        out.clear();
        out.extend_from_slice(&id.to_be_bytes());
        // RFC 4035 §3.2.2 defines CD only for queries. With other opcodes the bit is reserved and
        // must be 0 in responses (RFC 2136 §2.2).
        let echoed = match flags.opcode() {
            Opcode::QUERY => flags,
            _ => Flags(flags.0 & !Flags::CHECKING_DISABLED),
        };
        let flags = ResponseHeader::new(rcode).flags(echoed, false);
        out.extend_from_slice(&flags.to_be_bytes());
        out.extend_from_slice(&[0; 8]);
    }

    /// Writes a response that relays an upstream's records unchanged, with the ID, question, RD and
    /// CD of the client's query and this server's own OPT record. If the records do not fit, their
    /// names are compressed; the first record that still does not fit is omitted along with all
    /// later ones.
    pub fn relay(
        out: &mut Vec<u8>,
        query: &Query<'_>,
        head: ResponseHeader,
        message: &Message,
        limit: usize,
        edns: &EdnsReply<'_>,
    ) {
        relay_message(
            out,
            query,
            head,
            (message, None::<fn(u32) -> u32>),
            limit,
            edns,
        );
    }

    /// Writes a response that relays the records of a cached upstream message, applying `ttl` to
    /// each of their TTLs.
    pub fn relay_cached(
        out: &mut Vec<u8>,
        query: &Query<'_>,
        head: ResponseHeader,
        (message, ttl): (&Message, impl Fn(u32) -> u32),
        limit: usize,
        edns: &EdnsReply<'_>,
    ) {
        relay_message(out, query, head, (message, Some(ttl)), limit, edns);
    }

    /// Writes a query for an upstream. `bits` is the header's flags word and `question` is in wire
    /// form. If `edns` is given, an OPT record with that UDP payload size and DO bit is added.
    pub fn query(
        out: &mut Vec<u8>,
        id: u16,
        bits: u16,
        question: &[u8],
        edns: Option<(u16, bool)>,
    ) {
        out.clear();
        out.extend_from_slice(&id.to_be_bytes());
        out.extend_from_slice(&bits.to_be_bytes());
        out.extend_from_slice(&[0, 1, 0, 0, 0, 0, 0, u8::from(edns.is_some())]);
        out.extend_from_slice(question);
        if let Some((udp_payload, dnssec_ok)) = edns {
            let reply = EdnsReply {
                udp_payload,
                ede: None,
                tcp_keepalive: None,
                nsid: None,
                compact_ok: false,
            };
            reply.write_to(out, Rcode::NOERROR, dnssec_ok);
        }
    }

    /// Builds a query for a name and type in class IN, without an OPT record. `bits` is the
    /// header's flags word.
    pub fn build_query(id: u16, bits: u16, qname: &Name, qtype: Rtype) -> Vec<u8> {
        let qtype = qtype.0.to_be_bytes();
        let qclass = Class::IN.0.to_be_bytes();
        let question = [qname.as_wire(), &qtype, &qclass].concat();
        let mut octets = Vec::new();
        Self::query(&mut octets, id, bits, &question, None);
        octets
    }
}

/// Writes a response that relays the records of an upstream's message, applying `ttl` to their TTLs
/// if given.
fn relay_message(
    out: &mut Vec<u8>,
    query: &Query<'_>,
    head: ResponseHeader,
    (message, ttl): (&Message, Option<impl Fn(u32) -> u32>),
    limit: usize,
    edns: &EdnsReply<'_>,
) {
    let limit = limit.min(MAX_MESSAGE);
    let upstream_truncated = message.flags().0 & Flags::TRUNCATED;
    let flags = head.flags(query.flags, query.edns.is_some()) | upstream_truncated;
    begin(out, query, flags);
    let reserve = opt_reserve(query, edns, limit.saturating_sub(out.len()));
    let mut counts = [0u16; 3];
    // Compression pointers in the records are valid only if the question has the same length.
    // Otherwise no records are relayed.
    if message.question_end() == out.len() {
        let room = limit.saturating_sub(reserve);
        if message.wire().len() <= room {
            let records = message.wire().get(message.question_end()..);
            out.extend_from_slice(records.unwrap_or_default());
            if let Some(ttl) = ttl {
                message.change_ttls(out, ttl);
            }
            counts = message.counts();
        } else {
            let map_ttl = |sent: u32| ttl.as_ref().map_or(sent, |ttl| ttl(sent));
            let fitted = message.write_fitting(out, room, &map_ttl);
            if fitted.truncated {
                set_truncated(out);
            }
            counts = fitted.counts;
        }
    }
    end(out, query, head.rcode, edns, counts, limit);
}

/// The number of octets that most responses fit into.
const USUAL_RESPONSE_LEN: usize = 256;

/// Clears `out` and writes the header, with zero record counts, and the question.
fn begin(out: &mut Vec<u8>, query: &Query<'_>, flags: u16) {
    out.clear();
    // A caller may have given the buffer away to parse it. It would then grow in many steps.
    out.reserve(USUAL_RESPONSE_LEN);
    out.extend_from_slice(&query.id.to_be_bytes());
    out.extend_from_slice(&flags.to_be_bytes());
    out.extend_from_slice(&[0, 1, 0, 0, 0, 0, 0, 0]);
    out.extend_from_slice(query.question);
}

/// Returns the number of octets to reserve for the OPT record when `room` octets remain.
fn opt_reserve(query: &Query<'_>, edns: &EdnsReply<'_>, room: usize) -> usize {
    match query.edns {
        Some(_) => edns.shrunk_to_fit(room).wire_len(),
        None => 0,
    }
}

/// Finishes a response by appending an OPT record if the query has one (RFC 6891 §7), and writing
/// the header's record counts.
fn end(
    out: &mut Vec<u8>,
    query: &Query<'_>,
    rcode: Rcode,
    edns: &EdnsReply<'_>,
    mut counts: [u16; 3],
    limit: usize,
) {
    if query.edns.is_some() {
        let room = limit.saturating_sub(out.len());
        edns.shrunk_to_fit(room)
            .write_to(out, rcode, query.dnssec_ok());
        counts[Section::Additional as usize] += 1;
    }
    write_counts(out, counts);
}

/// A compression pointer (RFC 1035 §4.1.4): two set bits and an offset.
fn pointer(offset: u16) -> [u8; 2] {
    (0xc000 | offset & MAX_OFFSET).to_be_bytes()
}

/// Sets TC in a response.
fn set_truncated(out: &mut [u8]) {
    if let Some(octet) = out.get_mut(2) {
        *octet |= 0x02;
    }
}

/// Writes the answer, authority and additional record counts into the message header.
fn write_counts(out: &mut [u8], counts: [u16; 3]) {
    for (index, count) in counts.into_iter().enumerate() {
        let at = HEADER_LEN - 6 + 2 * index;
        if let Some(octets) = out.get_mut(at..at + 2) {
            octets.copy_from_slice(&count.to_be_bytes());
        }
    }
}

/// Maximum length of a message in octets (RFC 1035 §4.2.2).
const MAX_MESSAGE: usize = 65_535;

/// Largest offset that a compression pointer holds.
const MAX_OFFSET: u16 = 0x3fff;

/// First label of the mailbox in a SOA.
const HOSTMASTER: &[u8] = b"\x0ahostmaster";

#[cfg(test)]
mod tests;
