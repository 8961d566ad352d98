//! Tests that dynamic records reach secondary servers.

use std::fs;
use std::net::SocketAddr;

use anyhow::{Context as _, ensure};
use portolan_testkit::program;
use portolan_testkit::servers::free_address;
use portolan_testkit::wait::eventually;
use tempfile::NamedTempFile;

use super::fixture::{
    ALLOW_ADMIN, UpdateServer, absolute, await_values, container, corefile, key_statement,
    run_updater,
};
use super::guide::{GuideNetwork, LOCAL_SERVER, block, shell};
use crate::dns::dnssec::keys::DnssecKeyFiles;
use crate::dns::transfers::peer::PeerKind;
use crate::support::portolan;

#[test]
#[ignore = "needs namespaces, dig, ip"]
fn the_secondary_of_the_guide_serves_the_records_while_the_primary_is_down() -> anyhow::Result<()> {
    const GUIDE: &str = "secondary.md";
    const PRINTER: &str = "printer.lan.example.org.";
    let network = GuideNetwork::start(2, &["nsupdate"])?;
    let first = network.host(0, Some("192.0.2.53"))?;
    let second = network.host(1, Some("192.0.2.54"))?;
    let state = second.state.path().to_string_lossy();
    let primary_corefile = block(GUIDE, "dynupdate")?;
    let secondary_corefile = block(GUIDE, "transfer from")?.replace("/var/lib/portolan", &state);
    first.engine.control().run(container("app.lan"));
    let primary = first.serve(&primary_corefile)?;
    let secondary = second.serve(&secondary_corefile)?;
    second.await_values("app.lan", "A", &["192.0.2.53"])?;

    let key = key_statement("admin");
    first.run(shell(&block(GUIDE, "nsupdate")?).file("admin.key", &key))?;
    second.await_values(PRINTER, "A", &["192.0.2.9"])?;
    let copy = second.state.path().join("zones/lan.example.org.zone");
    let is_stored = || fs::read_to_string(&copy).is_ok_and(|text| text.contains(PRINTER));
    ensure!(eventually(is_stored), "{}", secondary.output());

    // Dropping a server kills it.
    drop((primary, secondary));
    let _secondary = second.serve(&secondary_corefile)?;
    second.await_values(PRINTER, "A", &["192.0.2.9"])?;
    ensure!(second.values("app.lan", "A")? == ["192.0.2.53"]);
    let update = || {
        let commands = "update add camera.lan.example.org 300 A 192.0.2.10";
        run_updater("nsupdate", LOCAL_SERVER, Some("admin"), commands)
    };
    let refused = second.namespace.enter(update)?;
    ensure!(refused.stderr.contains("NOTIMP"), "{refused:?}");

    let _primary = first.serve(&primary_corefile)?;
    first.await_values(PRINTER, "A", &["192.0.2.9"])?;
    first.namespace.enter(update)?.ensure_code(0)?;
    second.await_values("camera.lan", "A", &["192.0.2.10"])?;
    ensure!(second.values(PRINTER, "A")? == ["192.0.2.9"]);
    Ok(())
}

#[test]
#[ignore = "needs bind, dig"]
fn an_update_of_a_signed_zone_validates_on_the_primary_and_on_bind() -> anyhow::Result<()> {
    program::require(&["delv"])?;
    let key = DnssecKeyFiles::recommended()?;
    let at = free_address();
    let directives = format!(
        "zone {{\nns ns.example.org 192.0.2.53\n}}\ndnssec {{\nkey file {}\n}}",
        key.stem
    );
    let corefile = corefile(ALLOW_ADMIN, &directives).replace("to *", &format!("to {at}"));
    let server = UpdateServer::launch(portolan(), &corefile)?;
    server.nsupdate("update add old.example.org 300 A 192.0.2.8")?;
    let bind = PeerKind::Bind.secondary(at, server.addr(), false)?;
    await_values(at, "old", "A", &["192.0.2.8"])?;

    let anchor = trust_anchor(&key)?;
    let ensure_validated = |address| -> anyhow::Result<()> {
        for (name, expected) in [
            ("printer", ["; fully validated", "192.0.2.9"]),
            ("old", ["negative response, fully validated", "NXDOMAIN"]),
        ] {
            let text = delv(address, &anchor, name)?;
            ensure!(expected.iter().all(|it| text.contains(it)), "{text}");
        }
        Ok(())
    };
    server.nsupdate(
        "update delete old.example.org\nupdate add printer.example.org 300 A 192.0.2.9",
    )?;
    ensure_validated(server.addr())?;
    await_values(at, "printer", "A", &["192.0.2.9"]).with_context(|| bind.output())?;
    ensure_validated(at)
}

/// Writes the trust anchor of a key in the syntax of delv.
fn trust_anchor(key: &DnssecKeyFiles) -> anyhow::Result<NamedTempFile> {
    let ds = key.ds()?;
    let file = NamedTempFile::new()?;
    let (head, digest) = ds.rsplit_once(' ').context("no digest")?;
    let head = head.replace("IN DS", "static-ds");
    fs::write(&file, format!("trust-anchors {{ {head} \"{digest}\"; }};"))?;
    Ok(file)
}

/// Runs delv for the address of a name, and returns all its output.
fn delv(server: SocketAddr, anchor: &NamedTempFile, name: &str) -> anyhow::Result<String> {
    let output = program::command("delv")
        .args(["@127.0.0.1", "-p", &server.port().to_string()])
        .args(["+root=example.org", &absolute(name), "A", "-a"])
        .arg(anchor.path())
        .output()?;
    Ok(String::from_utf8([output.stdout, output.stderr].concat())?)
}

#[test]
#[ignore = "needs dig"]
fn a_server_without_dynupdate_signs_its_refusal_and_logs_a_refused_transfer() -> anyhow::Result<()>
{
    let corefile = corefile("", "zone").replace("dynupdate {\n\n}\n", "");
    let server = UpdateServer::launch(portolan(), &corefile.replace("to *", "to 192.0.2.1"))?;
    let commands = "zone example.org\nupdate add a.example.org 60 A 192.0.2.1";
    for _ in 0..3 {
        let refused = run_updater("nsupdate", server.addr(), Some("admin"), commands)?;
        ensure!(refused.stderr == "update failed: NOTIMP\n", "{refused:?}");
    }
    server.await_count("Send the updates to the zone's primary", 1)?;
    crate::support::dig(server.addr(), &["example.org", "axfr"])?;
    server.await_count("transfer refused", 1)
}
