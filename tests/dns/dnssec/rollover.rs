//! Keys that take over from each other, by `dnssec-settime` alone.

use std::process::Command;

use anyhow::ensure;

use super::keys::Key;
use super::keys::run;
use super::site::Plan;
use super::site::Site;
use super::site::TRANSFER;
use super::site::eventually;
use super::site::has;
use super::validators::Validators;
use super::validators::are_there;
use super::validators::transferred;
use super::validators::verified;

/// Waits until so many keys are published, and these sign a type.
fn await_keys(site: &Site, published: usize, rtype: &str, signing: &[&Key]) -> anyhow::Result<()> {
    eventually(|| {
        let (zone, _) = transferred(site.addr())?;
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
            has(
                &signatures.concat(),
                &[&format!(" {} example.org.", key.tag()?)],
            )?;
        }
        Ok(())
    })?;
    verified(site.addr()).map(drop)
}

/// What `portolan dnssec ds` prints beside a server.
fn ds(site: &Site) -> anyhow::Result<String> {
    let mut command = Command::new(env!("CARGO_BIN_EXE_portolan"));
    run(command
        .args(["dnssec", "ds", "Example.org"])
        .current_dir(site.server.process().directory()))
}

#[test]
fn timing_a_zone_signing_key_is_published_activated_and_retired() -> anyhow::Result<()> {
    if !are_there() {
        return Ok(());
    }
    let entry = Key::new("-a 13 -L 1 -f KSK example.org")?;
    let (old, new) = (
        Key::new("-a 13 example.org")?,
        Key::new("-a 13 -G example.org")?,
    );
    let site = Site::with(&[&entry, &old, &new], TRANSFER)?;
    let validators = Validators::new(site.addr(), &entry)?;
    await_keys(&site, 2, "SOA", &[&old])?;
    await_keys(&site, 2, "DNSKEY", &[&entry])?;
    validators.secure("mail A", "192.0.2.2")?;
    new.set_times("-P now")?;
    await_keys(&site, 3, "SOA", &[&old])?;
    validators.secure("mail MX", "MX 20")?;
    // These times come without another change of the files.
    new.set_times("-A +3")?;
    old.set_times("-I +3")?;
    await_keys(&site, 3, "SOA", &[&new])?;
    validators.secure("mail TXT", "Some Text")?;
    old.set_times("-D now")?;
    await_keys(&site, 2, "SOA", &[&new])?;
    validators.secure("nobody A", "NXDOMAIN")?;
    assert_eq!(ds(&site)?.trim(), entry.ds()?);
    Ok(())
}

#[test]
fn timing_a_single_key_is_replaced_and_the_parent_is_told() -> anyhow::Result<()> {
    if !are_there() {
        return Ok(());
    }
    let (old, new) = (Key::usual()?, Key::new("-a 13 -G -f KSK example.org")?);
    let site = Site::start(
        &[&old, &new],
        Plan {
            dnssec: "cds",
            lines: TRANSFER,
            ..Plan::default()
        },
    )?;
    assert_eq!(ds(&site)?.trim(), old.ds()?);
    new.set_times("-P now -A now -P sync +1d")?;
    await_keys(&site, 2, "DNSKEY", &[&old, &new])?;
    site.says("@ CDS", &["ANSWER: 1"])?;
    has(&ds(&site)?, &[&old.ds()?, &new.ds()?])?;
    Validators::new(site.addr(), &old)?.secure("mail A", "192.0.2.2")?;
    let validators = Validators::new(site.addr(), &new)?;
    validators.secure("mail A", "192.0.2.2")?;
    new.set_times("-P sync now")?;
    old.set_times("-I now -D now")?;
    await_keys(&site, 1, "CDS", &[&new])?;
    validators.secure("@ CDS", &format!("CDS {} 13 2", new.tag()?))?;
    assert_eq!(ds(&site)?.trim(), new.ds()?);
    Ok(())
}
