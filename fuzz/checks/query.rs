//! Checks client queries: each is parsed or rejected, and is answered within the size limit.

use portolan_proto::{
    EdnsReply, ExtendedDnsError, FastPathQuery, HEADER_LEN, Message, NegativeSoa, Qname, Query,
    QueryReadError, Rcode, Rdata, ResponseHeader, ResponseWriter, Rrset, Section,
};

/// Parses a client query and writes a response.
pub(crate) fn check(octets: &[u8]) {
    let mut qname = Qname::default();
    if let Some(simple) = FastPathQuery::read(octets, &mut qname) {
        agree(&simple, qname, octets);
    }
    let mut out = Vec::new();
    match Query::read(octets) {
        Ok(query) => answer(&mut out, &query),
        Err(QueryReadError::Answer { id, flags, rcode }) => {
            ResponseWriter::header_only(&mut out, id, flags, rcode);
            assert_eq!(out.len(), HEADER_LEN);
        }
        Err(QueryReadError::Ignore) => return,
    }
    // A response must never parse as a query, or two servers could answer each other forever.
    assert!(matches!(Query::read(&out), Err(QueryReadError::Ignore)));
}

/// Checks that the fast path and the general path parse a query identically.
fn agree(simple: &FastPathQuery<'_>, qname: Qname, octets: &[u8]) {
    let query = Query::read(octets).expect("what is ordinary is a query");
    assert_eq!(qname, query.qname);
    assert_eq!((simple.id, simple.flags), (query.id, query.flags));
    assert_eq!(simple.qtype, query.qtype);
    assert_eq!(simple.question, query.question);
    assert_eq!(simple.dnssec_ok(), query.dnssec_ok());
    assert_eq!(simple.opt.is_some(), query.edns.is_some());
    let opt = if query.edns.is_some() { 11 } else { 0 };
    let rest = HEADER_LEN + query.question.len() + opt;
    assert_eq!(simple.record_space(1232), query.udp_limit(1232) - rest);
}

/// Writes a response with aliases, addresses, a SOA and EDNS options, and checks that it parses.
fn answer(out: &mut Vec<u8>, query: &Query<'_>) {
    assert_eq!(query.qname.to_name().as_wire(), query.qname.as_wire());
    assert!(query.qname.to_string().ends_with('.'));
    let limit = query.udp_limit(1232);
    assert!((512..=1232).contains(&limit));
    let edns = EdnsReply {
        udp_payload: 1232,
        ede: Some((ExtendedDnsError::NOT_READY, "the server is starting")),
        tcp_keepalive: Some(300),
        nsid: None,
        compact_ok: false,
    };
    let head = ResponseHeader::new(Rcode::BADVERS);
    let values = [
        Rdata::A([192, 0, 2, 1].into()),
        Rdata::A([192, 0, 2, 2].into()),
    ];
    let alias = Rdata::Cname(query.qname.to_name());
    let alias = Rrset::encode([&alias], 60).expect("a set of one");
    let addresses = Rrset::encode(&values, 60).expect("a set of two");
    let mut writer = ResponseWriter::new(out, query, head, limit, &edns);
    let target = writer.record(Section::Answer, ResponseWriter::QNAME, alias.record(0));
    for record in addresses.rotated(usize::from(query.id)) {
        target.and_then(|target| writer.record(Section::Answer, target, record));
    }
    writer.soa(NegativeSoa {
        apex: ResponseWriter::QNAME,
        apex_length: query.qname.as_wire().len(),
        serial: 1,
        negative_ttl: 5,
    });
    writer.finish(query, head.rcode, &edns);
    assert!(out.len() <= limit);
    let message = Message::parse(out.clone()).expect("we read what we write");
    assert!(message.records().all(|record| record.owner().is_some()));
    assert_eq!(message.has_edns(), query.edns.is_some());
}
