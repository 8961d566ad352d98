//! Keys and zones that cannot be used.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use anyhow::ensure;
use portolan_testkit::process::Launch;
use portolan_testkit::process::free_port;

use super::keys::Key;
use super::site::Plan;
use super::site::Site;
use super::site::ZONE;
use super::site::has;
use super::validators::Validators;
use super::validators::are_there;
use crate::support::needs_root;
use crate::support::portolan;

/// Checks that a command ends, with or without success, and says something.
fn ends(command: &str, key: &str, zone: &str, success: bool, text: &str) -> anyhow::Result<()> {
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
fn what_cannot_be_signed_is_refused_with_its_place() -> anyhow::Result<()> {
    if !are_there() {
        return Ok(());
    }
    let (key, weak) = (Key::usual()?, Key::new("-a 8 -b 1024 example.org")?);
    let (foreign, sha1) = (
        Key::new("-a 13 example.net")?,
        Key::new("-a 5 -b 1024 example.org")?,
    );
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
            ends(command, &key.stem, zone, false, text)?;
        }
    }
    ends(
        "serve",
        "Knone",
        ZONE,
        false,
        "Corefile:4:10: cannot read Knone.key",
    )?;
    ends(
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
    ends("check", &key.stem, ZONE, true, "can be read by all users")
}

#[test]
fn a_key_whose_file_is_damaged_goes_on_signing() -> anyhow::Result<()> {
    let Some((site, key)) = Site::usual("")? else {
        return Ok(());
    };
    key.edit("private", "Activate: ", "Activate: soon")?;
    site.server
        .process()
        .wait_for_line(".private:6:11: expected a time")?;
    Validators::new(site.addr(), &key)?.secure("mail A", "192.0.2.2")
}

#[test]
fn a_reload_keeps_the_keys_that_only_root_may_read() -> anyhow::Result<()> {
    if !are_there() {
        return Ok(());
    }
    if !needs_root() {
        return Ok(());
    }
    let key = Key::usual()?;
    let launch = |launch: Launch| launch.args(["--user", "65534:65534"]);
    let site = Site::start(
        &[&key],
        Plan {
            launch: Some(&launch),
            ..Plan::default()
        },
    )?;
    site.reload()?;
    has(
        &site.server.output(),
        &["key not loaded, keeping the last", "Permission denied"],
    )?;
    site.says("mail A +dnssec", &["RRSIG A"])
}
