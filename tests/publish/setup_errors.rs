//! Tests that each common setup error produces a message that names it.

use anyhow::{Context as _, ensure};
use portolan_testkit::process::{ProcessBuilder, free_port};
use portolan_testkit::program::faketime_library;
use portolan_testkit::wait::eventually;

use super::fixture::{container, corefile};
use super::peer::{READER, SECRET, UpdateServerKind};
use crate::docker::fake::FakeEngine;
use crate::server::TestServer;

/// Returns a TSIG key file in BIND's format.
fn key(name: &str, algorithm: &str, secret: &str) -> String {
    format!("key \"{name}\" {{ algorithm {algorithm}; secret \"{secret}\"; }};\n")
}

#[test]
#[ignore = "needs bind, dig, faketime, knot, powerdns"]
fn wrong_key_clock_permission_or_zone_is_named() -> anyhow::Result<()> {
    let good = key("portolan", "hmac-sha256", SECRET);
    let library = faketime_library()?;
    for kind in UpdateServerKind::all() {
        let peer = kind.start()?;
        let before = peer.records()?;
        // PowerDNS rejects a key without giving a reason.
        let refused = |own: &'static str| match kind {
            UpdateServerKind::PowerDns => "rejected a request signed with the key",
            _ => own,
        };
        let check = |file: &str,
                     zone: &str,
                     prepare: &dyn Fn(ProcessBuilder) -> ProcessBuilder,
                     wanted: &str| {
            let engine = FakeEngine::in_temp_dir()?;
            engine
                .control()
                .run(container("a", "app.example.org", "198.51.100.7"));
            let corefile =
                corefile(&engine, peer.addr(), "key_file a.key").replace("zone example.org", zone);
            let site =
                TestServer::start_with(&corefile, |launch, _| prepare(launch.file("a.key", file)))?;
            let line = eventually(|| site.line("reconciliation failed"))
                .with_context(|| format!("{kind:?}, {wanted}: {}", site.output()))?;
            ensure!(line.contains(wanted), "{kind:?}: {line}\nlacks {wanted:?}");
            ensure!(line.contains("\"hint\":"), "{kind:?}: {line}");
            ensure!(!site.output().contains(SECRET), "{}", site.output());
            Ok(())
        };
        let own = "zone example.org";
        let plainly = |launch: ProcessBuilder| launch;
        let name = key("nobody", "hmac-sha256", SECRET);
        check(
            &name,
            own,
            &plainly,
            refused("does not know the key nobody."),
        )?;
        let algorithm = key("portolan", "hmac-sha512", SECRET);
        check(
            &algorithm,
            own,
            &plainly,
            refused("does not know the key portolan."),
        )?;
        let secret = key("portolan", "hmac-sha256", READER);
        check(
            &secret,
            own,
            &plainly,
            refused("a different secret for the key portolan."),
        )?;
        let reader = key("reader", "hmac-sha256", READER);
        check(
            &reader,
            own,
            &plainly,
            "refused to update the zone example.org.",
        )?;
        check(
            &good,
            "zone example.net",
            &plainly,
            "is not authoritative for the zone example.net.",
        )?;
        let late = |launch: ProcessBuilder| {
            launch
                .env("LD_PRELOAD", &library.to_string_lossy())
                .env("FAKETIME", "-1h")
                .env("FAKETIME_DONT_FAKE_MONOTONIC", "1")
        };
        check(&good, own, &late, refused("seconds ahead of this host"))?;
        let after = peer.records()?;
        ensure!(after == before, "{kind:?}: {after:#?}");
    }
    Ok(())
}

#[test]
#[ignore = "needs bind, dig"]
fn unreachable_server_is_named_and_the_next_one_is_tried() -> anyhow::Result<()> {
    let peer = UpdateServerKind::Bind.start()?;
    let nowhere = format!("127.0.0.1:{}", free_port());
    for (servers, wanted) in [
        (nowhere.clone(), "cannot connect to"),
        (
            format!("{nowhere} {}", peer.addr()),
            "DNS preflight check passed",
        ),
    ] {
        let engine = FakeEngine::in_temp_dir()?;
        let corefile = corefile(&engine, peer.addr(), "key_file portolan.key")
            .replace(&peer.addr().to_string(), &servers);
        let site = TestServer::start_with(&corefile, |launch, _| super::fixture::with_key(launch))?;
        eventually(|| site.line(wanted)).with_context(|| site.output())?;
    }
    Ok(())
}
