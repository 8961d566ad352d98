//! `denial compact` (RFC 9824).

use anyhow::ensure;
use hickory_proto::rr::RecordType;
use portolan_testkit::client::Query;
use portolan_testkit::process::Launch;

use super::answers::RECORDS;
use super::keys::Key;
use super::site::Plan;
use super::site::Site;
use super::site::TRANSFER;
use super::site::ZONE;
use super::site::eventually;
use super::site::has;
use super::validators::Validators;
use super::validators::are_there;
use super::validators::verified;

#[test]
fn compact_denials_validate_and_deny_no_other_name() -> anyhow::Result<()> {
    if !are_there() {
        return Ok(());
    }
    // Names of 255 octets, between which there is no other.
    let tail = format!("{0}.{0}.{0}", "x".repeat(63));
    let [long, neighbor] = ["a", "b"].map(|last| format!("{}{last}.{tail}", "x".repeat(48)));
    let (key, zone) = (Key::usual()?, format!("{ZONE}{neighbor} A 192.0.2.99\n"));
    let launch = |launch: Launch| launch.file("db", &zone);
    let plan = Plan {
        dnssec: "denial compact",
        lines: &format!("{TRANSFER}\nloadbalance"),
        launch: Some(&launch),
        ..Plan::default()
    };
    let site = Site::start(&[&key], plan)?;
    let nsec = r"IN NSEC \000.nobody.example.org. RRSIG NSEC ";
    site.says(
        "nobody A +dnssec",
        &["NOERROR", nsec, "AUTHORITY: 4", "flags: do;"],
    )?;
    site.says("nobody A", &["NXDOMAIN", "!NSEC"])?;
    site.says("mail NSEC", &[r"IN NSEC \000.mail."])?;
    site.says(
        "x.open A +dnssec",
        &[r"NSEC open\000.example.org. NS RRSIG NSEC"],
    )?;
    site.says("x.wild A +dnssec", &["RRSIG A 13 4", "!NSEC"])?;
    site.says("mail TYPE128", &["FORMERR", "EDE: 30"])?;
    site.says(
        &format!("{long} A +dnssec"),
        &[&format!("IN NSEC {neighbor}.")],
    )?;

    // Query and response end with the flags of the OPT, and the length of its options.
    let do_and_co = [0xc0, 0, 0, 0];
    let mut query = Query::new("other.example.org", RecordType::A)
        .dnssec_ok(true)
        .encode()?;
    query.splice(query.len() - 4.., do_and_co);
    let response = site.server.udp().exchange(&query)?.unwrap_or_default();
    ensure!(
        response.ends_with(&do_and_co) && response[3] & 0x0f == 3,
        "{response:?}"
    );

    let validators = Validators::new(site.addr(), &key)?;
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
    // Secondaries cannot sign: they get the chain.
    has(
        &eventually(|| verified(site.addr()))?,
        &["IN NSEC mail.example.org."],
    )
}
