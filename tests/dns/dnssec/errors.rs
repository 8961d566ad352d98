//! Tests of the errors for keys and zones that cannot be used.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use anyhow::ensure;
use portolan_testkit::process::{ProcessBuilder, free_port};
use portolan_testkit::program::require_root;

use super::fixture::{SignedZoneFixture, SignedZoneOptions, ZONE, check_contains};
use super::keys::DnssecKeyFiles;
use super::validators::Validators;
use crate::support::portolan;

/// Runs a command and checks that it prints `text` and exits with the expected success.
fn assert_exits(
    command: &str,
    key: &str,
    zone: &str,
    success: bool,
    text: &str,
) -> anyhow::Result<()> {
    let corefile = format!(
        "example.org:{} {{\nfile db\ndnssec {{\nkey file {key}\n}}\n}}",
        free_port()
    );
    let mut process = portolan()
        .args(command.split(' '))
        .file("db", zone)
        .corefile(&corefile)
        .start()?;
    process.wait_for_line(text)?;
    ensure!(
        process.wait()?.success() == success,
        "{command}: {:?}",
        process.lines()
    );
    Ok(())
}

#[test]
#[ignore = "needs bind"]
fn an_unsignable_key_or_zone_is_rejected_with_its_position() -> anyhow::Result<()> {
    let key = DnssecKeyFiles::recommended()?;
    let weak = DnssecKeyFiles::new("-a 8 -b 1024 example.org")?;
    let foreign = DnssecKeyFiles::new("-a 13 example.net")?;
    let sha1 = DnssecKeyFiles::new("-a 5 -b 1024 example.org")?;
    let presigned = format!("{ZONE}@ RRSIG SOA 13 2 60 2 1 1 example.org. AAAA\n");
    let hashed = format!("{ZONE}@ NSEC3PARAM 1 0 0 -\n");
    for (key, zone, text) in [
        (&weak, ZONE, ".key:5:1: an RSA key needs 2048"),
        (&sha1, ZONE, ".key:5:1: algorithm 5 is not supported"),
        (
            &foreign,
            ZONE,
            "Corefile:4:10: this is a key of example.net.",
        ),
        (
            &key,
            &presigned,
            "Corefile:3:1: the zone example.org. is already signed",
        ),
        (&key, &hashed, "NSEC3PARAM records"),
    ] {
        for command in ["check", "serve"] {
            assert_exits(command, &key.stem, zone, false, text)?;
        }
    }
    assert_exits(
        "serve",
        "Knone",
        ZONE,
        false,
        "Corefile:4:10: cannot read Knone.key",
    )?;
    assert_exits(
        "dnssec ds www.example.org",
        &key.stem,
        ZONE,
        false,
        "does not sign the zone www.",
    )?;
    fs::set_permissions(
        format!("{}.private", key.stem),
        fs::Permissions::from_mode(0o644),
    )?;
    assert_exits("check", &key.stem, ZONE, true, "can be read by all users")
}

#[test]
fn check_warns_of_updates_to_a_zone_that_was_signed_elsewhere() -> anyhow::Result<()> {
    let presigned = format!("{ZONE}@ RRSIG SOA 13 2 60 2 1 1 example.org. AAAA\n");
    let corefile = "example.org:1053 {\nfile db\ndynupdate\n}";
    let process = portolan()
        .args(["check"])
        .file("db", &presigned)
        .corefile(corefile)
        .start()?;
    process.wait_for_line("was signed elsewhere, so dynupdate cannot add records")?;
    Ok(())
}

#[test]
#[ignore = "needs bind, dig, unbound"]
fn a_key_whose_file_is_damaged_keeps_signing() -> anyhow::Result<()> {
    let (fixture, key) = SignedZoneFixture::with_default_key("")?;
    key.edit("private", "Activate: ", "Activate: soon")?;
    fixture
        .server
        .process
        .wait_for_line(".private:6:11: expected a time")?;
    Validators::new(fixture.addr(), &key)?.secure("mail A", "192.0.2.2")
}

#[test]
#[ignore = "needs root, bind, dig"]
fn a_reload_keeps_the_keys_that_only_root_may_read() -> anyhow::Result<()> {
    require_root()?;
    let key = DnssecKeyFiles::recommended()?;
    let launch = |launch: ProcessBuilder| launch.args(["--user", "65534:65534"]);
    let fixture = SignedZoneFixture::start(
        &[&key],
        SignedZoneOptions {
            launch: Some(&launch),
            ..SignedZoneOptions::default()
        },
    )?;
    fixture.reload()?;
    check_contains(
        &fixture.server.output(),
        &["key not loaded, keeping the last", "Permission denied"],
    )?;
    fixture.check_response("mail A +dnssec", &["RRSIG A"])
}
