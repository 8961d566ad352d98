//! Tests of the rules by which keys become answers.

use portolan_zone::value_text;

use super::*;
use crate::copy::KeyCopy;
use crate::directive::EtcdDirective;
use crate::testing::{copy, entry, name};

/// Returns how a query ends, and the records of its answer section as `TYPE VALUE`.
fn ask(copy: &KeyCopy, qname: &str, qtype: Rtype) -> (AnswerEnd, Vec<String>) {
    let directive = EtcdDirective::new(vec![name("example.org"), name("in-addr.arpa")]);
    let qname = name(qname);
    let apex = directive.zone_of(&qname).unwrap();
    let mut resolver = Resolver::new(copy, &directive, MAX_EXAMINED_PER_QUERY);
    let Answer { reply, end, .. } = resolver.answer(apex, &qname, qtype);
    let texts = reply
        .records
        .iter()
        .filter(|record| record.section == Section::Answer)
        .map(|record| {
            format!(
                "{} {}",
                record.rtype,
                value_text(record.rtype, &record.rdata)
            )
        })
        .collect();
    (end, texts)
}

fn records(copy: &KeyCopy, qname: &str, qtype: Rtype) -> Vec<String> {
    ask(copy, qname, qtype).1
}

#[test]
fn the_group_of_the_shallowest_keys_excludes_other_groups() {
    let mut copy = copy(&[
        ("s/a", r#"{"host":"192.0.2.1","group":"g1"}"#),
        ("s/sub/b", r#"{"host":"192.0.2.2","group":"g1"}"#),
        ("s/sub/c", r#"{"host":"192.0.2.3","group":"g2"}"#),
        ("s/sub/d", r#"{"host":"192.0.2.4"}"#),
    ]);
    let grouped = ["A 192.0.2.1", "A 192.0.2.2", "A 192.0.2.4"];
    assert_eq!(records(&copy, "s.example.org", Rtype::A), grouped);
    copy.put(&entry(
        "org/example/s/e",
        r#"{"host":"192.0.2.5","group":"g2"}"#,
    ));
    assert_eq!(records(&copy, "s.example.org", Rtype::A).len(), 5);
}

#[test]
fn a_wildcard_applies_only_at_the_closest_encloser() {
    let copy = copy(&[
        ("*/id", r#"{"host":"192.0.2.1"}"#),
        ("sub/x", r#"{"host":"192.0.2.2"}"#),
    ]);
    assert_eq!(records(&copy, "a.b.example.org", Rtype::A), ["A 192.0.2.1"]);
    assert_eq!(
        ask(&copy, "y.sub.example.org", Rtype::A).0,
        AnswerEnd::Missing
    );
}

#[test]
fn the_apex_has_its_own_keys_for_addresses_and_name_servers() {
    let mut copy = copy(&[
        ("", r#"{"host":"other.test"}"#),
        ("a", r#"{"host":"192.0.2.1"}"#),
    ]);
    assert_eq!(records(&copy, "example.org", Rtype::A), ["A 192.0.2.1"]);
    assert_eq!(
        records(&copy, "example.org", Rtype::NS),
        ["NS ns.dns.example.org."]
    );
    copy.put(&entry("org/example/dns/apex/1", r#"{"host":"192.0.2.2"}"#));
    copy.put(&entry("org/example/dns/ns/one", r#"{"host":"192.0.2.3"}"#));
    copy.revision = (1 << 32) + 7;
    assert_eq!(records(&copy, "example.org", Rtype::A), ["A 192.0.2.2"]);
    assert_eq!(
        records(&copy, "example.org", Rtype::NS),
        ["NS one.ns.dns.example.org."]
    );
    let soa = "SOA ns.dns.example.org. hostmaster.example.org. 7 7200 1800 86400 30";
    assert_eq!(records(&copy, "example.org", Rtype::SOA), [soa]);
    assert_eq!(
        ask(&copy, "a.example.org", Rtype::SOA),
        (AnswerEnd::Complete, vec![])
    );
}

#[test]
fn a_service_with_a_name_is_no_alias_but_has_the_addresses_of_its_target() {
    let copy = copy(&[
        (
            "mail",
            r#"{"host":"a.example.org","mail":true,"priority":5}"#,
        ),
        ("a", r#"{"host":"192.0.2.1"}"#),
        ("loop", r#"{"host":"loop.example.org","port":1}"#),
        ("far", r#"{"host":"other.test","port":1}"#),
    ]);
    assert_eq!(
        records(&copy, "mail.example.org", Rtype::MX),
        ["MX 5 a.example.org."]
    );
    assert_eq!(
        records(&copy, "mail.example.org", Rtype::A),
        ["A 192.0.2.1"]
    );
    assert_eq!(
        ask(&copy, "loop.example.org", Rtype::A),
        (AnswerEnd::Complete, vec![])
    );
    assert_eq!(
        records(&copy, "far.example.org", Rtype::SRV),
        ["SRV 10 100 1 other.test."]
    );
    let end = ask(&copy, "far.example.org", Rtype::A).0;
    assert_eq!(end, AnswerEnd::Alias(name("other.test")));
}

#[test]
fn ten_aliases_are_followed_and_eleven_fail() {
    let mut copy = copy(&[("c0", r#"{"host":"192.0.2.1"}"#)]);
    for link in 1..=11 {
        let value = format!(r#"{{"host":"c{}.example.org"}}"#, link - 1);
        copy.put(&entry(&format!("org/example/c{link}"), &value));
    }
    assert_eq!(records(&copy, "c10.example.org", Rtype::A).len(), 11);
    assert!(matches!(
        ask(&copy, "c11.example.org", Rtype::A).0,
        AnswerEnd::Failed(_)
    ));
}

#[test]
fn a_pointer_comes_only_from_its_own_key_and_keys_that_strip_to_it() {
    let mut copy = KeyCopy::default();
    for (key, value) in [
        ("1", r#"{"host":"a.example.org"}"#),
        ("1/x", r#"{"host":"b.example.org","targetstrip":1}"#),
        ("1/y", r#"{"host":"c.example.org"}"#),
    ] {
        copy.put(&entry(&format!("arpa/in-addr/192/0/2/{key}"), value));
    }
    let expected = ["PTR a.example.org.", "PTR b.example.org."];
    assert_eq!(
        records(&copy, "1.2.0.192.in-addr.arpa", Rtype::PTR),
        expected
    );
    let parent = ask(&copy, "2.0.192.in-addr.arpa", Rtype::PTR);
    assert_eq!(parent, (AnswerEnd::Complete, vec![]));
}

#[test]
fn a_long_text_is_split_every_255_bytes() {
    let copy = copy(&[("t", &format!(r#"{{"text":"{}"}}"#, "x".repeat(256)))]);
    let expected = format!("TXT \"{}\" \"x\"", "x".repeat(255));
    assert_eq!(records(&copy, "t.example.org", Rtype::TXT), [expected]);
}

#[test]
fn a_query_among_many_keys_examines_and_returns_a_limited_number() {
    let mut copy = copy(&[("zzzzzzzzzz", r#"{"host":"mx.test","mail":true}"#)]);
    for number in 0..5_000 {
        let value = format!(r#"{{"host":"10.0.{}.{}"}}"#, number / 256, number % 256);
        copy.put(&entry(&format!("org/example/n{number}"), &value));
    }
    assert_eq!(records(&copy, "example.org", Rtype::A).len(), MAX_RECORDS);
    // The last key is beyond the limit, but it is the only one for this type.
    assert_eq!(records(&copy, "example.org", Rtype::MX), ["MX 10 mx.test."]);
    assert_eq!(
        ask(&copy, "example.org", Rtype::TXT),
        (AnswerEnd::Complete, vec![])
    );
    assert!(matches!(
        ask(&copy, "db.*.example.org", Rtype::A).0,
        AnswerEnd::Failed(_)
    ));
}
