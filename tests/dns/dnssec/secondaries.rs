//! Tests of signed zones on secondaries while containers change and time passes.

use std::collections::BTreeSet;
use std::fs;
use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use portolan_testkit::process::ProcessBuilder;
use portolan_testkit::program;
use portolan_testkit::servers::free_address;
use portolan_testkit::wait::{clock, eventually, pause};

use super::fixture::{SignedZoneFixture, SignedZoneOptions, TRANSFER, ZONE, check_contains};
use super::keys::{DnssecKeyFiles, run};
use super::validators::{Validators, dig_in_zone, transfer_and_verify, transfer_zone, verify_zone};
use crate::dns::docker_names::container;
use crate::dns::transfers::peer::{PeerKind, transfer};
use crate::publish::fixture::soak_time;
use crate::server::TestServer;
use crate::support::portolan;

#[test]
#[ignore = "needs bind, dig, ldns"]
fn a_transfer_is_complete_and_a_container_costs_four_signatures() -> anyhow::Result<()> {
    let (fixture, key) = SignedZoneFixture::with_default_key(TRANSFER)?;
    let first = eventually(|| transfer_and_verify(fixture.addr()))?;
    let made = fixture.signatures()?;
    assert_eq!(made, first.matches("IN RRSIG").count() as f64);
    fixture.check_response("nobody A +dnssec", &["RRSIG NSEC"])?;
    fixture.run("app")?;
    eventually(|| fixture.check_response("@ AXFR", &["app.example.org"]))?;
    let second = transfer_and_verify(fixture.addr())?;
    assert_eq!(fixture.signatures()?, made + 4.0);
    // The same serial must keep the same signatures.
    fixture.reload()?;
    assert_eq!(eventually(|| transfer_and_verify(fixture.addr()))?, second);
    assert_eq!(fixture.signatures()?, made + 4.0);
    // A newly started server has a higher serial, even without a secondary to query.
    pause(Duration::from_secs(1));
    let again = SignedZoneFixture::with(&[&key], TRANSFER)?;
    ensure!(again.metric("portolan_zone_serial")? > fixture.metric("portolan_zone_serial")?);
    Ok(())
}

#[test]
#[ignore = "needs bind, dig, ldns"]
fn each_algorithm_signs_the_whole_zone() -> anyhow::Result<()> {
    let mut keys = vec![DnssecKeyFiles::generate_with(
        "ldns-keygen",
        "-a ECDSAP256SHA256 example.org",
    )?];
    for algorithm in [8, 10, 13, 14, 15] {
        keys.push(DnssecKeyFiles::new(&format!(
            "-a {algorithm} -f KSK example.org"
        ))?);
    }
    let fixture = SignedZoneFixture::with(&keys.iter().collect::<Vec<_>>(), TRANSFER)?;
    let zone = eventually(|| transfer_and_verify(fixture.addr()))?;
    for rtype in ["SOA", "DNSKEY"] {
        assert_eq!(zone.matches(&format!("RRSIG {rtype}")).count(), 5, "{zone}");
    }
    Ok(())
}

#[test]
#[ignore = "needs bind, dig, ldns, unbound"]
fn secondary_and_synthesized_zones_are_signed() -> anyhow::Result<()> {
    let key = DnssecKeyFiles::recommended()?;
    let corefile = format!("example.org:@dns {{\nfile db\n{TRANSFER}\n}}");
    let primary = TestServer::launch(portolan().file("db", ZONE), &corefile)?;
    for origin in [
        "zone",
        &format!("secondary {{\ntransfer from {}\n}}", primary.addr()),
    ] {
        let corefile = format!(
            "example.org:@dns {{\n{origin}\nhosts hosts\ndnssec {{\nkey file {}\n}}\n{TRANSFER}\n}}",
            key.stem
        );
        let server = TestServer::with_hosts(&corefile, "192.0.2.8 ns.example.org\n")?;
        check_contains(
            &eventually(|| transfer_and_verify(server.addr()))?,
            &["192.0.2.8"],
        )?;
        Validators::new(server.addr(), &key)?.secure("ns A", "192.0.2.8")?;
    }
    Ok(())
}

#[test]
#[ignore = "needs bind, dig, knot, ldns, nsd, unbound"]
fn timing_validation_succeeds_while_containers_start_and_stop() -> anyhow::Result<()> {
    let kinds = PeerKind::ALL.map(|kind| (kind, free_address()));
    let to: String = kinds.iter().map(|(_, at)| format!(" {at}")).collect();
    let key = DnssecKeyFiles::recommended()?;
    let fixture = SignedZoneFixture::with(&[&key], &format!("transfer {{\nto{to}\n}}"))?;
    eventually(|| transfer_zone(fixture.addr()))?;
    let mut servers = vec![(fixture.addr(), Validators::new(fixture.addr(), &key)?, None)];
    for (kind, at) in kinds {
        let peer = kind.secondary(at, fixture.addr(), false)?;
        eventually(|| transfer_zone(at))?;
        servers.push((at, Validators::new(at, &key)?, Some((kind, peer))));
    }
    let whole = fixture.transfers("axfr")?;
    // Names land all over the chain, some below empty non-terminals and beside a wildcard.
    let name = |number: usize| {
        format!(
            "{:x}{}",
            number * 7_919 % 4_096,
            ["", ".wild", ".x.y", "", ".deep"][number % 5]
        )
    };
    let begin = clock();
    let mut rounds = 0;
    let mut own_transfers = 0.0;
    while rounds < 2 * servers.len() || begin.elapsed() < soak_time(0) {
        let new = name(rounds + 5);
        let old = name(rounds);
        fixture
            .engine
            .control()
            .run(container(&new, &format!("{new}.example.org")));
        if rounds >= 5 && !rounds.is_multiple_of(50) {
            fixture.engine.control().destroy(&old);
        }
        let (at, validators, peer) = &servers[rounds % servers.len()];
        for question in [
            format!("{new} A"),
            format!("{old} A"),
            format!("{} TXT", name(rounds + 1)),
        ] {
            validators.secure(&question, "")?;
        }
        let kind = peer.as_ref().map(|(kind, _)| kind);
        // A secondary may drop its connections when it loads a new version. This server may not.
        let (text, file) = match kind {
            Some(_) => eventually(|| transfer_zone(*at))?,
            None => transfer_zone(*at)?,
        };
        verify_zone(file.path()).with_context(|| format!("at the secondary {kind:?}: {text}"))?;
        own_transfers += f64::from(peer.is_none());
        rounds += 1;
        pause(Duration::from_millis(if rounds <= 8 { 300 } else { 2_000 }));
    }
    // A secondary that failed to apply an incremental change would have requested a full transfer.
    ensure!(
        fixture.transfers("axfr")? <= whole + own_transfers,
        "{}",
        fixture.server.output()
    );
    fixture.run("last")?;
    for (at, ..) in &servers {
        eventually(|| check_contains(&dig_in_zone(*at, "last A")?, &["192.0.2.10"]))?;
    }
    transfer_and_verify(fixture.addr())?;
    for (at, ..) in &servers {
        eventually(|| {
            let copy = records(*at)?;
            let zone = records(fixture.addr())?;
            ensure!(copy == zone, "{copy:#?} instead of {zone:#?}");
            Ok(())
        })?;
    }
    let changes = fixture.transfers("ixfr")?;
    ensure!(changes >= (servers.len() - 1) as f64);
    println!(
        "no fault in {:.0?}: {rounds} containers, {changes} incremental transfers, {} signatures",
        begin.elapsed(),
        fixture.signatures()?
    );
    Ok(())
}

#[test]
#[ignore = "needs bind, dig, faketime, knot, ldns"]
fn timing_signatures_outlast_the_zone_on_a_secondary_for_thirty_days() -> anyhow::Result<()> {
    let library = program::faketime_library()?;
    let key = DnssecKeyFiles::recommended()?;
    let at = free_address();
    let offset = key.directory.path().join("offset");
    let set_clock = |days: i32| {
        fs::write(offset.with_extension("new"), format!("{days:+}d\n"))?;
        fs::rename(offset.with_extension("new"), &offset)
    };
    set_clock(0)?;
    let launch = |launch: ProcessBuilder| {
        launch
            .env("LD_PRELOAD", &library.to_string_lossy())
            .env("FAKETIME_TIMESTAMP_FILE", &offset.to_string_lossy())
            .env("FAKETIME_NO_CACHE", "1")
            .env("FAKETIME_DONT_FAKE_MONOTONIC", "1")
    };
    let lines = &format!("transfer {{\nto {at}\n}}");
    let fixture = SignedZoneFixture::start(
        &[&key],
        SignedZoneOptions {
            lines,
            launch: Some(&launch),
            ..SignedZoneOptions::default()
        },
    )?;
    eventually(|| transfer_zone(fixture.addr()))?;
    let _secondary = PeerKind::Knot.secondary(at, fixture.addr(), false)?;
    let holds = |server, days: i32| {
        eventually(|| {
            let (_, file) = transfer_zone(server)?;
            // A secondary's zone expires after a week.
            for day in [days, days + 7] {
                let time = format!("+{}", day * 86_400);
                run(program::command("ldns-verify-zone")
                    .args(["-t", &time])
                    .arg(file.path()))?;
            }
            Ok(())
        })
    };
    holds(at, 0)?;
    for days in [8, 15, 22, 30] {
        set_clock(days)?;
        holds(fixture.addr(), days)?;
    }
    holds(at, 30)?;
    eventually(|| {
        let signature = |server| dig_in_zone(server, "ns A +dnssec +short");
        let own = signature(fixture.addr())?;
        let copy = signature(at)?;
        ensure!(own == copy, "{copy} instead of {own}");
        Ok(())
    })?;

    // A host without a clock battery boots with a date in the past.
    set_clock(-5_000)?;
    fixture.check_response("mail A +dnssec", &["SERVFAIL"])?;
    fixture.check_response("mail A", &["192.0.2.2"])?;
    eventually(|| {
        check_contains(
            &fixture.server.output(),
            &["\"cannot sign\"", "the system clock is earlier"],
        )
    })?;
    eventually(|| fixture.check_response("@ AXFR", &["Transfer failed"]))?;
    set_clock(0)?;
    holds(fixture.addr(), 0)?;
    Ok(())
}

/// Transfers the zone and returns its records in lowercase, because not all servers preserve case.
fn records(server: SocketAddr) -> anyhow::Result<BTreeSet<String>> {
    Ok(transfer(server, &[])?
        .iter()
        .map(|record| record.to_lowercase())
        .collect())
}
