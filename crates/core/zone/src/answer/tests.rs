//! Tests of answers, following the algorithm of RFC 1034 §4.3.2 and its later extensions.

use super::*;
use crate::InputFile;

/// Reads the zone `example.org`.
fn zone(text: &str) -> Zone {
    let source = InputFile {
        name: "db".into(),
        octets: text.as_bytes().to_vec(),
    };
    let apex = "example.org".parse().unwrap();
    Zone::read(&apex, source, &mut |_, _| Err(String::new()))
        .unwrap_or_else(|error| panic!("{error}"))
        .zone
}

/// Answers a query and formats the result as one line: the response code, `aa` and the outcome,
/// then the owner and type of each record, prefixed with `!` for the authority section and `+` for
/// the additional section.
fn query(zone: &Zone, question: &str) -> String {
    let (name, rest) = question.split_once(' ').unwrap();
    let (qtype, is_signed) = match rest.split_once(' ') {
        Some((qtype, _)) => (qtype, true),
        None => (rest, false),
    };
    let qname: Name = match name {
        "@" => "example.org".parse().unwrap(),
        _ => format!("{name}.example.org").parse().unwrap(),
    };
    let answer = zone.answer(ZoneQuery {
        qname: &qname,
        qtype: qtype.parse().unwrap(),
        dnssec_ok: is_signed,
        has_closer_zone: &|name| *name == "served.example.org".parse().unwrap(),
    });
    let ZoneAnswer { reply, outcome, .. } = answer.unwrap();
    let mut summary = reply.rcode.to_string();
    if reply.flags.has(Flags::AUTHORITATIVE) {
        summary.push_str(" aa");
    }
    summary.push_str(&match outcome {
        LookupOutcome::Found => String::new(),
        LookupOutcome::Denied { passes: true } => " passes".to_owned(),
        LookupOutcome::Denied { passes: false } => " denied".to_owned(),
        LookupOutcome::Referral { target } => format!(" below({target})"),
        LookupOutcome::Outside { target } => format!(" follow({target})"),
        LookupOutcome::CompactDenial | LookupOutcome::InvalidType => {
            panic!("no zone is signed here")
        }
        LookupOutcome::Loop | LookupOutcome::Absent(_) => " loop".to_owned(),
    });
    let mut records = reply.records;
    records.sort_by_key(|record| record.section);
    for record in &records {
        let mark = match record.section {
            Section::Answer => "",
            Section::Authority => "!",
            Section::Additional => "+",
        };
        let owner = record.owner.to_string();
        let owner = match owner.strip_suffix(".example.org.") {
            Some(owner) => owner,
            None if owner == "example.org." => "@",
            None => &owner,
        };
        summary.push_str(&format!(" {mark}{owner}:{}", record.rtype));
    }
    summary
}

/// Asserts the formatted answer of each query.
fn check(zone: &Zone, cases: &[(&str, &str)]) {
    for (question, expected) in cases {
        assert_eq!(query(zone, question), *expected, "{question}");
    }
}

/// The records that most test zones start with.
const ZONE_HEADER: &str = "$TTL 300\n@ SOA ns a 1 2 3 4 60\n@ NS ns\nns A 192.0.2.1\n";

#[test]
fn nxdomain_and_nodata_are_distinguished() {
    let zone = zone(&format!("{ZONE_HEADER}www A 192.0.2.2\na.b.c TXT x\n"));
    check(
        &zone,
        &[
            ("www A", "NOERROR aa www:A"),
            ("www AAAA", "NOERROR aa denied !@:SOA"),
            ("nobody A", "NXDOMAIN aa passes !@:SOA"),
            ("x.www A", "NXDOMAIN aa passes !@:SOA"),
            // RFC 8020: a name above an existing one exists.
            ("b.c TXT", "NOERROR aa passes !@:SOA"),
            ("c A", "NOERROR aa passes !@:SOA"),
            ("x.c A", "NXDOMAIN aa passes !@:SOA"),
            ("@ SOA", "NOERROR aa @:SOA"),
            ("@ NS", "NOERROR aa @:NS +ns:A"),
            ("@ A", "NOERROR aa passes !@:SOA"),
            ("www ANY", "NOERROR aa www:HINFO"),
        ],
    );
    let outside = "example.com".parse().unwrap();
    let question = ZoneQuery {
        qname: &outside,
        qtype: Rtype::A,
        dnssec_ok: false,
        has_closer_zone: &|_| false,
    };
    assert_eq!(zone.answer(question), None);
}

#[test]
fn the_negative_ttl_is_the_lesser_of_soa_ttl_and_minimum() {
    for (ttl, expected) in [("300", 60), ("30", 30)] {
        let zone = zone(&format!("@ {ttl} SOA ns a 1 2 3 4 60\n@ NS ns\n"));
        let answer = zone.answer(ZoneQuery {
            qname: &"x.example.org".parse().unwrap(),
            qtype: Rtype::A,
            dnssec_ok: false,
            has_closer_zone: &|_| false,
        });
        assert_eq!(answer.unwrap().reply.records[0].ttl, expected);
    }
}

#[test]
fn a_wildcard_matches_only_missing_names() {
    // The example zone of RFC 4592 §2.2.1.
    let zone = zone(
        "$TTL 300\n@ SOA ns a 1 2 3 4 60\n@ NS ns.example.com.\n* TXT \"a wildcard\"\n* MX 10 host1\n\
         sub.* TXT \"not a wildcard\"\nhost1 A 192.0.2.1\n_ssh._tcp.host1 SRV 0 0 22 host1\n\
         _ssh._tcp.host2 SRV 0 0 22 host1\nsubdel NS ns.example.com.\n",
    );
    check(
        &zone,
        &[
            ("host3 MX", "NOERROR aa host3:MX +host1:A"),
            ("host3 A", "NOERROR aa denied !@:SOA"),
            ("foo.bar TXT", "NOERROR aa foo.bar:TXT"),
            ("host1 MX", "NOERROR aa denied !@:SOA"),
            ("sub.* MX", "NOERROR aa denied !@:SOA"),
            ("_telnet._tcp.host1 SRV", "NXDOMAIN aa passes !@:SOA"),
            (
                "host.subdel A",
                "NOERROR below(host.subdel.example.org.) !subdel:NS",
            ),
            ("ghost.* MX", "NXDOMAIN aa passes !@:SOA"),
            ("* TXT", "NOERROR aa *:TXT"),
        ],
    );
}

#[test]
fn a_wildcard_does_not_match_below_an_existing_name() {
    let zone = zone(&format!(
        "{ZONE_HEADER}*.d A 192.0.2.2\nr.c.d A 192.0.2.3\na.*.e A 192.0.2.4\n"
    ));
    check(
        &zone,
        &[
            ("x.d A", "NOERROR aa x.d:A"),
            ("x.y.d A", "NOERROR aa x.y.d:A"),
            ("x.c.d A", "NXDOMAIN aa passes !@:SOA"),
            ("c.d A", "NOERROR aa passes !@:SOA"),
            // The wildcard is an empty non-terminal.
            ("x.e A", "NOERROR aa passes !@:SOA"),
        ],
    );
}

#[test]
fn aliases_are_followed_to_their_end() {
    let mut text = format!(
        "{ZONE_HEADER}www A 192.0.2.2\na CNAME b\nb CNAME www\nout CNAME www.example.com.\nto-out CNAME out\n\
         gone CNAME nobody\nround CNAME about\nabout CNAME round\nto-served CNAME served\n*.w CNAME www\n"
    );
    text.push_str("c0 CNAME www\n");
    for number in 1..20 {
        text.push_str(&format!("c{number} CNAME c{}\n", number - 1));
    }
    let zone = zone(&text);
    check(
        &zone,
        &[
            ("a A", "NOERROR aa a:CNAME b:CNAME www:A"),
            ("a CNAME", "NOERROR aa a:CNAME"),
            ("a TXT", "NOERROR aa denied a:CNAME b:CNAME !@:SOA"),
            ("x.w A", "NOERROR aa x.w:CNAME www:A"),
            (
                "to-out A",
                "NOERROR aa follow(www.example.com.) to-out:CNAME out:CNAME",
            ),
            (
                "to-served A",
                "NOERROR aa follow(served.example.org.) to-served:CNAME",
            ),
            // RFC 6604 §3: the code is that of the last name.
            ("gone A", "NXDOMAIN aa denied gone:CNAME !@:SOA"),
            ("round A", "SERVFAIL loop"),
            ("c19 A", "SERVFAIL loop"),
        ],
    );
    assert_eq!(query(&zone, "c15 A").matches("CNAME").count(), MAX_ALIASES);
}

#[test]
fn an_alias_at_the_apex_leaves_soa_and_ns() {
    let zone = zone(&format!("{ZONE_HEADER}@ CNAME www.example.com.\n"));
    check(
        &zone,
        &[
            ("@ SOA", "NOERROR aa @:SOA"),
            ("@ NS", "NOERROR aa @:NS +ns:A"),
            ("@ A", "NOERROR aa follow(www.example.com.) @:CNAME"),
        ],
    );
}

#[test]
fn names_below_a_cut_get_a_referral() {
    let zone = zone(&format!(
        "{ZONE_HEADER}sub NS ns.sub\nsub NS ns.other\nsub NS ns\nns.sub A 192.0.2.2\nns.sub AAAA 2001:db8::2\n\
         other NS ns.other\nns.other A 192.0.2.3\nsub DS 1 13 200 00\nto-sub CNAME www.sub\nmail MX 1 ns.sub\n"
    ));
    let referral = "!sub:NS !sub:NS !sub:NS +ns.sub:A +ns.sub:AAAA +ns.other:A +ns:A";
    for name in ["sub", "ns.sub", "a.b.sub"] {
        for qtype in ["A", "SOA", "NS"] {
            let expected = format!("NOERROR below({name}.example.org.) {referral}");
            assert_eq!(query(&zone, &format!("{name} {qtype}")), expected);
        }
    }
    let alias = format!("NOERROR aa below(www.sub.example.org.) to-sub:CNAME {referral}");
    check(
        &zone,
        &[
            ("to-sub A", alias.as_str()),
            ("sub DS", "NOERROR aa sub:DS"),
            ("other DS", "NOERROR aa denied !@:SOA"),
            ("mail MX", "NOERROR aa mail:MX +ns.sub:A +ns.sub:AAAA"),
        ],
    );
}

#[test]
fn a_dname_redirects_the_names_below_it() {
    let long = "a".repeat(63);
    let zone = zone(&format!(
        "{ZONE_HEADER}old DNAME new\nold TXT x\nwww.new A 192.0.2.2\naway DNAME example.com.\nhidden.old A 192.0.2.3\n\
         long DNAME {long}.{long}.{long}\n"
    ));
    check(
        &zone,
        &[
            ("www.old A", "NOERROR aa old:DNAME www.old:CNAME www.new:A"),
            ("www.old CNAME", "NOERROR aa old:DNAME www.old:CNAME"),
            ("old TXT", "NOERROR aa old:TXT"),
            ("old DNAME", "NOERROR aa old:DNAME"),
            ("old A", "NOERROR aa denied !@:SOA"),
            (
                "hidden.old A",
                "NXDOMAIN aa denied old:DNAME hidden.old:CNAME !@:SOA",
            ),
            (
                "a.b.away A",
                "NOERROR aa follow(a.b.example.com.) away:DNAME a.b.away:CNAME",
            ),
        ],
    );
    // RFC 6672 §2.2: the new name is too long.
    let question = format!("{long}.long A");
    assert_eq!(query(&zone, &question), "YXDOMAIN aa long:DNAME");
}

#[test]
fn target_addresses_are_added_to_the_additional_section() {
    let zone = zone(&format!(
        "{ZONE_HEADER}web A 192.0.2.2\nweb AAAA 2001:db8::2\nweb HTTPS 1 . alpn=h2\nalias HTTPS 0 web\n\
         _sip._tcp SRV 0 0 1 Web\nmx MX 1 web\nmx MX 2 web\nfar MX 1 mx.example.com.\n"
    ));
    check(
        &zone,
        &[
            ("web HTTPS", "NOERROR aa web:HTTPS +web:A +web:AAAA"),
            (
                "alias HTTPS",
                "NOERROR aa alias:HTTPS +web:HTTPS +web:A +web:AAAA",
            ),
            ("_sip._tcp SRV", "NOERROR aa _sip._tcp:SRV +web:A +web:AAAA"),
            ("mx MX", "NOERROR aa mx:MX mx:MX +web:A +web:AAAA"),
            ("far MX", "NOERROR aa far:MX"),
        ],
    );
}

#[test]
fn the_largest_answer_fits_a_message() {
    let mut text = format!("{ZONE_HEADER}many MX 1 a\n");
    for number in 0..2_000 {
        text.push_str(&format!(
            "many MX {number} a-long-name-of-a-server-{number}\n"
        ));
    }
    for last in 0..3_000 {
        let address = format!("10.0.{}.{}", last / 250, last % 250);
        text.push_str(&format!(
            "a A {address}\na-long-name-of-a-server-1 A {address}\n"
        ));
    }
    let zone = zone(&text);
    let answer = zone.answer(ZoneQuery {
        qname: &"many.example.org".parse().unwrap(),
        qtype: Rtype::MX,
        dnssec_ok: true,
        has_closer_zone: &|_| false,
    });
    let question = b"\x04many\x07example\x03org\0\0\x0f\0\x01";
    assert!(answer.unwrap().reply.to_message(question).is_some());
}

#[test]
fn answers_from_a_signed_zone_include_proofs() {
    let sign = |owner: &str, rtype: &str| {
        format!("{owner} RRSIG {rtype} 13 2 300 20300101000000 20200101000000 1 @ AAAA\n")
    };
    let mut text = format!(
        "{ZONE_HEADER}*.w A 192.0.2.2\nsub NS ns.sub\nns.sub A 192.0.2.3\nsafe NS ns.sub\nsafe DS 1 13 200 00\n\
         @ NSEC ns NS SOA RRSIG NSEC\nns NSEC safe A RRSIG NSEC\nsafe NSEC sub NS DS RRSIG NSEC\n\
         sub NSEC *.w NS RRSIG NSEC\n*.w NSEC @ A RRSIG NSEC\n"
    );
    for (owner, rtypes) in [
        ("@", &["SOA", "NS", "NSEC"][..]),
        ("ns", &["A", "NSEC"]),
        ("safe", &["DS", "NSEC"]),
        ("sub", &["NSEC"]),
        ("*.w", &["A", "NSEC"]),
    ] {
        text.extend(rtypes.iter().map(|rtype| sign(owner, rtype)));
    }
    let zone = zone(&text);
    check(
        &zone,
        &[
            ("ns A", "NOERROR aa ns:A"),
            ("ns A do", "NOERROR aa ns:A ns:RRSIG"),
            (
                "ns AAAA do",
                "NOERROR aa denied !ns:NSEC !ns:RRSIG !@:SOA !@:RRSIG",
            ),
            // One NSEC may prove two things.
            (
                "b A do",
                "NXDOMAIN aa passes !@:NSEC !@:RRSIG !@:SOA !@:RRSIG",
            ),
            (
                "tt A do",
                "NXDOMAIN aa passes !sub:NSEC !sub:RRSIG !@:NSEC !@:RRSIG !@:SOA !@:RRSIG",
            ),
            (
                "x.w A do",
                "NOERROR aa x.w:A x.w:RRSIG !*.w:NSEC !*.w:RRSIG",
            ),
            (
                "x.w TXT do",
                "NOERROR aa denied !*.w:NSEC !*.w:RRSIG !@:SOA !@:RRSIG",
            ),
            (
                "w A do",
                "NOERROR aa passes !sub:NSEC !sub:RRSIG !@:SOA !@:RRSIG",
            ),
            (
                "a.sub A do",
                "NOERROR below(a.sub.example.org.) !sub:NS !sub:NSEC !sub:RRSIG +ns.sub:A",
            ),
            (
                "a.safe A do",
                "NOERROR below(a.safe.example.org.) !safe:NS !safe:DS !safe:RRSIG +ns.sub:A",
            ),
            ("ns ANY do", "NOERROR aa ns:A ns:RRSIG"),
            ("ns NSEC", "NOERROR aa ns:NSEC"),
            ("ns RRSIG", "NOERROR aa ns:RRSIG ns:RRSIG"),
        ],
    );
}
