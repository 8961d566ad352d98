//! Tests of the answers of a signed zone and its NSEC chain.

use std::time::Duration;

use anyhow::ensure;
use hickory_proto::op::ResponseCode;
use hickory_proto::rr::RecordType;
use portolan_testkit::client::Query;
use portolan_testkit::process::ProcessBuilder;
use portolan_testkit::wait::pause;

use super::fixture::{SignedZoneFixture, SignedZoneOptions, ZONE, check_contains};
use super::keys::DnssecKeyFiles;
use super::validators::Validators;
use crate::dns::answer::rcode;

/// A query for each kind of record, with a fragment of the expected answer.
pub(super) const RECORDS: [(&str, &str); 13] = [
    ("@ SOA", "604800 5"),
    ("@ NS", "IN NS ns"),
    ("@ MX", "MX 10"),
    ("@ DNSKEY", "257 3"),
    ("mail A", "192.0.2.3"),
    ("mail CAA", "ca.example"),
    ("mail NSEC", "A MX TXT RRSIG NSEC HTTPS CAA"),
    ("www A", "192.0.2.2"),
    ("a.b.moved A", "192.0.2.4"),
    ("safe DS", "DS 1 13 2"),
    ("open DS", "ANSWER: 0"),
    ("b.deep A", "NOERROR"),
    ("www AAAA", "ANSWER: 1"),
];

#[test]
#[ignore = "needs bind, dig, unbound"]
fn every_record_and_every_gap_validates() -> anyhow::Result<()> {
    let (fixture, key) = SignedZoneFixture::with_default_key("")?;
    fixture.run("app")?;
    let validators = Validators::new(fixture.addr(), &key)?;
    for (question, expected) in RECORDS {
        validators.secure(question, expected)?;
    }
    validators.secure("app A", "192.0.2.10")?;
    // One nonexistent name in each gap of the NSEC chain.
    for name in
        "0 alias0 app0 b.b.deep gone gone0 x.mail moved0 ns0 open0 safe0 x.own.wild zz".split(' ')
    {
        validators.secure(&format!("{name} A"), "NXDOMAIN")?;
    }
    fixture.check_response("nobody A", &["NXDOMAIN", "!RRSIG", "!NSEC"])?;
    fixture.check_response("mail RRSIG +bufsize=512 +ignore", &[" tc"])?;
    fixture.check_response("ns A +dnssec +tcp", &["RRSIG A 13 3 60"])
}

#[test]
#[ignore = "needs bind, dig, unbound"]
fn names_in_mixed_case_validate() -> anyhow::Result<()> {
    let (fixture, key) = SignedZoneFixture::with_default_key("")?;
    let validators = Validators::new(fixture.addr(), &key)?;
    for question in ["mAiL MX", "MAIL HTTPS", "WwW A", "NoBody A", "X.WiLd A"] {
        validators.secure(question, "")?;
    }
    Ok(())
}

#[test]
#[ignore = "needs bind, dig, unbound"]
fn a_denied_type_hides_no_other_one() -> anyhow::Result<()> {
    let key = DnssecKeyFiles::recommended()?;
    for dnssec in ["denial nsec", "denial compact"] {
        let fixture = SignedZoneFixture::with_properties(&[&key], dnssec)?;
        let validators = Validators::new(fixture.addr(), &key)?;
        validators.secure("mail AAAA", "ANSWER: 0")?;
        for (rtype, expected) in [("MX", "MX 20"), ("TXT", "Some Text"), ("HTTPS", "alpn")] {
            check_contains(
                &validators.unbound(&format!("mail {rtype}"))?,
                &[" ad;", expected],
            )?;
        }
    }
    Ok(())
}

#[test]
#[ignore = "needs bind, dig, unbound"]
fn timing_a_denied_name_resolves_within_five_seconds_of_being_added() -> anyhow::Result<()> {
    let (fixture, key) = SignedZoneFixture::with_default_key("")?;
    let validators = Validators::new(fixture.addr(), &key)?;
    validators.secure("new A", "NXDOMAIN")?;
    fixture.run("new")?;
    fixture.check_response("new0 A +dnssec", &[" 5 IN SOA", " 5 IN NSEC", "! 60 IN"])?;
    // Unbound counts in whole seconds, the last one included.
    pause(Duration::from_secs(6));
    validators.secure("new A", "192.0.2.10")
}

#[test]
#[ignore = "needs bind, dig, unbound"]
fn delegations_are_secure_with_a_ds_and_insecure_without() -> anyhow::Result<()> {
    let key = DnssecKeyFiles::recommended()?;
    let child = DnssecKeyFiles::new("-a 15 -f KSK kid.example.org")?;
    let parent = format!(
        "{ZONE}kid NS ns\n{}\nplain NS ns\n*.far CNAME mail.kid\n",
        child.ds()?
    );
    let blocks = &format!(
        "kid.example.org:@dns {{\nfile child\ndnssec {{\nkey file {}.key\n}}\n}}\n\
         plain.example.org:@dns {{\nfile child\n}}\n",
        child.stem
    );
    let launch = |launch: ProcessBuilder| launch.file("db", &parent).file("child", ZONE);
    let fixture = start_with_blocks(&key, blocks, &launch)?;
    let validators = Validators::new(fixture.addr(), &key)?;
    validators.secure("mail.kid A", "192.0.2.2")?;
    validators.secure("x.far A", "192.0.2.2")?;
    check_contains(
        &validators.delv("mail.plain A")?,
        &["unsigned answer", "192.0.2.2"],
    )?;
    check_contains(
        &validators.unbound("mail.plain A")?,
        &["! ad;", "192.0.2.2"],
    )?;
    let proof = "NSEC plain.example.org. NS RRSIG NSEC";
    fixture.check_response(
        "x.open A +dnssec",
        &[proof, "192.0.2.7", "!RRSIG NS ", "!RRSIG A "],
    )?;
    fixture.check_response("x.safe A +dnssec", &["RRSIG DS", "!NSEC", "!RRSIG NS "])
}

#[test]
#[ignore = "needs bind, dig"]
fn an_alias_of_a_wildcard_keeps_its_proof_on_the_way_to_another_block() -> anyhow::Result<()> {
    let zone = format!("{ZONE}*.far CNAME mail.example.net.\n");
    let launch = |launch: ProcessBuilder| launch.file("db", &zone);
    let key = DnssecKeyFiles::recommended()?;
    let fixture = start_with_blocks(&key, "example.net:@dns {\nfile db\n}\n", &launch)?;
    fixture.check_response(
        "x.far A +dnssec",
        &["192.0.2.2", "RRSIG CNAME 13 3", "IN NSEC", "RRSIG NSEC"],
    )
}

#[test]
#[ignore = "needs bind, dig, unbound"]
fn wildcards_validate_even_with_directives_that_change_responses() -> anyhow::Result<()> {
    let (fixture, key) = SignedZoneFixture::with_default_key("minimal\nloadbalance")?;
    // The signature is that of the wildcard, whatever the name.
    fixture.check_response("x.y.wild A +dnssec", &["RRSIG A 13 3 ", "IN NSEC"])?;
    let validators = Validators::new(fixture.addr(), &key)?;
    for (question, expected) in [
        ("x.y.wild A", "192.0.2.5"),
        ("*.wild A", "192.0.2.5"),
        ("z.wild TXT", "ANSWER: 0"),
        ("own.wild A", "ANSWER: 0"),
        ("x.alias A", "192.0.2.3"),
    ] {
        validators.secure(question, expected)?;
    }
    Ok(())
}

#[test]
#[ignore = "needs bind, dig, unbound"]
fn the_addresses_of_a_clients_network_are_signed_by_themselves() -> anyhow::Result<()> {
    let key = DnssecKeyFiles::recommended()?;
    let lines = "hosts {\n127.0.0.9 both.example.org\n192.0.2.9 both.example.org\n}";
    let fixture = SignedZoneFixture::start(
        &[&key],
        SignedZoneOptions {
            docker: "localise_queries 127.0.0.0/8",
            lines,
            ..SignedZoneOptions::default()
        },
    )?;
    fixture.check_response("both A +dnssec", &["127.0.0.9", "!192.0.2.9"])?;
    Validators::new(fixture.addr(), &key)?.secure("both A", "127.0.0.9")
}

#[test]
#[ignore = "needs bind, dig"]
fn a_pool_chooses_among_the_addresses_of_a_clients_network() -> anyhow::Result<()> {
    let plan = SignedZoneOptions {
        docker: "localise_queries 127.0.0.0/8",
        lines: "pool lb.example.org {\ntarget 127.0.0.9\ntarget 192.0.2.9 weight 255\nanswer 1\n}",
        ..SignedZoneOptions::default()
    };
    let key = DnssecKeyFiles::recommended()?;
    let fixture = SignedZoneFixture::start(&[&key], plan)?;
    fixture.check_response("lb A +dnssec", &["127.0.0.9", "RRSIG", "!192.0.2.9"])?;
    Ok(())
}

#[test]
#[ignore = "needs bind, dig"]
fn random_names_cost_one_signature_for_each_gap_at_most() -> anyhow::Result<()> {
    let (fixture, _key) = SignedZoneFixture::with_default_key("")?;
    fixture.check_response("mail A", &["192.0.2.2"])?;
    assert_eq!(fixture.signatures()?, 0.0);
    let flood = |round: u32| {
        for (number, letter) in (0..260).zip(('a'..='z').cycle()) {
            let query = Query::new(
                &format!("{letter}{round}-{number}.example.org"),
                RecordType::A,
            );
            let response = fixture.server.udp().send_query(&query.dnssec_ok(true))?;
            ensure!(rcode(&response) == ResponseCode::NXDomain && response.authorities.len() >= 4);
        }
        fixture.signatures()
    };
    let first = flood(1)?;
    // The chain has 12 names.
    ensure!((2.0..=12.0).contains(&first), "{first}");
    assert_eq!(flood(2)?, first);
    assert_eq!(fixture.metric("coredns_dnssec_cache_misses_total")?, first);
    Ok(())
}

#[test]
#[ignore = "needs bind, dig, unbound"]
fn the_types_of_dnssec_are_answered_with_and_without_do() -> anyhow::Result<()> {
    let key = DnssecKeyFiles::recommended()?;
    let fixture = SignedZoneFixture::with_properties(&[&key], "cds")?;
    for option in ["+nodnssec", "+dnssec"] {
        fixture.check_response(
            &format!("mail RRSIG {option}"),
            &["ANSWER: 6", "RRSIG CAA", "!IN A "],
        )?;
    }
    for rtype in ["NSEC", "DNSKEY", "CDS", "CDNSKEY", "ANY"] {
        fixture.check_response(&format!("@ {rtype}"), &["ANSWER: 1", "!IN RRSIG"])?;
        fixture.check_response(&format!("@ {rtype} +dnssec"), &["ANSWER: 2", "IN RRSIG"])?;
    }
    fixture.check_response(
        "@ CDS +nosplit",
        &[&key.ds()?.replace("IN DS", "3600 IN CDS")],
    )?;
    Validators::new(fixture.addr(), &key)?.secure("mail ANY", "192.0.2.2")?;
    SignedZoneFixture::with(&[&key], "")?.check_response("@ CDS", &["NOERROR", "ANSWER: 0"])
}

/// Starts a signing server with additional server blocks, whose files are added by `launch`.
fn start_with_blocks(
    key: &DnssecKeyFiles,
    blocks: &str,
    launch: &dyn Fn(ProcessBuilder) -> ProcessBuilder,
) -> anyhow::Result<SignedZoneFixture> {
    let plan = SignedZoneOptions {
        blocks,
        launch: Some(launch),
        ..SignedZoneOptions::default()
    };
    SignedZoneFixture::start(&[key], plan)
}
