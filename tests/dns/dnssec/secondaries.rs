//! Signed zones at other servers, while containers come and go and time passes.

use std::collections::BTreeSet;
use std::fs;
use std::net::SocketAddr;
use std::process::Command;
use std::time::Duration;

use anyhow::Context as _;
use anyhow::ensure;
use portolan_testkit::process::Launch;
use portolan_testkit::process::clock;
use portolan_testkit::process::pause;

use super::keys::Key;
use super::keys::run;
use super::site::Plan;
use super::site::Site;
use super::site::TRANSFER;
use super::site::ZONE;
use super::site::eventually;
use super::site::has;
use super::validators::Validators;
use super::validators::are_there;
use super::validators::ask;
use super::validators::transferred;
use super::validators::usual_key;
use super::validators::verified;
use crate::dns::clock::library;
use crate::dns::docker_names::container;
use crate::dns::server::Server;
use crate::dns::transfers::peer::Kind;
use crate::dns::transfers::peer::place;
use crate::dns::transfers::peer::transfer;
use crate::publish::site::soak_time;
use crate::support::portolan;

#[test]
fn a_transfer_is_complete_and_a_container_costs_four_signatures() -> anyhow::Result<()> {
    let Some((site, key)) = Site::usual(TRANSFER)? else {
        return Ok(());
    };
    let first = eventually(|| verified(site.addr()))?;
    let made = site.signatures()?;
    assert_eq!(made, first.matches("IN RRSIG").count() as f64);
    site.says("nobody A +dnssec", &["RRSIG NSEC"])?;
    site.run("app")?;
    eventually(|| site.says("@ AXFR", &["app.example.org"]))?;
    let second = verified(site.addr())?;
    assert_eq!(site.signatures()?, made + 4.0);
    // The same serial has to have the same signatures.
    site.reload()?;
    assert_eq!(eventually(|| verified(site.addr()))?, second);
    assert_eq!(site.signatures()?, made + 4.0);
    // A server that starts anew is ahead, though it can ask no secondary.
    pause(Duration::from_secs(1));
    let again = Site::with(&[&key], TRANSFER)?;
    ensure!(again.metric("portolan_zone_serial")? > site.metric("portolan_zone_serial")?);
    Ok(())
}

#[test]
fn each_algorithm_signs_the_whole_zone() -> anyhow::Result<()> {
    if !are_there() {
        return Ok(());
    }
    let mut keys = vec![Key::by("ldns-keygen", "-a ECDSAP256SHA256 example.org")?];
    for algorithm in [8, 10, 13, 14, 15] {
        keys.push(Key::new(&format!("-a {algorithm} -f KSK example.org"))?);
    }
    let site = Site::with(&keys.iter().collect::<Vec<_>>(), TRANSFER)?;
    let zone = eventually(|| verified(site.addr()))?;
    for rtype in ["SOA", "DNSKEY"] {
        assert_eq!(zone.matches(&format!("RRSIG {rtype}")).count(), 5, "{zone}");
    }
    Ok(())
}

#[test]
fn copies_and_zones_made_of_names_are_signed() -> anyhow::Result<()> {
    let Some(key) = usual_key()? else {
        return Ok(());
    };
    let corefile = format!("example.org:PORT {{\nfile db\n{TRANSFER}\n}}");
    let primary = Server::launch(|| portolan().file("db", ZONE), &corefile)?;
    for origin in [
        "zone",
        &format!("secondary {{\ntransfer from {}\n}}", primary.addr()),
    ] {
        let corefile = format!(
            "example.org:PORT {{\n{origin}\nhosts hosts\ndnssec {{\nkey file {}\n}}\n{TRANSFER}\n}}",
            key.stem
        );
        let server = Server::with_hosts(&corefile, "192.0.2.8 ns.example.org\n")?;
        has(&eventually(|| verified(server.addr()))?, &["192.0.2.8"])?;
        Validators::new(server.addr(), &key)?.secure("ns A", "192.0.2.8")?;
    }
    Ok(())
}

#[test]
fn timing_validators_find_no_fault_while_containers_come_and_go() -> anyhow::Result<()> {
    if !are_there() {
        return Ok(());
    }
    let kinds = Kind::ALL.into_iter().filter(|kind| kind.is_there());
    let kinds: Vec<_> = kinds.map(|kind| (kind, place())).collect();
    let to: String = kinds.iter().map(|(_, at)| format!(" {at}")).collect();
    let key = Key::usual()?;
    let site = Site::with(&[&key], &format!("transfer {{\nto{to}\n}}"))?;
    eventually(|| transferred(site.addr()))?;
    let mut servers = vec![(site.addr(), Validators::new(site.addr(), &key)?, None)];
    for (kind, at) in kinds {
        let peer = kind.secondary(at, site.addr(), false)?;
        eventually(|| transferred(at))?;
        servers.push((at, Validators::new(at, &key)?, Some((kind, peer))));
    }
    let whole = site.transfers("axfr")?;
    // Names land all over the chain, some below empty non-terminals and beside a wildcard.
    let name = |number: usize| {
        format!(
            "{:x}{}",
            number * 7_919 % 4_096,
            ["", ".wild", ".x.y", "", ".deep"][number % 5]
        )
    };
    let (begin, mut rounds, mut asked_here) = (clock(), 0, 0.0);
    while rounds < 2 * servers.len() || begin.elapsed() < soak_time(0) {
        let (new, old) = (name(rounds + 5), name(rounds));
        site.engine
            .control()
            .run(container(&new, &format!("{new}.example.org")));
        if rounds >= 5 && !rounds.is_multiple_of(50) {
            site.engine.control().destroy(&old);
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
        let verdict = match verified(*at) {
            // A secondary may drop its connections when it loads a new version. This server may not.
            Err(error) if peer.is_some() && error.to_string().contains("communications error") => {
                println!("{kind:?} is asked again: {error}");
                verified(*at)
            }
            verdict => verdict,
        };
        verdict.with_context(|| format!("at the secondary {kind:?}"))?;
        asked_here += f64::from(peer.is_none());
        rounds += 1;
        pause(Duration::from_millis(if rounds <= 8 { 300 } else { 2_000 }));
    }
    // A secondary that could not apply a change would have fetched all.
    ensure!(
        site.transfers("axfr")? <= whole + asked_here,
        "{}",
        site.server.output()
    );
    site.run("last")?;
    for (at, ..) in &servers {
        eventually(|| has(&ask(*at, "last A")?, &["192.0.2.10"]))?;
    }
    for (at, ..) in &servers {
        verified(*at)?;
        assert_eq!(records(*at)?, records(site.addr())?);
    }
    let changes = site.transfers("ixfr")?;
    ensure!(changes >= (servers.len() - 1) as f64);
    println!(
        "no fault in {:.0?}: {rounds} containers, {changes} incremental transfers, {} signatures",
        begin.elapsed(),
        site.signatures()?
    );
    Ok(())
}

#[test]
fn timing_signatures_outlast_the_copy_of_a_secondary_for_thirty_days() -> anyhow::Result<()> {
    if !are_there() {
        return Ok(());
    }
    let Some(library) = library().filter(|_| Kind::Knot.is_there()) else {
        return Ok(());
    };
    let (key, at) = (Key::usual()?, place());
    let offset = key.directory.path().join("offset");
    let set_clock = |days: i32| {
        fs::write(offset.with_extension("new"), format!("{days:+}d\n"))?;
        fs::rename(offset.with_extension("new"), &offset)
    };
    set_clock(0)?;
    let launch = |launch: Launch| {
        launch
            .env("LD_PRELOAD", &library.to_string_lossy())
            .env("FAKETIME_TIMESTAMP_FILE", &offset.to_string_lossy())
            .env("FAKETIME_NO_CACHE", "1")
            .env("FAKETIME_DONT_FAKE_MONOTONIC", "1")
    };
    let lines = &format!("transfer {{\nto {at}\n}}");
    let site = Site::start(
        &[&key],
        Plan {
            lines,
            launch: Some(&launch),
            ..Plan::default()
        },
    )?;
    eventually(|| transferred(site.addr()))?;
    let _secondary = Kind::Knot.secondary(at, site.addr(), false)?;
    let holds = |server, days: i32| {
        eventually(|| {
            let (_, file) = transferred(server)?;
            // The copy of a secondary expires after a week.
            for day in [days, days + 7] {
                let time = format!("+{}", day * 86_400);
                run(Command::new("ldns-verify-zone")
                    .args(["-t", &time])
                    .arg(file.path()))?;
            }
            Ok(())
        })
    };
    holds(at, 0)?;
    for days in [8, 15, 22, 30] {
        set_clock(days)?;
        holds(site.addr(), days)?;
    }
    holds(at, 30)?;
    assert_eq!(
        ask(site.addr(), "ns A +dnssec +short")?,
        ask(at, "ns A +dnssec +short")?
    );

    // A host without a battery starts in the past.
    set_clock(-5_000)?;
    site.says("mail A +dnssec", &["SERVFAIL"])?;
    site.says("mail A", &["192.0.2.2"])?;
    eventually(|| {
        has(
            &site.server.output(),
            &["\"cannot sign\"", "the system clock is earlier"],
        )
    })?;
    eventually(|| site.says("@ AXFR", &["Transfer failed"]))?;
    set_clock(0)?;
    holds(site.addr(), 0)?;
    Ok(())
}

/// The records that a server hands over. Not all servers keep the case of names.
fn records(server: SocketAddr) -> anyhow::Result<BTreeSet<String>> {
    Ok(transfer(server, &[])?
        .iter()
        .map(|record| record.to_lowercase())
        .collect())
}
