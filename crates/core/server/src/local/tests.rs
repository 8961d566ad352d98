use std::sync::Arc;

use portolan_corefile::fallthrough::Fallthrough;
use portolan_corefile::source::SourceDescription;
use portolan_proto::Rdata;
use portolan_table::TableLayerId;

use super::*;
use crate::testing::{HOSTS, a, cname, layer, name, table};

/// Looks up a question and describes the result as text: the layer and the end of the chain, or the
/// layer that decides about an unknown name.
fn describe_lookup(
    layers: &[LocalRecordLayer],
    rows: &[(u16, &str, Rdata)],
    qname: &str,
    qtype: Rtype,
) -> String {
    let snapshot = table(rows).load_full();
    let qname = Qname::from(&name(qname));
    let entries = snapshot.find(qname.as_wire());
    match look_up(layers, &snapshot, entries, &qname, qtype) {
        LocalLookupResult::Known { layer, chain, end } => {
            let end = match end {
                CnameChainEnd::Answer(set, _) => format!("{} {}", set.len(), set.rtype()),
                CnameChainEnd::NoData => "nodata".to_owned(),
                CnameChainEnd::Any => "any".to_owned(),
                CnameChainEnd::External => format!(
                    "outside {}",
                    chain.last().unwrap().target().unwrap().to_name()
                ),
                CnameChainEnd::Loop => "loop".to_owned(),
            };
            format!("{}: {} cnames, {end}", layer.layer.0, chain.len())
        }
        LocalLookupResult::Unknown {
            layer,
            exists: true,
        } => format!("{} exists", layer.layer.0),
        LocalLookupResult::Unknown {
            layer,
            exists: false,
        } => format!("{} unknown", layer.layer.0),
        LocalLookupResult::Next => "next".to_owned(),
    }
}

/// Returns a layer that lets unknown names within `zone` fall through.
fn fallthrough_layer(id: u16, zone: &str) -> LocalRecordLayer {
    LocalRecordLayer {
        source: SourceDescription {
            fallthrough: Some(Fallthrough {
                zones: vec![name(zone)],
            }),
            ..layer(id).source
        },
        ..layer(id)
    }
}

#[test]
fn a_derived_name_yields_to_explicit_names_but_not_to_wildcards() {
    let rows = [
        (0, "*.test", a(1)),
        (1, "x.test", a(2)),
        (1, "below.e.test", a(3)),
        (1, "alias.example", cname("z.test")),
        (2, "x.test", a(4)),
        (2, "z.test", a(5)),
        (2, "z.test", a(6)),
        (2, "e.test", a(7)),
        (2, "*.w.test", a(8)),
        (2, "below.n.test", a(9)),
    ];
    let derived = LocalRecordLayer {
        origin: LayerOrigin::Derived,
        ..layer(2)
    };
    let layers = [layer(0), layer(1), derived];
    for (qname, expected) in [
        ("x.test", "1: 0 cnames, 1 A"),
        ("y.test", "0: 0 cnames, 1 A"),
        ("z.test", "2: 0 cnames, 2 A"),
        ("e.test", "2: 0 cnames, 1 A"),
        ("a.w.test", "2: 0 cnames, 1 A"),
        ("n.test", "0: 0 cnames, 1 A"),
        ("alias.example", "1: 1 cnames, 2 A"),
    ] {
        assert_eq!(
            describe_lookup(&layers, &rows, qname, Rtype::A),
            expected,
            "{qname}"
        );
    }
    let type_of = |qname| describe_lookup(&layers, &rows, qname, Rtype::AAAA);
    assert_eq!(type_of("z.test"), "2: 0 cnames, nodata");
    assert_eq!(type_of("x.test"), "1: 0 cnames, nodata");
}

#[test]
fn the_first_layer_that_has_the_name_answers_for_all_its_types() {
    let rows = [
        (0, "x.test", a(1)),
        (1, "x.test", a(2)),
        (1, "x.test", a(3)),
        (1, "y.test", a(4)),
    ];
    let layers = [layer(0), layer(1)];
    assert_eq!(
        describe_lookup(&layers, &rows, "x.test", Rtype::A),
        "0: 0 cnames, 1 A"
    );
    assert_eq!(
        describe_lookup(&layers, &rows, "x.test", Rtype::AAAA),
        "0: 0 cnames, nodata"
    );
    assert_eq!(
        describe_lookup(&layers, &rows, "y.test", Rtype::A),
        "1: 0 cnames, 1 A"
    );
    assert_eq!(
        describe_lookup(&layers, &rows, "y.test", Rtype::ANY),
        "1: 0 cnames, any"
    );
}

#[test]
fn a_layer_without_fallthrough_does_not_hide_the_names_of_later_ones() {
    let rows = [(0, "x.test", a(1)), (1, "y.test", a(2))];
    let layers = [layer(0), layer(1)];
    assert_eq!(
        describe_lookup(&layers, &rows, "y.test", Rtype::A),
        "1: 0 cnames, 1 A"
    );
}

#[test]
fn an_unknown_name_is_decided_by_the_first_layer_without_fallthrough() {
    let rows = [(0, "x.test", a(1)), (1, "y.test", a(2))];
    for (layers, qname, decision) in [
        ([layer(0), layer(1)], "z.test", "0 unknown"),
        ([fallthrough_layer(0, "."), layer(1)], "z.test", "1 unknown"),
        ([layer(0), fallthrough_layer(1, ".")], "z.test", "0 unknown"),
        (
            [fallthrough_layer(0, "."), fallthrough_layer(1, ".")],
            "z.test",
            "next",
        ),
        (
            [fallthrough_layer(0, "test"), fallthrough_layer(1, "test")],
            "z.TEST",
            "next",
        ),
        (
            [fallthrough_layer(0, "test"), fallthrough_layer(1, "test")],
            "z.example",
            "0 unknown",
        ),
        (
            [fallthrough_layer(0, "."), fallthrough_layer(1, "test")],
            "z.example",
            "1 unknown",
        ),
    ] {
        assert_eq!(
            describe_lookup(&layers, &rows, qname, Rtype::A),
            decision,
            "{layers:?} {qname}"
        );
    }
}

#[test]
fn a_layer_is_consulted_only_for_names_in_its_zones() {
    let rows = [(0, "x.test", a(1)), (0, "x.example", a(2))];
    let layers = [LocalRecordLayer {
        source: SourceDescription {
            zones: vec![name("example")],
            ..layer(0).source
        },
        ..layer(0)
    }];
    assert_eq!(
        describe_lookup(&layers, &rows, "x.example", Rtype::A),
        "0: 0 cnames, 1 A"
    );
    assert_eq!(describe_lookup(&layers, &rows, "x.test", Rtype::A), "next");
    assert_eq!(
        describe_lookup(&layers, &rows, "y.example", Rtype::A),
        "0 unknown"
    );
    assert_eq!(describe_lookup(&[], &rows, "x.test", Rtype::A), "next");
}

#[test]
fn an_empty_non_terminal_exists_or_falls_through() {
    let rows = [(0, "a.b.test", a(1))];
    for qname in ["b.test", "test", "."] {
        assert_eq!(
            describe_lookup(&[layer(0)], &rows, qname, Rtype::A),
            "0 exists",
            "{qname}"
        );
        assert_eq!(
            describe_lookup(&[fallthrough_layer(0, ".")], &rows, qname, Rtype::A),
            "next",
            "{qname}"
        );
    }
    assert_eq!(
        describe_lookup(&[layer(0)], &rows, "c.test", Rtype::A),
        "0 unknown"
    );
    // The second layer contains the name, so the names below it in the first layer are irrelevant.
    let rows = [(0, "a.b.test", a(1)), (1, "b.test", a(2))];
    assert_eq!(
        describe_lookup(&[layer(0), layer(1)], &rows, "b.test", Rtype::A),
        "1: 0 cnames, 1 A"
    );
}

#[test]
fn a_deeper_name_leaves_no_gap_in_a_wildcard() {
    let rows = [(0, "*.test", a(1)), (0, "a.b.test", a(2))];
    let layers = [fallthrough_layer(0, ".")];
    for qname in ["b.test", "c.b.test", "c.test"] {
        let found = describe_lookup(&layers, &rows, qname, Rtype::A);
        assert_eq!(found, "0: 0 cnames, 1 A", "{qname}");
    }
}

#[test]
fn unknown_ptr_names_fall_through_the_hosts_layer() {
    let rows = [(0, "1.2.0.192.in-addr.arpa", Rdata::Ptr(name("x.test")))];
    let hosts = [LocalRecordLayer {
        source: SourceDescription {
            kind: HOSTS,
            ..layer(0).source
        },
        ..layer(0)
    }];
    let known = "1.2.0.192.in-addr.arpa";
    let unknown = "2.2.0.192.in-addr.arpa";
    assert_eq!(
        describe_lookup(&hosts, &rows, known, Rtype::PTR),
        "0: 0 cnames, 1 PTR"
    );
    assert_eq!(
        describe_lookup(&hosts, &rows, known, Rtype::A),
        "0: 0 cnames, nodata"
    );
    assert_eq!(describe_lookup(&hosts, &rows, unknown, Rtype::PTR), "next");
    assert_eq!(
        describe_lookup(&hosts, &rows, unknown, Rtype::A),
        "0 unknown"
    );
    assert_eq!(
        describe_lookup(&[layer(0)], &rows, unknown, Rtype::PTR),
        "0 unknown"
    );
}

#[test]
fn hosts_answer_for_addresses_outside_their_zones() {
    let reverse = "1.2.0.192.in-addr.arpa";
    let rows = [
        (0, "nas.home.test", a(1)),
        (0, reverse, Rdata::Ptr(name("nas.home.test"))),
    ];
    let hosts = [LocalRecordLayer {
        source: SourceDescription {
            zones: vec![name("home.test")],
            kind: HOSTS,
            ..layer(0).source
        },
        ..layer(0)
    }];
    assert_eq!(
        describe_lookup(&hosts, &rows, reverse, Rtype::PTR),
        "0: 0 cnames, 1 PTR"
    );
    assert_eq!(describe_lookup(&hosts, &rows, reverse, Rtype::A), "next");
    let unknown = "2.2.0.192.in-addr.arpa";
    assert_eq!(describe_lookup(&hosts, &rows, unknown, Rtype::PTR), "next");
}

#[test]
fn service_queries_for_a_known_host_get_nodata() {
    let rows = [
        (0, "nas.home.test", a(1)),
        (0, "www.home.test", cname("host.example")),
        (1, "deep.up.test", a(2)),
    ];
    for (layers, unknown) in [
        ([layer(0), layer(1)], "0 unknown"),
        (
            [fallthrough_layer(0, "."), fallthrough_layer(1, ".")],
            "next",
        ),
    ] {
        for (qname, qtype, is_known) in [
            ("_8123._https.nas.home.test", Rtype::HTTPS, true),
            ("_8123._HTTPS.nas.home.test", Rtype::HTTPS, true),
            ("_dns.nas.home.test", Rtype::SVCB, true),
            ("_443._https.www.home.test", Rtype::HTTPS, true),
            ("_8123._https.pi.home.test", Rtype::HTTPS, false),
            ("_8123._https.up.test", Rtype::HTTPS, false),
            ("x._https.nas.home.test", Rtype::HTTPS, false),
            ("below.nas.home.test", Rtype::HTTPS, false),
            ("_8123._https", Rtype::HTTPS, false),
            ("_acme-challenge.nas.home.test", Rtype::TXT, false),
            ("_8123._https.nas.home.test", Rtype::A, false),
        ] {
            let expected = if is_known {
                "0: 0 cnames, nodata"
            } else {
                unknown
            };
            let found = describe_lookup(&layers, &rows, qname, qtype);
            assert_eq!(found, expected, "{qname} {qtype}");
        }
    }
}

#[test]
fn a_wildcard_with_type_fallthrough_still_answers_service_queries() {
    let alias = Rdata::Cname("nas.home.test".parse().unwrap());
    let rows = [(0, "*.home.test", a(1)), (0, "*.apps.test", alias)];
    let layer = LocalRecordLayer {
        fallthrough_unsupported: true,
        ..fallthrough_layer(0, ".")
    };
    let hosts = LocalRecordLayer {
        source: SourceDescription {
            kind: HOSTS,
            ..layer.source.clone()
        },
        ..layer.clone()
    };
    let no_data = "0: 0 cnames, nodata";
    for (qname, qtype, expected) in [
        ("_acme-challenge.home.test", Rtype::TXT, "next"),
        ("_acme-challenge.apps.test", Rtype::TXT, "next"),
        ("s._domainkey.apps.test", Rtype::CNAME, "next"),
        ("nas.home.test", Rtype::MX, "next"),
        ("nas.home.test", Rtype::HTTPS, no_data),
        ("_8123._https.nas.home.test", Rtype::HTTPS, no_data),
        ("nas.home.test", Rtype::AAAA, no_data),
    ] {
        for layers in [[layer.clone()], [hosts.clone()]] {
            assert_eq!(
                describe_lookup(&layers, &rows, qname, qtype),
                expected,
                "{qname}"
            );
        }
    }
}

#[test]
fn the_target_of_a_wildcard_alias_is_left_to_the_wildcard_above_it() {
    let mut rows = vec![
        (0, "*.test", a(1)),
        (0, "*.lab.test", cname("app.lab.test")),
    ];
    let layers = [layer(0)];
    assert_eq!(
        describe_lookup(&layers, &rows, "x.lab.test", Rtype::A),
        "0: 1 cnames, 1 A"
    );
    // RFC 4592 §2.2.1: a name with records blocks the wildcards above it.
    rows.push((0, "lab.test", a(2)));
    assert_eq!(
        describe_lookup(&layers, &rows, "app.lab.test", Rtype::A),
        "0 unknown"
    );
}

#[test]
fn unsupported_types_of_known_names_fall_through_if_configured() {
    let rows = [(0, "x.test", a(1)), (0, "x.example", a(2))];
    let layers = [LocalRecordLayer {
        fallthrough_unsupported: true,
        ..fallthrough_layer(0, "test")
    }];
    assert_eq!(
        describe_lookup(&layers, &rows, "x.test", Rtype::TXT),
        "next"
    );
    assert_eq!(
        describe_lookup(&layers, &rows, "x.test", Rtype::AAAA),
        "0: 0 cnames, nodata"
    );
    assert_eq!(
        describe_lookup(&layers, &rows, "x.test", Rtype::PTR),
        "0: 0 cnames, nodata"
    );
    assert_eq!(
        describe_lookup(&layers, &rows, "x.example", Rtype::TXT),
        "0: 0 cnames, nodata"
    );
    // A later layer would end the query, so it is not passed on.
    let layers = [layers[0].clone(), layer(1)];
    assert_eq!(
        describe_lookup(&layers, &rows, "x.test", Rtype::TXT),
        "0: 0 cnames, nodata"
    );
    assert_eq!(
        describe_lookup(&layers, &rows, "y.test", Rtype::TXT),
        "1 unknown"
    );
}

#[test]
fn aliases_are_followed_through_all_layers() {
    let rows = [
        (0, "www.test", cname("host.test")),
        (1, "host.test", cname("machine.test")),
        (0, "machine.test", a(1)),
        (0, "gone.test", cname("nowhere.example")),
        (0, "half.test", cname("gone.test")),
        (0, "up.test", cname("deep.test")),
        (0, "x.deep.test", a(1)),
    ];
    let layers = [layer(0), layer(1)];
    for (qname, qtype, expected) in [
        ("www.test", Rtype::A, "0: 2 cnames, 1 A"),
        ("www.test", Rtype::AAAA, "0: 2 cnames, nodata"),
        ("www.test", Rtype::CNAME, "0: 0 cnames, 1 CNAME"),
        ("www.test", Rtype::ANY, "0: 0 cnames, any"),
        (
            "gone.test",
            Rtype::A,
            "0: 1 cnames, outside nowhere.example.",
        ),
        (
            "half.test",
            Rtype::A,
            "0: 2 cnames, outside nowhere.example.",
        ),
        ("up.test", Rtype::A, "0: 1 cnames, outside deep.test."),
    ] {
        assert_eq!(
            describe_lookup(&layers, &rows, qname, qtype),
            expected,
            "{qname} {qtype}"
        );
    }
}

#[test]
fn looping_and_overlong_cname_chains_are_cut() {
    let rows = [
        (0, "a.test", cname("b.test")),
        (0, "b.test", cname("a.test")),
    ];
    let expected = format!("0: {} cnames, loop", MAX_CHAIN + 1);
    assert_eq!(
        describe_lookup(&[layer(0)], &rows, "a.test", Rtype::A),
        expected
    );

    let links: Vec<(String, Rdata)> = (0..=MAX_CHAIN)
        .map(|n| (format!("n{n}.test"), cname(&format!("n{}.test", n + 1))))
        .collect();
    let mut rows: Vec<_> = links
        .iter()
        .map(|(n, c)| (0, n.as_str(), c.clone()))
        .collect();
    rows.push((0, "n9.test", a(1)));
    // Starting from the second name, the chain has exactly the maximum length.
    let expected = format!("0: {MAX_CHAIN} cnames, 1 A");
    assert_eq!(
        describe_lookup(&[layer(0)], &rows, "n1.test", Rtype::A),
        expected
    );
    assert!(describe_lookup(&[layer(0)], &rows, "n0.test", Rtype::A).ends_with("loop"));
}

#[test]
fn a_layer_missing_from_the_table_is_empty() {
    let snapshot = Arc::new(portolan_table::RecordTable::new()).load_full();
    let layers = [LocalRecordLayer {
        layer: TableLayerId(9),
        ..layer(0)
    }];
    let qname = Qname::from(&name("x.test"));
    let entries = snapshot.find(qname.as_wire());
    let found = look_up(&layers, &snapshot, entries, &qname, Rtype::A);
    assert!(
        matches!(found, LocalLookupResult::Unknown { exists: false, .. }),
        "{found:?}"
    );
}
