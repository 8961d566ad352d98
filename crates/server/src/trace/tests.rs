use proptest::prelude::*;

use super::*;
use crate::Fallthrough;
use crate::LocalLayer;
use crate::UnknownAction;
use crate::testing;
use crate::testing::a;
use crate::testing::block;
use crate::testing::cname;
use crate::testing::layer;
use crate::testing::name;
use crate::testing::routing;

/// Some names in two layers, the first of which lets those of a zone pass.
fn world() -> (Arc<Table>, Routing) {
    let table = testing::table(&[
        (0, "a.x", a(1)),
        (0, "b.x", cname("a.x")),
        (0, "c.x", cname("d.x")),
        (0, "d.x", cname("c.x")),
        (1, "a.y", a(2)),
        (1, "*.y", a(3)),
        (1, "a.x", a(4)),
    ]);
    let first = LocalLayer {
        fallthrough: Fallthrough::Within(vec![name("y")]),
        ..layer(0)
    };
    let second = LocalLayer {
        unknown: UnknownAction::Drop,
        ..layer(1)
    };
    (table, routing(block(vec![first, second])))
}

/// What is traced of a question.
fn traced(table: &Arc<Table>, routing: &Routing, qname: &str, qtype: Rtype) -> Trace {
    let listener = ListenAddr {
        ip: None,
        scope: 0,
        port: 54,
        scheme: crate::Scheme::Dns,
    };
    let inquiry = Inquiry {
        qname: name(qname),
        qtype,
        client: Ipv4Addr::LOCALHOST.into(),
    };
    trace(table, routing, listener, &inquiry)
}

#[test]
fn who_decides_is_told() {
    let (table, routing) = world();
    for (qname, decider, end, aliases) in [
        ("a.x", Some(0), Some(LocalEnd::Answer), 0),
        ("b.x", Some(0), Some(LocalEnd::Answer), 1),
        ("c.x", Some(0), Some(LocalEnd::Loop), 9),
        ("z.y", Some(1), Some(LocalEnd::Answer), 0),
        ("nobody.x", Some(0), None, 0),
    ] {
        let trace = traced(&table, &routing, qname, Rtype::A);
        assert_eq!(trace.local.decider.map(|layer| layer.0), decider, "{qname}");
        assert_eq!(trace.local.end, end, "{qname}");
        assert_eq!(trace.local.aliases.len(), aliases, "{qname}");
    }
}

#[test]
fn records_are_told_as_a_zone_file_has_them() {
    let (table, routing) = world();
    let records = traced(&table, &routing, "b.x", Rtype::A).answers();
    let texts = records.iter().map(|record| {
        let AnswerRecord {
            owner,
            ttl,
            rtype,
            value,
        } = record;
        format!("{owner} {ttl} {rtype} {value}")
    });
    let expected = ["b.x. 60 CNAME a.x.", "a.x. 60 A 192.0.2.1"];
    assert_eq!(texts.collect::<Vec<_>>(), expected);
}

proptest! {
    #[test]
    fn a_trace_ends_as_the_answer_does(
        first in "[a-d]|z", second in "[xyz]", qtype in prop_oneof![
            Just(Rtype::A), Just(Rtype::AAAA), Just(Rtype::CNAME), Just(Rtype::ANY), Just(Rtype::AXFR)
        ],
    ) {
        let (table, routing) = world();
        let qname = format!("{first}.{second}");
        let trace = traced(&table, &routing, &qname, qtype);
        let shared = testing::shared(Arc::clone(&table));
        let answer = testing::ask(&shared, &routing, &qname, qtype);
        let records = |message: &Message| -> Vec<_> {
            message.records().map(|record| (record.rtype, record.ttl, record.rdata().to_vec())).collect()
        };
        let told = match &trace.ending {
            Ending::Response(message) => Some((message.rcode(), records(message))),
            _ => None,
        };
        prop_assert_eq!(told, answer.map(|message| (message.rcode(), records(&message))));
    }
}
