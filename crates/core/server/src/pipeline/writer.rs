//! Writing of responses for local names.

use portolan_proto::{
    EdnsReply, ExtendedDnsError, Flags, Message, NegativeSoa, Qname, Query, Rcode, ResponseHeader,
    ResponseWriter, RrsetRef, Section,
};

use crate::local::LocalRecordLayer;

/// The UDP payload size that this server advertises, and the largest UDP response without
/// `bufsize`, in octets. It avoids fragmentation on any path (RFC 9715 §3.2).
pub(crate) const UDP_PAYLOAD: u16 = 1232;

/// The position of the flags in a message (RFC 1035 §4.1.1).
pub(crate) const FLAGS_RANGE: std::ops::Range<usize> = 2..4;

/// The size limit for a response that is truncated later, after post-processing.
pub(crate) const NO_SIZE_LIMIT: usize = u16::MAX as usize;

/// The parameters of a response other than its records: size limit, RA flag and EDNS options.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ResponseParams<'a> {
    /// The maximum size of the response, in octets.
    pub(crate) limit: usize,
    /// Whether to set the RA flag.
    pub(crate) recursion_available: bool,
    /// The connection's idle timeout in units of 100 ms, if the client sent the keepalive option.
    pub(crate) tcp_keepalive: Option<u16>,
    /// The extended DNS error, with its text.
    pub(crate) ede: Option<(ExtendedDnsError, &'a str)>,
    /// The server identifier, if the client sent the NSID option.
    pub(crate) nsid: Option<&'a [u8]>,
    /// Whether the EDNS Compact Answers OK (CO) flag is echoed (RFC 9824).
    pub(crate) compact_ok: bool,
}

/// The values for the synthetic SOA record in a negative response for a local name.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NegativeSoaParams {
    /// The offset of the zone apex within the name that the negative response is about, in octets.
    pub(crate) apex_offset: u16,
    /// The length of the zone apex, in octets.
    pub(crate) apex_length: usize,
    /// The serial of the record table.
    pub(crate) serial: u32,
    /// The negative-caching TTL, in seconds.
    pub(crate) ttl: u32,
}

impl<'a> ResponseParams<'a> {
    /// Returns these parameters with an extended DNS error.
    pub(crate) fn with_ede(self, ede: ExtendedDnsError, text: &'a str) -> Self {
        Self {
            ede: Some((ede, text)),
            ..self
        }
    }

    /// Returns these parameters with `ede` as the extended DNS error, or unchanged if it is `None`.
    pub(crate) fn with_optional_ede(
        self,
        ede: Option<&'a (ExtendedDnsError, impl AsRef<str>)>,
    ) -> Self {
        ede.map_or(self, |(ede, text)| self.with_ede(*ede, text.as_ref()))
    }

    /// Returns the contents of the response's OPT record.
    pub(crate) fn edns(&self) -> EdnsReply<'a> {
        EdnsReply {
            udp_payload: UDP_PAYLOAD,
            ede: self.ede,
            tcp_keepalive: self.tcp_keepalive,
            nsid: self.nsid,
            compact_ok: self.compact_ok,
        }
    }

    /// Returns the response header with the given code and AA flag.
    pub(crate) fn head(&self, rcode: Rcode, authoritative: bool) -> ResponseHeader {
        ResponseHeader {
            authoritative,
            recursion_available: self.recursion_available,
            ..ResponseHeader::new(rcode)
        }
    }
}

impl NegativeSoaParams {
    /// Computes the SOA values for a name that is absent from the record table layer `layer`. The
    /// SOA's owner is the layer's zone. If that is the root zone, the owner is the name itself, so
    /// that the response covers only that name.
    pub(crate) fn for_name(absent: &Qname, layer: &LocalRecordLayer, serial: u32) -> Self {
        let length = absent.as_wire().len();
        let apex_length = layer
            .source
            .zones
            .iter()
            .filter(|zone| !zone.is_root() && absent.is_within(zone))
            .map(|zone| zone.as_wire().len())
            .max()
            .unwrap_or(length);
        Self {
            apex_offset: u16::try_from(length - apex_length).unwrap_or(0),
            apex_length,
            serial,
            ttl: layer.negative_ttl,
        }
    }

    /// Builds the SOA record, given the offset `name` of the absent name in the message.
    pub(crate) fn soa(self, name: u16) -> NegativeSoa {
        NegativeSoa {
            apex: name.saturating_add(self.apex_offset),
            apex_length: self.apex_length,
            serial: self.serial,
            negative_ttl: self.ttl,
        }
    }
}

/// Truncates a complete response in `out` to the client's size limit.
fn truncate_to_limit(
    out: &mut Vec<u8>,
    query: &Query<'_>,
    params: &ResponseParams<'_>,
    head: ResponseHeader,
) {
    if out.len() <= params.limit {
        return;
    }
    let edns = params.edns();
    match Message::parse(std::mem::take(out)) {
        Ok(message) => ResponseWriter::relay(out, query, head, &message, params.limit, &edns),
        // Unreachable: this server wrote the message, so it parses.
        Err(_) => {
            let mut writer = ResponseWriter::new(out, query, head, params.limit, &edns);
            writer.truncate();
            writer.finish(query, head.rcode, &edns);
        }
    }
}

/// Writes a chain of CNAMEs and the records at its end.
pub(crate) fn positive(
    out: &mut Vec<u8>,
    query: &Query<'_>,
    params: &ResponseParams<'_>,
    chain: &[RrsetRef<'_>],
    end: Option<RrsetRef<'_>>,
    rotation: usize,
) {
    let edns = params.edns();
    let head = params.head(Rcode::NOERROR, true);
    // With CNAMEs, write everything first and truncate afterwards, because only then is it known
    // which records fit.
    let limit = if chain.is_empty() {
        params.limit
    } else {
        usize::MAX
    };
    let mut writer = ResponseWriter::new(out, query, head, limit, &edns);
    let owner = write_chain(&mut writer, chain);
    if let Some((set, owner)) = end.zip(owner) {
        for record in set.rotated(rotation) {
            writer.record(Section::Answer, owner, record);
        }
    }
    writer.finish(query, Rcode::NOERROR, &edns);
    truncate_to_limit(out, query, params, head);
}

/// Writes CNAMEs, each owned by the target of the previous one. Returns the offset of the last
/// target, or `None` if a CNAME did not fit.
fn write_chain(writer: &mut ResponseWriter<'_>, chain: &[RrsetRef<'_>]) -> Option<u16> {
    let mut owner = ResponseWriter::QNAME;
    for set in chain {
        owner = writer.record(Section::Answer, owner, set.record(0))?;
    }
    Some(owner)
}

/// Writes a NODATA or NXDOMAIN response for a local name, after the CNAMEs that lead to it. The SOA
/// belongs to the last name, which is the absent one (RFC 2308 §2).
pub(crate) fn negative(
    out: &mut Vec<u8>,
    query: &Query<'_>,
    params: &ResponseParams<'_>,
    rcode: Rcode,
    chain: &[RrsetRef<'_>],
    negative: NegativeSoaParams,
) {
    let edns = params.edns();
    let is_authoritative = true;
    let head = params.head(rcode, is_authoritative);
    let mut writer = ResponseWriter::new(out, query, head, params.limit, &edns);
    // If the chain does not fit, the response is truncated and needs no SOA.
    if let Some(owner) = write_chain(&mut writer, chain) {
        writer.soa(negative.soa(owner));
    }
    writer.finish(query, rcode, &edns);
}

/// Writes a response without records.
pub(crate) fn empty(
    out: &mut Vec<u8>,
    query: &Query<'_>,
    params: &ResponseParams<'_>,
    rcode: Rcode,
    authoritative: bool,
) {
    let edns = params.edns();
    let head = params.head(rcode, authoritative);
    ResponseWriter::new(out, query, head, params.limit, &edns).finish(query, rcode, &edns);
}

/// Writes the one HINFO that answers ANY (RFC 8482 §4.2).
pub(crate) fn any(out: &mut Vec<u8>, query: &Query<'_>, params: &ResponseParams<'_>) {
    // Type HINFO, class IN, 3,600 seconds, 9 octets: CPU "RFC8482", no OS.
    const RECORD: &[u8] = b"\x00\x0d\x00\x01\x00\x00\x0e\x10\x00\x09\x07RFC8482\x00";
    let edns = params.edns();
    let head = params.head(Rcode::NOERROR, true);
    let mut writer = ResponseWriter::new(out, query, head, params.limit, &edns);
    writer.record(Section::Answer, ResponseWriter::QNAME, RECORD);
    writer.finish(query, Rcode::NOERROR, &edns);
}

/// Overwrites the header flags of a message.
pub(crate) fn write_flags(message: &mut [u8], flags: Flags) {
    if let Some(octets) = message.get_mut(FLAGS_RANGE) {
        octets.copy_from_slice(&flags.0.to_be_bytes());
    }
}
