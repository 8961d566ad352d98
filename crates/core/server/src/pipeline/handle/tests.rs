mod client_lookup;
mod forwarding;
mod public_aliases;
mod updates;
mod zones;

use std::time::Duration;

use parking_lot::Mutex;
use portolan_corefile::fallthrough::Fallthrough;
use portolan_corefile::source::SourceDescription;
use portolan_corefile::unknown_action::UnknownNameAction;
use portolan_proto::{Class, Flags, Message, Name, Rdata, Rtype, Section};

use super::*;
use crate::testing::{
    EmptyAnswerStage, HOSTS, RecordingErrorLog, a, answer, block, cname, layer, name, query,
    query_with, received, routing, run_query, shared, table,
};
use crate::{
    LocalRecordLayer, QueryEvent, QueryLog, RuntimeServerBlock, ServerBlockComponents,
    ServerBlockTelemetry, SourceStartupProgress, Transport,
};

/// A query log that records the answering directive, response code and size of each query.
#[derive(Default)]
struct RecordingQueryLog(Mutex<Vec<(String, Option<Rcode>, usize)>>);

impl QueryLog for RecordingQueryLog {
    fn log(&self, event: &QueryEvent<'_>) {
        let entry = (
            event.answerer.name().to_owned(),
            event.rcode,
            event.response.len(),
        );
        self.0.lock().push(entry);
    }
}

/// Encodes an OPT record, without its owner name, with this EDNS version and a payload size
/// of 1232.
fn opt(version: u8) -> Vec<u8> {
    vec![0, 41, 4, 208, 0, version, 0, 0, 0, 0]
}

/// Returns the last octet of each address in a response.
fn addresses(message: &Message) -> Vec<u8> {
    message
        .records()
        .filter_map(|record| record.rdata().last().copied())
        .collect()
}

/// Returns the owner, TTL and MINIMUM of the SOA record in the authority section.
fn soa(message: &Message) -> (String, u32, Option<u32>) {
    let mut authorities = message
        .records()
        .filter(|record| record.section == Section::Authority);
    let record = authorities.next().unwrap();
    assert_eq!((record.rtype, authorities.count()), (Rtype::SOA, 0));
    (
        record.owner().unwrap().to_string(),
        record.ttl,
        record.soa_minimum(),
    )
}

#[test]
fn malformed_messages_are_ignored_or_get_a_bare_header() {
    let shared = shared(table(&[]));
    let routing = routing(block(vec![layer(0)]));
    let valid = query("x.test", Rtype::A);
    let with = |at: usize, octet: u8| {
        let mut message = valid.clone();
        message[at] = octet;
        message
    };
    for (message, flags) in [
        (Vec::new(), None),
        (valid[..11].to_vec(), None),
        (with(2, 0x81), None),
        // NOTIMP, opcode and RD echoed.
        (with(2, 0x11), Some([0x91, 4])),
        (with(2, 0x29), Some([0xa9, 4])),
        // FORMERR.
        (valid[..12].to_vec(), Some([0x81, 1])),
        (with(5, 0), Some([0x81, 1])),
        (with(5, 2), Some([0x81, 1])),
        (valid[..valid.len() - 1].to_vec(), Some([0x81, 1])),
    ] {
        let expected = flags.map(|[high, low]| vec![0, 7, high, low, 0, 0, 0, 0, 0, 0, 0, 0]);
        assert_eq!(
            answer(&shared, &routing, &message),
            expected,
            "{message:02x?}"
        );
    }
    assert_eq!(shared.families.malformed.get(), 9);
}

#[test]
fn a_name_outside_all_zones_is_refused() {
    let shared = shared(table(&[]));
    let zones = [(
        name("test"),
        Arc::new(RuntimeServerBlock::new(block(vec![layer(0)]))),
    )];
    let metrics = shared.families.block("dns://:54", "dropped", "");
    let routing = ListenerRouting::new(zones, Some(metrics));
    let response = run_query(&shared, &routing, "x.example", Rtype::A).unwrap();
    assert_eq!(response.rcode(), Rcode::REFUSED);
    assert_eq!(response.records().count(), 0);
    let response = run_query(&shared, &routing, "x.test", Rtype::A).unwrap();
    assert_eq!(response.rcode(), Rcode::NXDOMAIN);
}

#[test]
fn a_block_without_handlers_refuses() {
    let shared = shared(table(&[]));
    let response = run_query(&shared, &routing(block(Vec::new())), "x.test", Rtype::A).unwrap();
    assert_eq!(response.rcode(), Rcode::REFUSED);
}

#[test]
fn a_name_that_no_stage_answers_fails_and_is_logged() {
    let shared = shared(table(&[]));
    let errors = Arc::new(RecordingErrorLog::default());
    let passing = LocalRecordLayer {
        source: SourceDescription {
            fallthrough: Some(Fallthrough {
                zones: vec![Name::root()],
            }),
            ..layer(0).source
        },
        ..layer(0)
    };
    let hooks = ServerBlockTelemetry {
        errors: Some(Arc::clone(&errors) as Arc<_>),
        ..ServerBlockTelemetry::default()
    };
    let routing = routing(ServerBlockComponents {
        hooks,
        ..block(vec![passing])
    });
    let response = run_query(&shared, &routing, "X.test", Rtype::AAAA).unwrap();
    assert_eq!(response.rcode(), Rcode::SERVFAIL);
    assert_eq!(
        errors.lines(),
        ["x.test. AAAA: SERVFAIL: no next plugin found"]
    );
}

#[test]
fn hosts_decides_unknown_ptr_queries_when_no_stage_follows() {
    let reverse = "1.2.0.192.in-addr.arpa";
    let shared = shared(table(&[
        (0, "x.test", a(1)),
        (0, reverse, Rdata::Ptr(name("x.test"))),
    ]));
    let unknown = "99.2.0.192.in-addr.arpa";
    for (action, has_fallthrough, qname, rcode, error) in [
        (
            UnknownNameAction::NxDomain,
            false,
            reverse,
            Rcode::NOERROR,
            false,
        ),
        (
            UnknownNameAction::NxDomain,
            false,
            unknown,
            Rcode::NXDOMAIN,
            false,
        ),
        (
            UnknownNameAction::NoData,
            false,
            unknown,
            Rcode::NOERROR,
            false,
        ),
        (
            UnknownNameAction::Refused,
            false,
            unknown,
            Rcode::REFUSED,
            false,
        ),
        // RFC 8020 section 2: there are names below it.
        (
            UnknownNameAction::NxDomain,
            false,
            "192.in-addr.arpa",
            Rcode::NOERROR,
            false,
        ),
        (
            UnknownNameAction::ServFail,
            false,
            unknown,
            Rcode::SERVFAIL,
            true,
        ),
        (
            UnknownNameAction::NxDomain,
            true,
            unknown,
            Rcode::SERVFAIL,
            true,
        ),
    ] {
        let errors = Arc::new(RecordingErrorLog::default());
        let hosts = LocalRecordLayer {
            source: SourceDescription {
                // `hosts` handles PTR queries regardless of its zones.
                zones: vec![name("test")],
                kind: HOSTS,
                fallthrough: if has_fallthrough {
                    Some(Fallthrough {
                        zones: vec![Name::root()],
                    })
                } else {
                    None
                },
                ..layer(0).source
            },
            unknown: action,
            ..layer(0)
        };
        let hooks = ServerBlockTelemetry {
            errors: Some(Arc::clone(&errors) as Arc<_>),
            ..ServerBlockTelemetry::default()
        };
        let routing = routing(ServerBlockComponents {
            hooks,
            ..block(vec![hosts])
        });
        let response = run_query(&shared, &routing, qname, Rtype::PTR).unwrap();
        assert_eq!(response.rcode(), rcode, "{action:?} {qname}");
        assert_eq!(!errors.lines().is_empty(), error, "{action:?} {qname}");
    }
}

#[test]
fn another_version_of_edns_is_refused_before_anything_else() {
    let shared = shared(table(&[(0, "x.test", a(1))]));
    let block = Arc::new(RuntimeServerBlock::new(block(vec![layer(0)])));
    let routing = ListenerRouting::new([(name("test"), block)], None);
    for (qname, qtype, class) in [
        ("x.test", Rtype::A, Class::IN),
        ("x.test", Rtype::AXFR, Class::IN),
        ("x.test", Rtype::A, Class(3)),
        ("x.example", Rtype::A, Class::IN),
    ] {
        let message = query_with(qname, qtype, class, &opt(1));
        let response = Message::parse(answer(&shared, &routing, &message).unwrap()).unwrap();
        assert_eq!(response.rcode(), Rcode::BADVERS, "{qname} {qtype} {class}");
        assert!(response.has_edns());
        assert_eq!(response.records().count(), 0);
    }
}

#[test]
fn a_response_has_an_opt_if_the_query_has_one() {
    let shared = shared(table(&[(0, "x.test", a(1))]));
    let routing = routing(block(vec![layer(0)]));
    for (message, expected) in [
        (query("x.test", Rtype::A), false),
        (query_with("x.test", Rtype::A, Class::IN, &opt(0)), true),
        (query("y.test", Rtype::A), false),
        (query_with("y.test", Rtype::A, Class::IN, &opt(0)), true),
    ] {
        let response = Message::parse(answer(&shared, &routing, &message).unwrap()).unwrap();
        assert_eq!(response.has_edns(), expected);
    }
}

#[test]
fn the_question_is_echoed_octet_by_octet() {
    let shared = shared(table(&[(0, "www.test", a(1))]));
    let routing = routing(block(vec![layer(0)]));
    let message = query("wWw.TeSt", Rtype::A);
    let response = answer(&shared, &routing, &message).unwrap();
    assert_eq!(response[12..message.len()], message[12..]);
}

#[test]
fn unknown_chaos_names_fail_and_other_classes_are_refused() {
    let shared = shared(table(&[]));
    let routing = routing(ServerBlockComponents {
        early_stages: vec![Arc::new(EmptyAnswerStage(|query| {
            query.qname.to_name() == name("version.bind")
        }))],
        ..block(vec![])
    });
    for (name, class, expected) in [
        ("version.bind", Class::CH, Rcode::NOERROR),
        ("other.bind", Class::CH, Rcode::SERVFAIL),
        ("other.bind", Class(4), Rcode::REFUSED),
    ] {
        let message = query_with(name, Rtype::TXT, class, &[]);
        let response = Message::parse(answer(&shared, &routing, &message).unwrap()).unwrap();
        assert_eq!(response.rcode(), expected, "{name} {class}");
    }
}

#[test]
fn zone_transfers_and_other_classes_are_refused() {
    let shared = shared(table(&[(0, "x.test", a(1))]));
    let routing = routing(ServerBlockComponents {
        late_stages: vec![Arc::new(EmptyAnswerStage(|_| true))],
        ..block(vec![layer(0)])
    });
    for (qtype, class) in [
        (Rtype::AXFR, Class::IN),
        (Rtype::IXFR, Class::IN),
        (Rtype::A, Class(3)),
        (Rtype::TXT, Class(3)),
        (Rtype::A, Class(255)),
    ] {
        let message = query_with("x.test", qtype, class, &[]);
        let response = Message::parse(answer(&shared, &routing, &message).unwrap()).unwrap();
        assert_eq!(response.rcode(), Rcode::REFUSED, "{qtype} {class}");
        assert_eq!(response.records().count(), 0);
    }
}

#[test]
fn a_known_name_is_answered_authoritatively_with_rotation() {
    let rows = [
        (0, "x.test", a(1)),
        (0, "x.test", a(2)),
        (0, "x.test", a(3)),
    ];
    let shared = shared(table(&rows));
    let routing = routing(block(vec![layer(0)]));
    let turns: Vec<Vec<u8>> = (0..4)
        .map(|_| {
            let response = run_query(&shared, &routing, "x.test", Rtype::A).unwrap();
            assert!(
                response
                    .flags()
                    .has(Flags::AUTHORITATIVE | Flags::RECURSION_DESIRED)
            );
            addresses(&response)
        })
        .collect();
    assert_eq!(turns, [[1, 2, 3], [2, 3, 1], [3, 1, 2], [1, 2, 3]]);
}

#[test]
fn both_address_families_rotate_when_queried_alternately() {
    let v6 = |last: u16| Rdata::Aaaa([0x2001, 0xdb8, 0, 0, 0, 0, 0, last].into());
    let rows = [
        (0, "x.test", a(1)),
        (0, "x.test", a(2)),
        (0, "x.test", v6(1)),
        (0, "x.test", v6(2)),
    ];
    let shared = shared(table(&rows));
    let routing = routing(block(vec![layer(0)]));
    let mut first = [Vec::new(), Vec::new()];
    for _ in 0..4 {
        for (qtype, first) in [Rtype::A, Rtype::AAAA].into_iter().zip(&mut first) {
            let response = run_query(&shared, &routing, "x.test", qtype).unwrap();
            first.push(addresses(&response)[0]);
        }
    }
    assert_eq!(first, [[1, 2, 1, 2], [1, 2, 1, 2]]);
}

#[test]
fn a_type_that_a_known_name_lacks_is_nodata_with_a_soa() {
    let shared = shared(table(&[(0, "x.test", a(1))]));
    for (zones, apex) in [
        (vec![Name::root()], "x.test."),
        (vec![name("test")], "test."),
    ] {
        let routing = routing(block(vec![LocalRecordLayer {
            source: SourceDescription {
                zones,
                ..layer(0).source
            },
            ..layer(0)
        }]));
        for qtype in [Rtype::AAAA, Rtype::TXT, Rtype::SOA, Rtype(65280)] {
            let response = run_query(&shared, &routing, "x.test", qtype).unwrap();
            assert_eq!(response.rcode(), Rcode::NOERROR);
            assert!(response.flags().has(Flags::AUTHORITATIVE));
            assert_eq!(soa(&response), (apex.to_owned(), 30, Some(30)));
            assert_eq!(response.records().count(), 1);
        }
    }
}

#[test]
fn any_is_answered_with_one_hinfo() {
    let shared = shared(table(&[(0, "x.test", a(1)), (0, "x.test", a(2))]));
    let routing = routing(block(vec![layer(0)]));
    let response = run_query(&shared, &routing, "x.test", Rtype::ANY).unwrap();
    let types: Vec<Rtype> = response.records().map(|record| record.rtype).collect();
    assert_eq!(types, [Rtype::HINFO]);
}

#[test]
fn an_unknown_name_is_treated_as_configured() {
    let shared = shared(table(&[(0, "a.b.test", a(1))]));
    let log = Arc::new(RecordingQueryLog::default());
    for (action, qname, expected) in [
        (UnknownNameAction::Drop, "x.test", None),
        (
            UnknownNameAction::NxDomain,
            "x.test",
            Some((Rcode::NXDOMAIN, true)),
        ),
        (
            UnknownNameAction::NxDomain,
            "b.test",
            Some((Rcode::NOERROR, true)),
        ),
        (
            UnknownNameAction::NoData,
            "x.test",
            Some((Rcode::NOERROR, true)),
        ),
        (
            UnknownNameAction::Refused,
            "x.test",
            Some((Rcode::REFUSED, false)),
        ),
        (
            UnknownNameAction::ServFail,
            "x.test",
            Some((Rcode::SERVFAIL, false)),
        ),
    ] {
        let local = vec![LocalRecordLayer {
            unknown: action,
            ..layer(0)
        }];
        let hooks = ServerBlockTelemetry {
            log: Some(Arc::clone(&log) as Arc<_>),
            ..ServerBlockTelemetry::default()
        };
        let routing = routing(ServerBlockComponents {
            hooks,
            ..block(local)
        });
        let response = run_query(&shared, &routing, qname, Rtype::A);
        let found = response.as_ref().map(|response| {
            assert_eq!(
                response.flags().has(Flags::AUTHORITATIVE),
                expected.unwrap().1
            );
            (
                response.rcode(),
                response.records().any(|record| record.rtype == Rtype::SOA),
            )
        });
        assert_eq!(found, expected, "{action:?} {qname}");
    }
    let log = log.0.lock();
    assert_eq!(log.len(), 6);
    assert_eq!(log[0], ("hosts".to_owned(), None, 0));
}

#[test]
fn a_cname_answer_includes_its_target_records() {
    let rows = [
        (0, "www.test", cname("host.test")),
        (0, "host.test", a(7)),
        (0, "out.test", cname("elsewhere.example")),
    ];
    let shared = shared(table(&rows));
    let routing = routing(block(vec![layer(0)]));
    let response = run_query(&shared, &routing, "www.test", Rtype::A).unwrap();
    let answers: Vec<(String, Rtype)> = response
        .records()
        .map(|record| (record.owner().unwrap().to_string(), record.rtype))
        .collect();
    let owned = |owner: &str, rtype| (owner.to_owned(), rtype);
    assert_eq!(
        answers,
        [
            owned("www.test.", Rtype::CNAME),
            owned("host.test.", Rtype::A)
        ]
    );

    // There is no upstream for the target, so the answer is just the CNAME.
    let response = run_query(&shared, &routing, "out.test", Rtype::A).unwrap();
    let types: Vec<Rtype> = response.records().map(|record| record.rtype).collect();
    assert_eq!(
        (response.rcode(), types),
        (Rcode::NOERROR, vec![Rtype::CNAME])
    );
}

#[test]
fn the_soa_after_a_cname_belongs_to_its_target() {
    let rows = [
        (0, "www.test", cname("host.b.example")),
        (0, "host.b.example", a(7)),
    ];
    let shared = shared(table(&rows));
    for (zones, apex) in [
        (vec![Name::root()], "host.b.example."),
        (
            vec![name("test"), name("b.example"), name("example")],
            "b.example.",
        ),
    ] {
        let routing = routing(block(vec![LocalRecordLayer {
            source: SourceDescription {
                zones,
                ..layer(0).source
            },
            ..layer(0)
        }]));
        let response = run_query(&shared, &routing, "www.test", Rtype::AAAA).unwrap();
        assert_eq!(soa(&response), (apex.to_owned(), 30, Some(30)));
        assert_eq!(response.records().count(), 2);
    }
}

#[test]
fn a_cname_loop_fails_and_is_counted() {
    let rows = [
        (0, "a.test", cname("b.test")),
        (0, "b.test", cname("a.test")),
    ];
    let shared = shared(table(&rows));
    let routing = routing(block(vec![layer(0)]));
    let response = run_query(&shared, &routing, "a.test", Rtype::A).unwrap();
    assert_eq!(response.rcode(), Rcode::SERVFAIL);
    assert_eq!(shared.families.cname_loops.get(), 1);
}

#[test]
fn responses_fit_the_transport() {
    let rows: Vec<_> = (0..=127).map(|last| (0, "x.test", a(last))).collect();
    let shared = shared(table(&rows));
    let routing = routing(block(vec![layer(0)]));
    let large = [0, 41, 16, 0, 0, 0, 0, 0, 0, 0];
    for (message, transport, limit) in [
        (query("x.test", Rtype::A), Transport::Udp, 512),
        (
            query_with("x.test", Rtype::A, Class::IN, &opt(0)),
            Transport::Udp,
            1232,
        ),
        (
            query_with("x.test", Rtype::A, Class::IN, &large),
            Transport::Udp,
            1232,
        ),
        (query("x.test", Rtype::A), Transport::Tcp, 65_535),
    ] {
        let mut out = Vec::new();
        let step = handle(
            &shared,
            &routing,
            &shared.table.load(),
            &received(&message, transport),
            &mut out,
            &mut None,
            None,
        );
        assert!(matches!(step, MessageDisposition::Respond));
        let whole = transport == Transport::Tcp;
        assert!(
            out.len() <= limit && (whole || out.len() + 16 > limit),
            "{}",
            out.len()
        );
        let response = Message::parse(out).unwrap();
        assert_eq!(response.flags().has(Flags::TRUNCATED), !whole);
        assert_eq!(response.records().count() == 128, whole);
    }
}

#[test]
fn keepalive_is_returned_only_over_tcp_and_on_request() {
    let shared = shared(table(&[(0, "x.test", a(1))]));
    let routing = routing(block(vec![layer(0)]));
    let asking = [0, 41, 4, 208, 0, 0, 0, 0, 0, 4, 0, 11, 0, 0];
    let keepalive = [0, 11, 0, 2, 0, 100];
    for (opt, transport, expected) in [
        (&asking[..], Transport::Tcp, true),
        (&asking[..], Transport::Udp, false),
        (&opt(0)[..], Transport::Tcp, false),
    ] {
        let message = query_with("x.test", Rtype::A, Class::IN, opt);
        let mut out = Vec::new();
        handle(
            &shared,
            &routing,
            &shared.table.load(),
            &received(&message, transport),
            &mut out,
            &mut None,
            None,
        );
        assert_eq!(
            out.ends_with(&keepalive),
            expected,
            "{transport:?} {out:02x?}"
        );
    }
}

#[test]
fn a_query_with_a_snapshot_older_than_startup_is_retried() {
    let shared = shared(table(&[]));
    let now = tokio::time::Instant::now();
    let startup = SourceStartupProgress::begin(now + Duration::from_mins(1));
    let routing = routing(ServerBlockComponents {
        startup: startup.clone(),
        ..block(vec![layer(0)])
    });
    let message = query("x.test", Rtype::A);
    let ask = |received| {
        let snapshot = shared.table.load();
        let out = &mut Vec::new();
        handle(
            &shared, &routing, &snapshot, &received, out, &mut None, None,
        )
    };
    let before = received(&message, Transport::Udp);
    // All sources have finished loading, but their records are not in this query's snapshot.
    startup.finish();
    assert!(matches!(ask(before), MessageDisposition::Resolve(_)));
    let after = received(&message, Transport::Udp);
    assert!(matches!(ask(after), MessageDisposition::Respond));
}
