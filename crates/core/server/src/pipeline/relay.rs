//! Writing of upstream responses for clients.
//!
//! The client gets the upstream's response code, flags and records, including those of unknown
//! types. Only the following changes:
//!
//! - A response that is too long for UDP is compressed, and then truncated. A signed answer loses
//!   whole RRsets. Any other loses single records, so that a client without TCP gets as many
//!   addresses as possible.
//! - The OPT record is this server's own, with at most one of the upstream's extended errors.
//! - AD is passed only to clients that set DO or AD (RFC 6840 §5.8). RA is set even if the upstream
//!   answers authoritatively.
//! - The cache limits the TTLs and counts them down.

use portolan_forward::CacheHit;
use portolan_proto::{
    ExtendedDnsError, Flags, Message, Query, Rcode, ResponseHeader, ResponseWriter,
};

use crate::pipeline::writer::ResponseParams;

/// Writes an upstream's response with the client's ID and question, and returns the response code.
pub(crate) fn write(
    out: &mut Vec<u8>,
    query: &Query<'_>,
    params: &ResponseParams<'_>,
    message: &Message,
    ede: Option<ExtendedDnsError>,
) -> Rcode {
    let params = ede.map_or(*params, |ede| params.with_ede(ede, ""));
    let head = relayed_header(query, message);
    ResponseWriter::relay(out, query, head, message, params.limit, &params.edns());
    head.rcode
}

/// Writes a cached response as [`write()`] does, without copying it first. No TTL exceeds
/// `max_ttl`. Returns the response code.
pub(crate) fn write_cached(
    out: &mut Vec<u8>,
    query: &Query<'_>,
    params: &ResponseParams<'_>,
    hit: &CacheHit,
    max_ttl: u32,
) -> Rcode {
    let message = hit.message();
    let params = hit.ede().map_or(*params, |ede| params.with_ede(ede, ""));
    let head = relayed_header(query, message);
    let message = (message, |ttl| hit.ttl(ttl).min(max_ttl));
    ResponseWriter::relay_cached(out, query, head, message, params.limit, &params.edns());
    head.rcode
}

/// Returns the header for a relayed response. RA is copied from the upstream (RFC 5625 §4.1),
/// except that it is set for an authoritative upstream, because this server also resolves other
/// names.
fn relayed_header(query: &Query<'_>, message: &Message) -> ResponseHeader {
    let authoritative = message.flags().has(Flags::AUTHORITATIVE);
    ResponseHeader {
        rcode: rcode_for_client(message.rcode(), query),
        authoritative,
        recursion_available: authoritative || message.flags().has(Flags::RECURSION_AVAILABLE),
        authentic_data: passes_authentic_data(query, message),
    }
}

/// Returns whether to set the AD flag, which is the case if the upstream set it and the client
/// requested it (RFC 6840 §5.8).
fn passes_authentic_data(query: &Query<'_>, message: &Message) -> bool {
    let wanted = query.dnssec_ok() || query.flags.has(Flags::AUTHENTIC_DATA);
    wanted && message.flags().has(Flags::AUTHENTIC_DATA)
}

/// Returns `rcode`, or SERVFAIL if it is an extended code and the client does not use EDNS.
fn rcode_for_client(rcode: Rcode, query: &Query<'_>) -> Rcode {
    if rcode.0 > 15 && query.edns.is_none() {
        Rcode::SERVFAIL
    } else {
        rcode
    }
}

#[cfg(test)]
mod tests {
    use portolan_proto::{Class, Rdata, Rrset, Rtype};

    use super::*;
    use crate::testing::{query, query_with};

    fn params_with_limit(limit: usize) -> ResponseParams<'static> {
        ResponseParams {
            nsid: None,
            compact_ok: false,
            limit,
            recursion_available: true,
            tcp_keepalive: None,
            ede: None,
        }
    }

    /// Builds an upstream response for `qname` with `flags` and one record for each address.
    fn message(qname: &str, flags: u16, addresses: &[Rdata]) -> Message {
        let mut wire = query(qname, Rtype::A);
        wire[2..4].copy_from_slice(&(Flags::RESPONSE | flags).to_be_bytes());
        wire[7] = u8::try_from(addresses.len()).unwrap();
        for address in addresses {
            wire.extend_from_slice(&[0xc0, 12]);
            let set = Rrset::encode([address], 300).unwrap();
            wire.extend_from_slice(set.record(0));
        }
        Message::parse(wire).unwrap()
    }

    /// Encodes an OPT record, without its owner name, with or without the DO bit.
    fn opt(dnssec_ok: bool) -> Vec<u8> {
        vec![0, 41, 4, 208, 0, 0, u8::from(dnssec_ok) << 7, 0, 0, 0]
    }

    #[test]
    fn a_relayed_response_has_the_clients_id_and_question() {
        let octets = query("X.test", Rtype::A);
        let query = Query::read(&octets).unwrap();
        let upstream = message("x.test", Flags::AUTHORITATIVE, &[crate::testing::a(1)]);
        let mut out = Vec::new();
        let rcode = write(&mut out, &query, &params_with_limit(512), &upstream, None);
        assert_eq!(rcode, Rcode::NOERROR);
        assert_eq!(out[12..octets.len()], octets[12..]);
        let response = Message::parse(out).unwrap();
        assert_eq!(response.id(), query.id);
        assert!(
            response
                .flags()
                .has(Flags::AUTHORITATIVE | Flags::RECURSION_AVAILABLE)
        );
        assert_eq!(response.records().next().unwrap().rdata(), [192, 0, 2, 1]);
    }

    #[test]
    fn ra_is_copied_unless_the_upstream_is_authoritative() {
        let octets = query("x.test", Rtype::A);
        let query = Query::read(&octets).unwrap();
        let resolves = Flags::RECURSION_AVAILABLE;
        for (flags, expected) in [
            (0, false),
            (resolves, true),
            (Flags::AUTHORITATIVE, true),
            (Flags::AUTHORITATIVE | resolves, true),
        ] {
            let mut out = Vec::new();
            let upstream = message("x.test", flags, &[]);
            write(&mut out, &query, &params_with_limit(512), &upstream, None);
            let flags = Message::parse(out).unwrap().flags();
            assert_eq!(flags.has(resolves), expected);
        }
    }

    #[test]
    fn ad_is_set_only_on_request() {
        let plain = query("x.test", Rtype::A);
        let mut wanting = plain.clone();
        wanting[3] |= 0x20;
        let secure = query_with("x.test", Rtype::A, Class::IN, &opt(true));
        let edns = query_with("x.test", Rtype::A, Class::IN, &opt(false));
        for (octets, upstream_ad, expected) in [
            (&plain, true, false),
            (&edns, true, false),
            (&wanting, true, true),
            (&secure, true, true),
            (&secure, false, false),
        ] {
            let query = Query::read(octets).unwrap();
            let upstream = message(
                "x.test",
                if upstream_ad {
                    Flags::AUTHENTIC_DATA
                } else {
                    0
                },
                &[],
            );
            let mut out = Vec::new();
            write(&mut out, &query, &params_with_limit(512), &upstream, None);
            let flags = Message::parse(out).unwrap().flags();
            assert_eq!(flags.has(Flags::AUTHENTIC_DATA), expected);
        }
    }

    #[test]
    fn an_extended_error_goes_to_clients_with_edns() {
        for (opt, expected) in [
            (opt(false), Some(ExtendedDnsError::STALE_ANSWER)),
            (Vec::new(), None),
        ] {
            let octets = query_with("www.test", Rtype::A, Class::IN, &opt);
            let query = Query::read(&octets).unwrap();
            let mut out = Vec::new();
            let ede = Some(ExtendedDnsError::STALE_ANSWER);
            let upstream = message("www.test", 0, &[]);
            write(&mut out, &query, &params_with_limit(512), &upstream, ede);
            assert_eq!(Message::parse(out).unwrap().ede(), expected);
        }
    }
}
