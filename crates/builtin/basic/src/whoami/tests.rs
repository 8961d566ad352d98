use portolan_proto::{Message, Query};

use super::*;
use crate::testing::{name, query, request};

fn respond(qname: &str, qtype: Rtype, transport: Transport) -> Message {
    let octets = query(qname, qtype);
    let query = Query::read(&octets).unwrap();
    let request = DnsRequest {
        transport,
        ..request(&query)
    };
    match WhoamiStage.answer(&request) {
        QueryStageResult::Reply(reply, None) => reply.to_message(query.question).unwrap(),
        other => panic!("{other:?}"),
    }
}

#[test]
fn whoami_returns_the_client_address_and_port() {
    for (transport, service) in [
        (Transport::Udp, "_udp.x.test."),
        (Transport::Tcp, "_tcp.x.test."),
    ] {
        let response = respond("x.test", Rtype::MX, transport);
        assert!(response.flags().has(Flags::AUTHORITATIVE));
        let records: Vec<_> = response
            .records()
            .map(|record| {
                (
                    record.section,
                    record.owner().unwrap(),
                    record.rdata().to_vec(),
                )
            })
            .collect();
        // Priority 0, weight 0, port 4000, no target.
        let port = vec![0, 0, 0, 0, 0x0f, 0xa0, 0];
        assert_eq!(
            records,
            [
                (Section::Additional, name("x.test"), vec![127, 0, 0, 1]),
                (Section::Additional, name(service), port),
            ]
        );
    }
}

#[test]
fn whoami_leaves_out_a_service_name_that_is_too_long() {
    let labels = [
        &"a".repeat(61),
        &"a".repeat(63),
        &"a".repeat(63),
        &"a".repeat(62),
    ];
    let longest = labels.map(String::as_str).join(".");
    let response = respond(&longest, Rtype::A, Transport::Udp);
    assert_eq!(response.records().count(), 1);
}
