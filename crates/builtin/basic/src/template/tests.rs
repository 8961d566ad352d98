use regex::Regex;

use super::*;
use crate::testing::{name, query_with, request};

fn template(patterns: &[&str], answers: &[&str]) -> TemplateStage {
    let answer = |text: &&str| RecordTemplate {
        section: Section::Answer,
        text: (*text).to_owned(),
        compiled: Arc::new(GoTemplate::parse(text).unwrap()),
    };
    let settings = Template {
        class: Some(Class::IN),
        rtype: None,
        zones: vec![name("test"), name("b.test")],
        patterns: patterns
            .iter()
            .map(|p| ComparableRegex(Regex::new(p).unwrap()))
            .collect(),
        records: answers.iter().map(answer).collect(),
        rcode: Rcode::NOERROR,
        ederror: None,
        fallthrough: Some(Fallthrough {
            zones: vec![name("open.test")],
        }),
    };
    TemplateStage::new(vec![settings], "")
}

fn answer(template: &TemplateStage, qname: &str, qtype: Rtype, class: Class) -> QueryStageResult {
    let octets = query_with(qname, qtype, class, &[]);
    let query = Query::read(&octets).unwrap();
    let result = template.answer(&request(&query));
    let is_passed_on = matches!(result, QueryStageResult::Next);
    assert_eq!(template.may_answer(&request(&query)), !is_passed_on);
    result
}

/// Returns the owner, TTL, type and RDATA of the first record in the answer, or the failure as
/// text.
fn first_record(
    template: &TemplateStage,
    qname: &str,
) -> Result<(String, u32, Rtype, Vec<u8>), String> {
    match answer(template, qname, Rtype::A, Class::IN) {
        QueryStageResult::Reply(reply, _) => {
            let record = reply.records.first().unwrap();
            let data = record.rdata.clone();
            Ok((record.owner.to_string(), record.ttl, record.rtype, data))
        }
        QueryStageResult::Failed(why) => Err(why),
        other => Err(format!("{other:?}").to_lowercase()),
    }
}

#[test]
fn a_record_is_rendered_from_the_question() {
    for (patterns, text, owner, ttl, rtype, data) in [
        (
            &[r"^vm(?P<net>[0-9a-f]{2})(?P<host>[0-9a-f]{2})\."][..],
            "{{ .Name }} 60 IN A 172.16.{{ parseInt .Group.net 16 16 }}.{{ parseInt .Group.host 16 8 }}",
            "vm0aff.b.test.",
            60,
            Rtype::A,
            &[172, 16, 10, 255][..],
        ),
        (
            &[],
            "{{ .Zone }} 1h30m {{ .Class }} A 192.0.2.1",
            "b.test.",
            5_400,
            Rtype::A,
            &[192, 0, 2, 1],
        ),
        (
            &[],
            "{{ .Name }} A {{ .Remote }}",
            "vm0aff.b.test.",
            3_600,
            Rtype::A,
            &[127, 0, 0, 1],
        ),
        (
            &["x", "0(a)"],
            "www 1d IN CNAME {{ index .Match 1 }}",
            "www.",
            86_400,
            Rtype::CNAME,
            b"\x01a\0",
        ),
        (
            &[],
            "{{ .Question.Name }} 7 IN TXT \"{{ .Question.Name }} {{ .Type }}\"",
            "vm0aff.b.test.",
            7,
            Rtype::TXT,
            b"\x10VM0aff.b.test. A",
        ),
        (
            &[],
            "@ 5 IN SOA ns. admin. (1 2\n3 4 5)",
            ".",
            5,
            Rtype::SOA,
            &[
                2, b'n', b's', 0, 5, b'a', b'd', b'm', b'i', b'n', 0, 0, 0, 0, 1, 0, 0, 0, 2, 0, 0,
                0, 3, 0, 0, 0, 4, 0, 0, 0, 5,
            ],
        ),
    ] {
        let found = first_record(&template(patterns, &[text]), "VM0aff.b.test");
        let expected = (owner.to_owned(), ttl, rtype, data.to_vec());
        assert_eq!(found, Ok(expected), "{text}");
    }
}

#[test]
fn templates_support_all_zone_file_types() {
    for (data, expected) in [
        ("LOC 52 22 23 N 4 53 32 E 10m", Rtype::LOC),
        ("URI 10 1 \"https://example.org/\"", Rtype::URI),
    ] {
        let found = first_record(&template(&[], &[&format!("x.test. {data}")]), "x.test");
        assert_eq!(found.map(|(_, _, rtype, _)| rtype), Ok(expected));
    }
}

#[test]
fn an_invalid_record_is_a_failure() {
    for text in [
        "{{ .Name }} 60 IN A not-an-address",
        "{{ .Name }} 60 IN A 10.0.0.700",
        "{{ .Name }} 60 IN A {{ .Group.missing }}",
        "{{ .Name }} 60 IN A {{ nobody .Name }}",
        "",
    ] {
        let failed = first_record(&template(&[], &[text]), "x.test");
        assert!(
            failed.as_ref().is_err_and(|why| why != "next"),
            "{text}: {failed:?}"
        );
    }
}

#[test]
fn queries_that_do_not_match_fall_through() {
    let mut template = template(&["^a"], &["{{ .Name }} 1 IN A 192.0.2.1"]);
    template.templates[0].settings.rtype = Some(Rtype::A);
    for (qname, qtype, class, is_next) in [
        ("a.test", Rtype::A, Class::IN, false),
        ("a.test", Rtype::AAAA, Class::IN, true),
        ("a.test", Rtype::A, Class(3), true),
        ("a.example", Rtype::A, Class::IN, true),
        ("b.open.test", Rtype::A, Class::IN, true),
        ("b.test", Rtype::A, Class::IN, false),
    ] {
        let result = answer(&template, qname, qtype, class);
        assert_eq!(
            matches!(result, QueryStageResult::Next),
            is_next,
            "{qname} {qtype}: {result:?}"
        );
    }
    let result = answer(&template, "b.test", Rtype::A, Class::IN);
    assert!(matches!(result, QueryStageResult::Failed(_)));
}

#[test]
fn a_ttl_may_have_units() {
    for (word, expected) in [
        ("1h", Some(3_600)),
        ("1W2d3h4M5s", Some(788_645)),
        ("60", Some(60)),
        ("A", None),
        ("h", None),
        ("1h5", None),
        ("99999999w", None),
    ] {
        let text = format!("x.test. {word} IN A 192.0.2.1");
        let found = first_record(&template(&[], &[&text]), "x.test");
        assert_eq!(found.ok().map(|(_, ttl, ..)| ttl), expected, "{word}");
    }
}

#[test]
fn a_query_of_type_any_is_answered_by_a_template_that_has_records() {
    let record = "{{ .Name }} 60 IN {{ .Type }} 192.0.2.1";
    for (answers, expected) in [(&[record][..], Some(Rtype::A)), (&[], None)] {
        let mut stage = template(&[], answers);
        stage.templates[0].settings.rtype = Some(Rtype::A);
        let rtype = match answer(&stage, "a.test", Rtype::ANY, Class::IN) {
            QueryStageResult::Reply(reply, _) => Some(reply.records[0].rtype),
            QueryStageResult::Next => None,
            other => panic!("{other:?}"),
        };
        assert_eq!(rtype, expected);
    }
}

#[test]
fn a_query_of_type_any_passes_a_template_of_another_type_that_does_not_match() {
    let mut stage = template(&["^_acme"], &["{{ .Name }} 60 IN TXT x"]);
    stage.templates[0].settings.rtype = Some(Rtype::TXT);
    let result = answer(&stage, "www.test", Rtype::ANY, Class::IN);
    assert!(matches!(result, QueryStageResult::Next), "{result:?}");
}

#[test]
fn records_that_are_parsed_once_equal_the_rendered_ones() {
    for (text, is_fixed) in [
        ("{{ .Name }} 60 IN A 192.0.2.1", true),
        ("{{.Name}} TXT \"a }} b\"", true),
        ("other.test. 60 CH TXT a", true),
        ("{{ .Name }}example. 60 IN A 192.0.2.1", false),
        ("{{ .Name }} 60 IN CNAME a.{{ .Zone }}", false),
        ("{{ .Zone }} 60 IN A 192.0.2.1", false),
        ("{{ .Name }} 60 IN A no-address", false),
    ] {
        let prepared = template(&["^a"], &[text]);
        assert_eq!(prepared.templates[0].fixed.is_some(), is_fixed, "{text}");
        let mut rendering = template(&["^a"], &[text]);
        rendering.templates[0].fixed = None;

        for qname in ["A.b.test", "a-1.test", "unmatched.test", "b.open.test"] {
            assert_eq!(
                first_record(&prepared, qname),
                first_record(&rendering, qname),
                "{text} for {qname}"
            );
        }
    }
}
