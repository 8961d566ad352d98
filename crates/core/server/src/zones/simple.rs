//! Writes simple answers from zones for the fast path, without allocating. The responses are the
//! same, octet for octet, as those of the general path.

use portolan_proto::{HEADER_LEN, Name, Qname, Rcode, ResponseHeader, RrsetRef, Rtype};

use crate::local::networks::is_address_type;
use crate::pipeline::writer::UDP_PAYLOAD;
use crate::{SimpleStageQuery, SimpleStageResult};

/// The RRset for the authority section of a response.
#[derive(Clone, Copy)]
pub(super) struct AuthorityRrset<'z> {
    pub(super) apex: &'z Name,
    pub(super) set: RrsetRef<'z>,
    /// The TTL to send the records with, in seconds.
    pub(super) ttl: u32,
}

impl SimpleStageQuery<'_> {
    /// Returns the queried name.
    pub fn qname(&self) -> &Qname {
        self.qname
    }

    /// Returns the queried type.
    pub fn qtype(&self) -> Rtype {
        self.query.qtype
    }

    /// Appends a response whose answer is `set`, unless it needs the general path.
    pub fn write_answer(&self, set: RrsetRef<'_>, out: &mut Vec<u8>) -> SimpleStageResult {
        write_answer(self, set, None, out)
    }

    /// Appends a negative response with the SOA record of the zone `apex`, unless it does not fit.
    pub fn write_denial(
        &self,
        rcode: Rcode,
        apex: &Name,
        soa: RrsetRef<'_>,
        out: &mut Vec<u8>,
    ) -> SimpleStageResult {
        let authority = AuthorityRrset {
            apex,
            set: soa,
            ttl: soa.ttl(),
        };
        write_denial(self, rcode, authority, out)
    }
}

/// Appends a response with the records of `set`. The zone's `name_servers` are added if they cannot
/// cause truncation.
#[inline]
pub(super) fn write_answer(
    simple: &SimpleStageQuery<'_>,
    set: RrsetRef<'_>,
    name_servers: Option<AuthorityRrset<'_>>,
    out: &mut Vec<u8>,
) -> SimpleStageResult {
    let SimpleStageQuery { query, qname, .. } = *simple;
    let count = set.len();
    let has_order = count > 1 && is_address_type(query.qtype);
    let length = set.as_wire().len() + count * QNAME_POINTER.len();
    if length > query.record_space(UDP_PAYLOAD) || (has_order && simple.selects_addresses) {
        return SimpleStageResult::Fallback;
    }
    let start = out.len();
    if count == 1 {
        query.answer(out, simple.head, [set.as_wire()], UDP_PAYLOAD);
    } else {
        let turn = match simple.rotation {
            Some(rotation) if has_order => rotation.next_offset(qname, query.qtype),
            _ => 0,
        };
        query.answer(out, simple.head, set.rotated(turn), UDP_PAYLOAD);
    }
    if let Some(servers) = name_servers {
        let records = uncompressed_len(qname.as_wire(), set)
            + uncompressed_len(servers.apex.as_wire(), servers.set);
        if query.question.len() + records <= GUARANTEED_SPACE {
            servers.add_to(simple, start, out);
        }
    }
    SimpleStageResult::Response(Rcode::NOERROR)
}

/// Appends a negative response with the zone's SOA record (RFC 2308 §3).
#[inline]
pub(super) fn write_denial(
    simple: &SimpleStageQuery<'_>,
    rcode: Rcode,
    soa: AuthorityRrset<'_>,
    out: &mut Vec<u8>,
) -> SimpleStageResult {
    if uncompressed_len(soa.owner(simple), soa.set) > simple.query.record_space(UDP_PAYLOAD) {
        return SimpleStageResult::Fallback;
    }
    let head = ResponseHeader {
        rcode,
        ..simple.head
    };
    let start = out.len();
    simple.query.answer(out, head, None, UDP_PAYLOAD);
    soa.add_to(simple, start, out);
    SimpleStageResult::Response(rcode)
}

/// Returns whether an answer of this type may come with the NS records of its zone. DS records may
/// belong to the parent zone, and an ANY response should have one short record (RFC 8482 §4.2).
pub(super) fn may_have_name_servers(qtype: Rtype) -> bool {
    !matches!(qtype, Rtype::NS | Rtype::DS | Rtype::ANY)
}

impl AuthorityRrset<'_> {
    /// Returns the encoded owner of the records. If the apex was queried, it points to the question,
    /// which preserves the client's letter case.
    fn owner(&self, simple: &SimpleStageQuery<'_>) -> &[u8] {
        let apex = self.apex.as_wire();
        if apex.len() == simple.qname.as_wire().len() {
            &QNAME_POINTER
        } else {
            apex
        }
    }

    /// Adds the records to the response that begins at `start`, before its OPT record.
    #[inline]
    fn add_to(&self, simple: &SimpleStageQuery<'_>, start: usize, out: &mut Vec<u8>) {
        let opt = if simple.query.opt.is_some() {
            out.last_chunk::<OPT_LEN>().copied()
        } else {
            None
        };
        if opt.is_some() {
            out.truncate(out.len() - OPT_LEN);
        }
        let mut count = 0_u16;
        for record in self.set.rotated(0) {
            out.extend_from_slice(self.owner(simple));
            let ttl_at = out.len() + TTL_OFFSET;
            out.extend_from_slice(record);
            overwrite(out, ttl_at, self.ttl.to_be_bytes());
            count = count.saturating_add(1);
        }
        overwrite(out, start + AUTHORITY_COUNT_OFFSET, count.to_be_bytes());
        if let Some(opt) = opt {
            out.extend_from_slice(&opt);
        }
    }
}

/// Returns the length of the records of `set` with `owner` before each, in octets.
fn uncompressed_len(owner: &[u8], set: RrsetRef<'_>) -> usize {
    set.as_wire().len() + set.len() * owner.len()
}

fn overwrite<const N: usize>(out: &mut [u8], at: usize, octets: [u8; N]) {
    if let Some(field) = out.get_mut(at..at + N) {
        field.copy_from_slice(&octets);
    }
}

/// The space for the question and records that every client accepts: 512 octets minus the header
/// and an OPT record.
pub(super) const GUARANTEED_SPACE: usize = 512 - HEADER_LEN - OPT_LEN;

/// The length of an OPT record without options, in octets.
const OPT_LEN: usize = 11;

/// A pointer to the name of the question (RFC 1035 §4.1.4).
const QNAME_POINTER: [u8; 2] = [0xc0, 12];

/// The offset of NSCOUNT in a message (RFC 1035 §4.1.1).
const AUTHORITY_COUNT_OFFSET: usize = 8;

/// The offset of the TTL in a record without its owner (RFC 1035 §4.1.3).
const TTL_OFFSET: usize = 4;
