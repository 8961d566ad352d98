use portolan_proto::{Query, Rdata, ReplyRecord, Section};

use super::*;
use crate::testing::{a, cname, name, query, request};

/// Returns a name rule after which no further rules apply.
fn rule(from: NameMatch, to: &str, reverts: bool) -> RewriteRule {
    RewriteRule {
        continues: false,
        action: RewriteAction::Name(NameRewrite {
            from,
            to: to.to_owned(),
            reverts,
            owners: Vec::new(),
            targets: Vec::new(),
        }),
    }
}

fn pattern(text: &str) -> ComparableRegex {
    ComparableRegex(Regex::new(text).unwrap())
}

/// Returns the verdict of `rules` on an A query for `qname`.
fn check(rules: Vec<RewriteRule>, qname: &str) -> QueryFilterVerdict {
    let octets = query(qname, Rtype::A);
    let query = Query::read(&octets).unwrap();
    let filter = RewriteFilter::new(rules);
    let verdict = filter.check(&request(&query));
    assert!(filter.may_apply(&request(&query)) || matches!(verdict, QueryFilterVerdict::Pass));
    verdict
}

/// Returns the rewritten name and the rewriter for its response, or `None` if no rule matches.
fn rewritten(rules: Vec<RewriteRule>, qname: &str) -> Option<(String, Arc<dyn ResponseRewriter>)> {
    match check(rules, qname) {
        QueryFilterVerdict::Pass => None,
        QueryFilterVerdict::Rewrite(RewrittenQuery {
            question, revert, ..
        }) => {
            let (name, _) = question.split_at(question.len() - 4);
            let name = Name::from_wire(name).map(|name| name.to_string());
            Some((name.unwrap_or_default(), revert))
        }
        other => panic!("{other:?}"),
    }
}

/// Builds a reply from pairs of owner and RDATA.
fn reply(records: &[(&str, Rdata)]) -> DecodedReply {
    let records = records.iter().map(|(owner, rdata)| {
        let mut octets = Vec::new();
        rdata.write_to(&mut octets);
        ReplyRecord {
            section: Section::Answer,
            owner: name(owner),
            rtype: rdata.rtype(),
            class: Class::IN,
            ttl: 300,
            rdata: octets,
        }
    });
    DecodedReply {
        records: records.collect(),
        ..DecodedReply::default()
    }
}

#[test]
fn matching_names_are_rewritten() {
    let exact = || NameMatch::Exact("old.test.".to_owned());
    let suffix = || NameMatch::Suffix(".a.test.".to_owned());
    for (from, to, qname, expected) in [
        (exact(), "new.test.", "OLD.test", Some("new.test.")),
        (exact(), "new.test.", "x.old.test", None),
        (
            NameMatch::Prefix("dev.".to_owned()),
            "live.",
            "dev.x",
            Some("live.x."),
        ),
        (suffix(), ".b.", "x.a.test", Some("x.b.")),
        (suffix(), ".b.", "a.test", None),
        (
            NameMatch::Substring(".eu.".to_owned()),
            ".us.",
            "x.eu.test",
            Some("x.us.test."),
        ),
        (
            NameMatch::Pattern(pattern(r"^(\w+)-(\d+)\.")),
            "{2}.{1}.test",
            "web-7.rack",
            Some("7.web.test."),
        ),
    ] {
        let found = rewritten(vec![rule(from, to, false)], qname);
        assert_eq!(found.map(|found| found.0).as_deref(), expected, "{qname}");
    }
}

#[test]
fn a_rewrite_to_an_invalid_name_fails() {
    for to in ["a..b", "{1}{1}{1}{1}{1}{1}{1}{1}"] {
        let rules = vec![rule(NameMatch::Pattern(pattern(r"^(\w+)\.")), to, false)];
        let verdict = check(rules, "abcdefghijklmno.test");
        assert!(
            matches!(&verdict, QueryFilterVerdict::Fail(why) if why.contains("invalid name")),
            "{verdict:?}"
        );
    }
}

#[test]
fn rules_apply_up_to_the_first_that_does_not_continue() {
    let chain = |continues| {
        let mut first = rule(NameMatch::Exact("a.".to_owned()), "b.", true);
        first.continues = continues;
        vec![first, rule(NameMatch::Exact("b.".to_owned()), "c.", true)]
    };
    let (name, _) = rewritten(chain(false), "a").unwrap();
    assert_eq!(name, "b.");
    let (name, revert) = rewritten(chain(true), "a").unwrap();
    assert_eq!(name, "c.");
    let mut reply = reply(&[("c", a(1))]);
    revert.revert(&mut reply);
    assert_eq!(reply.records[0].owner.to_string(), "a.");
}

#[test]
fn the_original_name_is_restored_in_answers() {
    let suffix = NameMatch::Suffix(".home.test.".to_owned());
    let rules = vec![rule(suffix, ".lan.", true)];
    let (_, revert) = rewritten(rules, "x.home.test").unwrap();
    let mut changed = reply(&[("x.lan", cname("y.lan")), ("y.lan", a(1)), ("lan", a(2))]);
    revert.revert(&mut changed);
    let expected = reply(&[
        ("x.home.test", cname("y.home.test")),
        ("y.home.test", a(1)),
        ("lan", a(2)),
    ]);
    assert_eq!(changed, expected);
}

#[test]
fn owners_and_targets_are_changed_by_patterns() {
    let substitution = |text, to: &str| NameSubstitution {
        pattern: pattern(text),
        to: to.to_owned(),
    };
    let rules = vec![RewriteRule {
        continues: false,
        action: RewriteAction::Name(NameRewrite {
            from: NameMatch::Exact("a.test.".to_owned()),
            to: "b.test.".to_owned(),
            reverts: true,
            owners: vec![substitution(r"^(.+)\.int\.$", "{1}.ext")],
            targets: vec![substitution(r"^(.+)\.int\.$", "{1}.public")],
        }),
    }];
    let (_, revert) = rewritten(rules, "a.test").unwrap();
    let mut changed = reply(&[("b.test", cname("c.int")), ("c.int", a(1))]);
    revert.revert(&mut changed);
    let expected = reply(&[("a.test", cname("c.public")), ("c.ext", a(1))]);
    assert_eq!(changed, expected);
}

#[test]
fn ttls_and_codes_are_changed() {
    let names = || NameMatch::Suffix(".test.".to_owned());
    for (range, expected) in [((0, 60), 60), ((600, u32::MAX), 600), ((30, 900), 300)] {
        let (min, max) = range;
        let ttl = RewriteAction::Ttl(names(), TtlRange { min, max });
        let rcode = RewriteAction::Rcode(names(), Rcode::SERVFAIL, Rcode::NOERROR);
        let rule = |action| RewriteRule {
            continues: true,
            action,
        };
        let (_, revert) = rewritten(vec![rule(ttl), rule(rcode)], "a.test").unwrap();
        for (before, after) in [
            (Rcode::SERVFAIL, Rcode::NOERROR),
            (Rcode::NXDOMAIN, Rcode::NXDOMAIN),
        ] {
            let mut changed = DecodedReply {
                rcode: before,
                ..reply(&[("a.test", a(1))])
            };
            revert.revert(&mut changed);
            assert_eq!((changed.rcode, changed.records[0].ttl), (after, expected));
        }
    }
}

#[test]
fn every_name_that_a_record_points_to_is_found() {
    let b = b"\x01b\0";
    let soa = [&b[..], b, &[7; 20]].concat();
    let naptr = [&[0, 1, 0, 2, 1, b'u', 0, 2, b'x', b'y'][..], b].concat();
    for (rtype, rdata) in [
        (Rtype::PTR, b.to_vec()),
        (Rtype::MX, [&[0, 9][..], b].concat()),
        (Rtype::SRV, [&[0; 6][..], b].concat()),
        (Rtype::SOA, soa),
        (Rtype::NAPTR, naptr),
    ] {
        let mut changed = reply(&[("a", a(1))]);
        changed.records[0].rtype = rtype;
        changed.records[0].rdata = rdata.clone();
        names::change_targets(&mut changed, |name| (name == "b.").then(|| "c.".to_owned()));
        let expected: Vec<u8> = rdata
            .iter()
            .map(|o| if *o == b'b' { b'c' } else { *o })
            .collect();
        assert_eq!(changed.records[0].rdata, expected, "{rtype}");
    }
}

#[test]
fn the_soa_of_a_negative_answer_is_of_a_zone_that_contains_the_name() {
    let suffix = || NameMatch::Suffix(".home.example.".into());
    let exact = || NameMatch::Exact("nas.home.example.".into());
    for (rule, alias, zone, expected) in [
        (
            rule(suffix(), ".lan.example.", true),
            None,
            "lan.example",
            Some("home.example"),
        ),
        (
            rule(suffix(), ".lan.example.", true),
            None,
            "example",
            Some("example"),
        ),
        (
            rule(suffix(), ".lan.example.", false),
            None,
            "lan.example",
            None,
        ),
        (
            rule(suffix(), ".a.lan.example.", true),
            None,
            "lan.example",
            None,
        ),
        (
            rule(exact(), "nas.lan.example.", true),
            None,
            "lan.example",
            None,
        ),
        (
            rule(exact(), "nas.lan.example.", true),
            Some("x.cdn.test"),
            "cdn.test",
            Some("cdn.test"),
        ),
    ] {
        let (qname, revert) = rewritten(vec![rule], "nas.home.example").unwrap();
        let mut reply = reply(alias.map(|target| (&*qname, cname(target))).as_slice());
        for (rtype, length) in [(Rtype::SOA, 22), (Rtype::NS, 1)] {
            reply.records.push(ReplyRecord {
                section: Section::Authority,
                owner: name(zone),
                rtype,
                class: Class::IN,
                ttl: 300,
                rdata: vec![0; length],
            });
        }
        revert.revert(&mut reply);
        reply
            .records
            .retain(|record| record.section == Section::Authority);
        let owners: Vec<_> = reply
            .records
            .into_iter()
            .map(|record| record.owner)
            .collect();
        let expected = expected.map_or(Vec::new(), |zone| vec![name(zone); 2]);
        assert_eq!(owners, expected, "{qname} in {zone}");
    }
}
