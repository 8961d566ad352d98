//! Tests of lookups against RFC 4592, including where layers deliberately differ.

use std::sync::Arc;

use portolan_proto::{Name, Rdata};

use super::*;
use crate::{
    RecordRow, RecordSource, RecordTable, SourceRecordsUpdate, TableBuilder, TableLayerOptions,
};

#[test]
fn the_rfc_4592_example_matches_except_at_empty_non_terminals() {
    // RFC 4592 §2.2.1, with the types that sources can assert.
    let snapshot = snapshot(
        WildcardDepth::Any,
        &[
            ("example", "192.0.2.1"),
            ("*.example", "192.0.2.2"),
            ("sub.*.example", "192.0.2.3"),
            ("host1.example", "192.0.2.4"),
            ("_ssh._tcp.host1.example", "192.0.2.5"),
            ("_ssh._tcp.host2.example", "192.0.2.6"),
        ],
    );
    for (qname, qtype, expected) in [
        ("host3.example", Rtype::A, "192.0.2.2"),
        ("host3.example", Rtype::MX, "nodata"),
        ("foo.bar.example", Rtype::A, "192.0.2.2"),
        ("*.example", Rtype::A, "192.0.2.2"),
        ("host1.example", Rtype::MX, "nodata"),
        ("sub.*.example", Rtype::MX, "nodata"),
        ("_telnet._tcp.host1.example", Rtype::A, "unknown"),
        ("ghost.*.example", Rtype::A, "unknown"),
        // host2.example has no records, so it does not block the wildcard.
        ("host2.example", Rtype::A, "192.0.2.2"),
        ("_tcp.host2.example", Rtype::A, "192.0.2.2"),
        ("_telnet._tcp.host2.example", Rtype::A, "192.0.2.2"),
        // host1.example has records, so it blocks the wildcard for the names below it.
        ("_tcp.host1.example", Rtype::A, "empty"),
        ("host3.example", Rtype::ANY, "any"),
        ("example", Rtype::ANY, "any"),
        ("org", Rtype::A, "unknown"),
        (".", Rtype::A, "empty"),
    ] {
        assert_eq!(found(&snapshot, qname, qtype), expected, "{qname} {qtype}");
    }
}

#[test]
fn a_wildcard_of_depth_one_matches_one_label() {
    let rows = [
        ("*.example", "192.0.2.1"),
        ("a.example", "192.0.2.2"),
        ("x.y.b.example", "192.0.2.3"),
    ];
    let snapshot = snapshot(WildcardDepth::One, &rows);
    for (qname, expected) in [
        ("c.example", "192.0.2.1"),
        ("a.example", "192.0.2.2"),
        ("d.c.example", "unknown"),
        ("example", "empty"),
        ("b.example", "192.0.2.1"),
        ("y.b.example", "empty"),
        ("d.a.example", "unknown"),
        ("*.example", "192.0.2.1"),
    ] {
        assert_eq!(found(&snapshot, qname, Rtype::A), expected, "{qname}");
    }
}

#[test]
fn an_alias_is_found_for_every_type_but_its_own() {
    let rows = [("a.example", "t.example."), ("*.w.example", "t.example.")];
    let snapshot = snapshot(WildcardDepth::Any, &rows);
    for qname in ["a.example", "b.w.example", "c.b.w.example"] {
        for qtype in [Rtype::A, Rtype::AAAA, Rtype::HTTPS] {
            assert_eq!(found(&snapshot, qname, qtype), "alias t.example.");
        }
        assert_eq!(found(&snapshot, qname, Rtype::CNAME), "answer CNAME");
        assert_eq!(found(&snapshot, qname, Rtype::ANY), "any");
    }
}

#[test]
fn a_wildcard_at_the_root_matches_what_nothing_else_does() {
    let rows = [("*", "192.0.2.1"), ("a.example", "192.0.2.2")];
    let snapshot = snapshot(WildcardDepth::Any, &rows);
    for (qname, expected) in [
        ("org", "192.0.2.1"),
        ("a.b.c.org", "192.0.2.1"),
        ("example", "192.0.2.1"),
        ("b.example", "192.0.2.1"),
        ("b.a.example", "unknown"),
    ] {
        assert_eq!(found(&snapshot, qname, Rtype::A), expected, "{qname}");
    }
}

#[test]
fn names_of_many_labels_find_their_wildcard() {
    let rows = [
        ("*.example", "192.0.2.1"),
        ("a.b.c.d.e.example", "192.0.2.2"),
    ];
    let snapshot = snapshot(WildcardDepth::Any, &rows);
    for labels in 1..=123 {
        let qname = format!("{}f.example", "a.".repeat(labels - 1));
        assert_eq!(found(&snapshot, &qname, Rtype::A), "192.0.2.1", "{qname}");
        let qname = format!("{}e.example", "f.".repeat(labels - 1));
        assert_eq!(found(&snapshot, &qname, Rtype::A), "192.0.2.1", "{qname}");
    }
}

#[test]
fn malformed_names_are_unknown() {
    let rows = [("*.example", "192.0.2.1"), ("*", "192.0.2.1")];
    let snapshot = snapshot(WildcardDepth::Any, &rows);
    let long = [1u8; 600];
    for octets in [&b""[..], b"\x09a", b"\x01", b"\xff\xff", &long] {
        let found = snapshot.lookup(TableLayerId(0), octets, Rtype::A);
        assert_eq!(found, LayerLookupResult::Unknown, "{octets:?}");
    }
}

#[test]
fn a_missing_layer_has_no_names() {
    let snapshot = snapshot(WildcardDepth::Any, &[("a.example", "192.0.2.1")]);
    let found = snapshot.lookup(TableLayerId(1), b"\x01a\x07example\x00", Rtype::A);
    assert_eq!(found, LayerLookupResult::Unknown);
}

/// Looks a name up and describes the result as text.
fn found(snapshot: &TableSnapshot, qname: &str, qtype: Rtype) -> String {
    let qname: Name = qname.parse().unwrap();
    match snapshot.lookup(TableLayerId(0), qname.as_wire(), qtype) {
        LayerLookupResult::Answer(rrset) if rrset.rtype() == Rtype::A => {
            let octets = rrset.record(0).last_chunk::<4>().copied().unwrap();
            std::net::Ipv4Addr::from(octets).to_string()
        }
        LayerLookupResult::Answer(rrset) => format!("answer {}", rrset.rtype()),
        LayerLookupResult::Cname(rrset) => format!("alias {}", rrset.target().unwrap()),
        LayerLookupResult::Public => "public".to_owned(),
        LayerLookupResult::Any => "any".into(),
        LayerLookupResult::NoData => "nodata".into(),
        LayerLookupResult::EmptyNonTerminal => "empty".into(),
        LayerLookupResult::Unknown => "unknown".into(),
    }
}

/// A snapshot of one layer with addresses and aliases.
fn snapshot(wildcard_depth: WildcardDepth, rows: &[(&str, &str)]) -> Arc<TableSnapshot> {
    let table = Arc::new(RecordTable::new());
    let mut builder = TableBuilder::new(Arc::clone(&table));
    builder.add_layer(TableLayerId(0), TableLayerOptions { wildcard_depth });
    let row = |&(owner, value): &(&str, &str)| {
        RecordRow::new(
            owner.parse().unwrap(),
            match value.parse() {
                Ok(address) => Rdata::A(address),
                Err(_) => Rdata::Cname(value.parse().unwrap()),
            },
            60,
        )
    };
    builder.apply(SourceRecordsUpdate {
        layer: TableLayerId(0),
        source: RecordSource::config(),
        rows: rows.iter().map(row).collect(),
    });
    assert!(builder.publish());
    table.load_full()
}
