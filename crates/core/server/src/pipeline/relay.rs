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
    ExtendedDnsError, Flags, Message, Query, Rcode, ResponseHeader, ResponseWriter, Rrset,
    RrsetRef, Section,
};

use crate::pipeline::writer::{ResponseParams, truncate_to_limit, write_chain};

/// Writes an upstream's response with the client's ID and question, and returns the response code.
pub(crate) fn write(
    out: &mut Vec<u8>,
    query: &Query<'_>,
    params: &ResponseParams<'_>,
    message: &Message,
    ede: Option<ExtendedDnsError>,
) -> Rcode {
    let params = ede.map_or(*params, |ede| params.with_ede(ede, ""));
    let head = head(query, message);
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
    let head = head(query, message);
    let (limit, message) = (params.limit, (message, |ttl| hit.ttl(ttl).min(max_ttl)));
    ResponseWriter::relay_cached(out, query, head, message, limit, &params.edns());
    head.rcode
}

/// Writes local CNAMEs followed by an upstream's response for their target. Returns the response
/// code, which is that of the last name (RFC 6604 §3).
pub(crate) fn write_after_cnames(
    out: &mut Vec<u8>,
    query: &Query<'_>,
    params: &ResponseParams<'_>,
    chain: &[Rrset],
    message: &Message,
    ede: Option<ExtendedDnsError>,
) -> Rcode {
    let rcode = representable(message.rcode(), query);
    let params = ede.map_or(*params, |ede| params.with_ede(ede, ""));
    let edns = params.edns();
    let head = params.head(rcode, true);
    let mut writer = ResponseWriter::new(out, query, head, usize::MAX, &edns);
    let chain: Vec<RrsetRef<'_>> = chain.iter().map(Rrset::borrowed).collect();
    write_chain(&mut writer, &chain);
    if message.flags().has(Flags::TRUNCATED) {
        writer.truncate();
    }
    for record in message
        .records()
        .filter(|record| record.section != Section::Additional)
    {
        if let (Some(owner), Some(rdata)) = (record.owner(), record.expanded_rdata()) {
            writer.named_record(record.section, &owner, record.rtype, record.ttl, &rdata);
        }
    }
    writer.finish(query, rcode, &edns);
    truncate_to_limit(out, query, &params, head);
    rcode
}

/// Returns the header for a relayed response. RA is copied from the upstream (RFC 5625 §4.1),
/// except that it is set for an authoritative upstream, because this server also resolves other
/// names.
fn head(query: &Query<'_>, message: &Message) -> ResponseHeader {
    let authoritative = message.flags().has(Flags::AUTHORITATIVE);
    ResponseHeader {
        rcode: representable(message.rcode(), query),
        authoritative,
        recursion_available: authoritative || message.flags().has(Flags::RECURSION_AVAILABLE),
        authentic_data: authentic(query, message),
    }
}

/// Returns whether to set the AD flag, which is the case if the upstream set it and the client
/// requested it (RFC 6840 §5.8).
fn authentic(query: &Query<'_>, message: &Message) -> bool {
    let wanted = query.dnssec_ok() || query.flags.has(Flags::AUTHENTIC_DATA);
    wanted && message.flags().has(Flags::AUTHENTIC_DATA)
}

/// Returns `rcode`, or SERVFAIL if it is an extended code and the client does not use EDNS.
fn representable(rcode: Rcode, query: &Query<'_>) -> Rcode {
    if rcode.0 > 15 && query.edns.is_none() {
        Rcode::SERVFAIL
    } else {
        rcode
    }
}

#[cfg(test)]
mod tests {
    use portolan_proto::{Class, Rdata, Rtype};

    use super::*;
    use crate::testing::{cname, query, query_with};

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
    fn after_an_alias_the_code_and_the_records_of_its_target_follow() {
        let octets = query("www.test", Rtype::A);
        let query = Query::read(&octets).unwrap();
        let chain = [Rrset::encode([&cname("host.example")], 60).unwrap()];
        for (upstream, rcode, truncated) in [
            (
                message("host.example", 0, &[crate::testing::a(1)]),
                Rcode::NOERROR,
                false,
            ),
            (message("host.example", 3, &[]), Rcode::NXDOMAIN, false),
            (
                message("host.example", Flags::TRUNCATED, &[]),
                Rcode::NOERROR,
                true,
            ),
        ] {
            let records = upstream.records().count();
            let mut out = Vec::new();
            let given = write_after_cnames(
                &mut out,
                &query,
                &params_with_limit(512),
                &chain,
                &upstream,
                None,
            );
            let response = Message::parse(out).unwrap();
            assert_eq!((given, response.rcode()), (rcode, rcode));
            assert_eq!(response.flags().has(Flags::TRUNCATED), truncated);
            assert_eq!(response.records().count(), 1 + records);
            let last = response
                .records()
                .last()
                .unwrap()
                .owner()
                .unwrap()
                .to_string();
            assert_eq!(
                last,
                if records == 0 {
                    "www.test."
                } else {
                    "host.example."
                }
            );
        }
    }

    #[test]
    fn after_an_alias_there_are_as_many_addresses_as_fit() {
        let octets = query("www.test", Rtype::A);
        let query = Query::read(&octets).unwrap();
        let target = "host.production.example";
        let chain = [Rrset::encode([&cname(target)], 60).unwrap()];
        for (addresses, fitting) in [(20, 20), (40, 28)] {
            let addresses: Vec<Rdata> = (1..=addresses).map(crate::testing::a).collect();
            let upstream = message(target, 0, &addresses);
            let mut out = Vec::new();
            write_after_cnames(
                &mut out,
                &query,
                &params_with_limit(512),
                &chain,
                &upstream,
                None,
            );
            // 26 octets of header and question, 37 of the alias, 16 of an address.
            assert_eq!(out.len(), 26 + 37 + 16 * fitting);
            let response = Message::parse(out).unwrap();
            let is_cut = fitting < addresses.len();
            assert_eq!(response.flags().has(Flags::TRUNCATED), is_cut);
            assert_eq!(response.records().count(), 1 + fitting);
        }
    }

    #[test]
    fn an_extended_error_goes_to_clients_with_edns() {
        let chain = [Rrset::encode([&cname("host.example")], 60).unwrap()];
        for (opt, expected) in [
            (opt(false), Some(ExtendedDnsError::STALE_ANSWER)),
            (Vec::new(), None),
        ] {
            let octets = query_with("www.test", Rtype::A, Class::IN, &opt);
            let query = Query::read(&octets).unwrap();
            let (mut plain, mut chained) = (Vec::new(), Vec::new());
            let ede = Some(ExtendedDnsError::STALE_ANSWER);
            let upstream = message("www.test", 0, &[]);
            write(&mut plain, &query, &params_with_limit(512), &upstream, ede);
            let upstream = message("host.example", 0, &[]);
            write_after_cnames(
                &mut chained,
                &query,
                &params_with_limit(512),
                &chain,
                &upstream,
                ede,
            );
            for out in [plain, chained] {
                assert_eq!(Message::parse(out).unwrap().ede(), expected);
            }
        }
    }
}
