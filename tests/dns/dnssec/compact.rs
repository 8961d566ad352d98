//! `denial compact` (RFC 9824).

use anyhow::ensure;
use hickory_proto::rr::RecordType;
use portolan_testkit::client::Query;
use portolan_testkit::process::ProcessBuilder;
use portolan_testkit::wait::eventually;

use super::answers::RECORDS;
use super::fixture::{SignedZoneFixture, SignedZoneOptions, TRANSFER, ZONE, check_contains};
use super::keys::DnssecKeyFiles;
use super::validators::{Validators, transfer_and_verify};

#[test]
#[ignore = "needs bind, dig, ldns, unbound"]
fn compact_denials_validate_and_deny_no_other_name() -> anyhow::Result<()> {
    // Two adjacent names of 255 bytes, with no possible name between them.
    let tail = format!("{0}.{0}.{0}", "x".repeat(63));
    let [long, neighbor] = ["a", "b"].map(|last| format!("{}{last}.{tail}", "x".repeat(48)));
    let key = DnssecKeyFiles::recommended()?;
    let zone = format!("{ZONE}{neighbor} A 192.0.2.99\n");
    let launch = |launch: ProcessBuilder| launch.file("db", &zone);
    let plan = SignedZoneOptions {
        dnssec: "denial compact",
        lines: &format!("{TRANSFER}\nloadbalance"),
        launch: Some(&launch),
        ..SignedZoneOptions::default()
    };
    let fixture = SignedZoneFixture::start(&[&key], plan)?;
    let nsec = r"IN NSEC \000.nobody.example.org. RRSIG NSEC ";
    fixture.check_response(
        "nobody A +dnssec",
        &["NOERROR", nsec, "AUTHORITY: 4", "flags: do;"],
    )?;
    fixture.check_response("nobody A", &["NXDOMAIN", "!NSEC"])?;
    fixture.check_response("mail NSEC", &[r"IN NSEC \000.mail."])?;
    fixture.check_response(
        "x.open A +dnssec",
        &[r"NSEC open\000.example.org. NS RRSIG NSEC"],
    )?;
    fixture.check_response("x.wild A +dnssec", &["RRSIG A 13 4", "!NSEC"])?;
    fixture.check_response("mail TYPE128", &["FORMERR", "EDE: 30"])?;
    fixture.check_response(
        &format!("{long} A +dnssec"),
        &[&format!("IN NSEC {neighbor}.")],
    )?;

    // Both query and response end with the OPT record's flags and its options length.
    let do_and_co = [0xc0, 0, 0, 0];
    let mut query = Query::new("other.example.org", RecordType::A)
        .dnssec_ok(true)
        .encode()?;
    query.splice(query.len() - 4.., do_and_co);
    let response = fixture.server.udp().exchange(&query)?.unwrap_or_default();
    ensure!(
        response.ends_with(&do_and_co) && response[3] & 0x0f == 3,
        "{response:?}"
    );

    let validators = Validators::new(fixture.addr(), &key)?;
    for question in [
        "nobody A",
        "nobody NSEC",
        "gone A",
        "x.wild A",
        "x.wild TXT",
        &format!("{long} A"),
    ] {
        validators.secure(question, "NOERROR")?;
    }
    validators.secure(&format!("{neighbor} A"), "192.0.2.99")?;
    for (question, expected) in RECORDS {
        validators.secure(question, expected)?;
    }
    // Secondaries cannot sign on the fly, so they get the full NSEC chain.
    check_contains(
        &eventually(|| transfer_and_verify(fixture.addr()))?,
        &["IN NSEC mail.example.org."],
    )
}
