//! Checks UPDATE messages: an accepted one means the same without compression, and can be answered.

use portolan_proto::{
    EdnsReply, ExtendedDnsError, Message, Opcode, Query, Rcode, ResponseHeader, ResponseWriter,
    Rtype, UpdateMessage,
};

/// Parses an update, and returns whether it is well-formed.
pub(crate) fn check(octets: &[u8]) -> bool {
    if let Ok(query) = Query::read_update(octets) {
        check_response(&query);
    }
    let Ok(update) = UpdateMessage::read(octets) else {
        return false;
    };
    assert!(Query::read(octets).is_err(), "an update is also a query");
    // A pointer that remained in the data would now be invalid, or be replaced with another name.
    assert_eq!(UpdateMessage::read(&encode(&update)).as_ref(), Ok(&update));
    assert!(UpdateMessage::read(&octets[..octets.len() - 1]).is_err());
    true
}

/// Checks that a refusal fits the size limit, and would not be taken for another update.
fn check_response(query: &Query<'_>) {
    let edns = EdnsReply {
        udp_payload: 1232,
        ede: Some((ExtendedDnsError::PROHIBITED, "the update is not signed")),
        tcp_keepalive: None,
        nsid: None,
        compact_ok: false,
    };
    let head = ResponseHeader::new(Rcode::REFUSED);
    let limit = query.udp_limit(1232);
    let mut out = Vec::new();
    ResponseWriter::new(&mut out, query, head, limit, &edns).finish(query, head.rcode, &edns);
    assert!(out.len() <= limit);
    assert!(Query::read_update(&out).is_err());
    let response = Message::parse(out).expect("the response is well-formed");
    assert_eq!(response.flags().opcode(), Opcode::UPDATE);
    assert_eq!(response.rcode(), Rcode::REFUSED);
}

/// Encodes an update without compression.
fn encode(update: &UpdateMessage) -> Vec<u8> {
    let number = |count: usize| u16::try_from(count).expect("the number fits its field");
    let counts = [&update.prerequisites, &update.updates].map(|records| number(records.len()));
    let header = [0, 0x2800, 1, counts[0], counts[1], 0];
    let mut message = header.map(u16::to_be_bytes).concat();
    message.extend(update.zone.as_wire());
    message.extend(Rtype::SOA.0.to_be_bytes());
    message.extend(update.zone_class.0.to_be_bytes());
    for record in update.prerequisites.iter().chain(&update.updates) {
        message.extend(record.owner.as_wire());
        message.extend(record.rtype.0.to_be_bytes());
        message.extend(record.class.0.to_be_bytes());
        message.extend(record.ttl.to_be_bytes());
        message.extend(number(record.rdata.len()).to_be_bytes());
        message.extend(&record.rdata);
    }
    message
}
