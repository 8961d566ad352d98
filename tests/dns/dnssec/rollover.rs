//! Tests of key rollovers that are driven only by `dnssec-settime`.

use std::process::Command;

use anyhow::ensure;
use portolan_testkit::wait::eventually;

use super::fixture::{SignedZoneFixture, SignedZoneOptions, TRANSFER, check_contains};
use super::keys::{DnssecKeyFiles, run};
use super::validators::{Validators, transfer_and_verify, transfer_zone};

/// Waits until `published` DNSKEY records exist and exactly the keys in `signing` sign `rtype`.
fn await_keys(
    fixture: &SignedZoneFixture,
    published: usize,
    rtype: &str,
    signing: &[&DnssecKeyFiles],
) -> anyhow::Result<()> {
    eventually(|| {
        let (zone, _) = transfer_zone(fixture.addr())?;
        let covered = format!("IN RRSIG {rtype} ");
        let signatures: Vec<_> = zone
            .lines()
            .filter(|line| line.contains(&covered))
            .collect();
        ensure!(
            zone.matches("IN DNSKEY").count() == published && signatures.len() == signing.len(),
            "{zone}"
        );
        for key in signing {
            check_contains(
                &signatures.concat(),
                &[&format!(" {} example.org.", key.tag()?)],
            )?;
        }
        Ok(())
    })?;
    transfer_and_verify(fixture.addr()).map(drop)
}

/// Runs `portolan dnssec ds` in the server's directory and returns its output.
fn ds(fixture: &SignedZoneFixture) -> anyhow::Result<String> {
    let mut command = Command::new(env!("CARGO_BIN_EXE_portolan"));
    run(command
        .args(["dnssec", "ds", "Example.org"])
        .current_dir(fixture.server.process.directory()))
}

#[test]
#[ignore = "needs bind, dig, ldns, unbound"]
fn timing_a_zone_signing_key_is_published_activated_and_retired() -> anyhow::Result<()> {
    let entry = DnssecKeyFiles::new("-a 13 -L 1 -f KSK example.org")?;
    let old = DnssecKeyFiles::new("-a 13 example.org")?;
    let new = DnssecKeyFiles::new("-a 13 -G example.org")?;
    let fixture = SignedZoneFixture::with(&[&entry, &old, &new], TRANSFER)?;
    let validators = Validators::new(fixture.addr(), &entry)?;
    await_keys(&fixture, 2, "SOA", &[&old])?;
    await_keys(&fixture, 2, "DNSKEY", &[&entry])?;
    validators.secure("mail A", "192.0.2.2")?;
    new.set_times("-P now")?;
    await_keys(&fixture, 3, "SOA", &[&old])?;
    validators.secure("mail MX", "MX 20")?;
    // These times take effect later, without another change to the files.
    new.set_times("-A +3")?;
    old.set_times("-I +3")?;
    await_keys(&fixture, 3, "SOA", &[&new])?;
    validators.secure("mail TXT", "Some Text")?;
    old.set_times("-D now")?;
    await_keys(&fixture, 2, "SOA", &[&new])?;
    validators.secure("nobody A", "NXDOMAIN")?;
    assert_eq!(ds(&fixture)?.trim(), entry.ds()?);
    Ok(())
}

#[test]
#[ignore = "needs bind, dig, ldns, unbound"]
fn timing_a_single_key_is_replaced_and_cds_signals_the_parent() -> anyhow::Result<()> {
    let old = DnssecKeyFiles::recommended()?;
    let new = DnssecKeyFiles::new("-a 13 -G -f KSK example.org")?;
    let fixture = SignedZoneFixture::start(
        &[&old, &new],
        SignedZoneOptions {
            dnssec: "cds",
            lines: TRANSFER,
            ..SignedZoneOptions::default()
        },
    )?;
    assert_eq!(ds(&fixture)?.trim(), old.ds()?);
    new.set_times("-P now -A now -P sync +1d")?;
    await_keys(&fixture, 2, "DNSKEY", &[&old, &new])?;
    fixture.check_response("@ CDS", &["ANSWER: 1"])?;
    check_contains(&ds(&fixture)?, &[&old.ds()?, &new.ds()?])?;
    Validators::new(fixture.addr(), &old)?.secure("mail A", "192.0.2.2")?;
    let validators = Validators::new(fixture.addr(), &new)?;
    validators.secure("mail A", "192.0.2.2")?;
    new.set_times("-P sync now")?;
    old.set_times("-I now -D now")?;
    await_keys(&fixture, 1, "CDS", &[&new])?;
    validators.secure("@ CDS", &format!("CDS {} 13 2", new.tag()?))?;
    assert_eq!(ds(&fixture)?.trim(), new.ds()?);
    Ok(())
}
