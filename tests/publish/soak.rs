//! A soak test of providers that hang, refuse, return wrong data or lose responses. Every fault
//! runs against every provider concurrently.

use std::collections::BTreeSet;
use std::net::{Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use std::{io, thread};

use anyhow::ensure;
use portolan_testkit::cluster::DurationSeries;
use portolan_testkit::docker::FakeContainer;
use portolan_testkit::wait::{clock, eventually, median_limit, pause};

use super::faults::{receive, send};
use super::fixture::{PublisherFixture, container, soak_time};
use super::mock::{MockProviders, PROVIDERS};
use super::peer::{UpdateServer, UpdateServerKind};

/// The injected faults. Each uses the names below `FAULT.example.org`.
const FAULTS: [&str; 4] = ["hang", "refuse", "lie", "lose"];

/// The address of most test containers.
const TARGET: &str = "198.51.100.1";

#[test]
#[ignore = "needs bind, dig, python"]
fn timing_faulty_providers_cost_no_record_and_no_answer() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    let peer = UpdateServerKind::Bind.start()?;
    let is_faulty = Arc::new(AtomicBool::new(false));
    let mut directives = String::new();
    for fault in FAULTS {
        peer.update(&format!(
            "update add hand.{fault}.example.org 300 A 203.0.113.1"
        ))?;
        let server = start_faulty_proxy(peer.addr(), fault, Arc::clone(&is_faulty))?;
        directives += &format!(
            "publish rfc2136 {server} {{\nname rfc2136-{fault}\nowner {fault}\nzone example.org\n\
             key_file portolan.key\nlinger 0s\ndebounce 0s\nbackoff 1s 1s\n{}\n}}\n",
            lines(fault)
        );
    }
    for (account, fault) in accounts() {
        mock.control(
            &account,
            &format!("add hand.{fault}.example.org A 203.0.113.1"),
        )?;
        directives += &mock.directive(&account, &lines(fault));
    }
    let local = FakeContainer::new("local", "joyride.host.name", "local.test");
    let containers = ["hand", "keep", "move"].map(|label| container(label, &names(label), TARGET));
    let publisher = PublisherFixture::with(&directives, containers.into_iter().chain([local]))?;
    await_everywhere(&mock, &peer, "keep", TARGET)?;
    await_everywhere(&mock, &peer, "move", TARGET)?;
    let before = stable_records(&peer)?;
    for (account, fault) in accounts() {
        let names = [
            "hand",
            "keep",
            "_portolan-a.hand",
            "_portolan-a.keep",
            "_portolan-a.move",
        ]
        .map(|label| format!("{label}.{fault}.example.org"));
        mock.control(&account, &format!("guard {}", names.join(" ")))?;
        mock.control(&account, &format!("set fault {fault}"))?;
    }
    is_faulty.store(true, Ordering::Relaxed);

    let engine = publisher.engine.control();
    let begin = clock();
    let mut answers = DurationSeries::default();
    let mut running = "move".to_owned();
    let mut replace = |next: FakeContainer| {
        let before = std::mem::replace(&mut running, next.id.clone());
        engine.run(next);
        engine.destroy(&before);
    };
    for round in (0_u32..).take_while(|_| begin.elapsed() < soak_time(8)) {
        let names = [names("move"), names(&format!("brief{}", round % 4))].join(",");
        let target = format!("198.51.100.{}", 2 + round % 200);
        replace(container(&format!("c{round}"), &names, &target));
        for _ in 0..10 {
            let asked = clock();
            ensure!(publisher.site.ports.address("local.test")?.is_some());
            answers.add(asked.elapsed());
            pause(Duration::from_millis(200));
        }
        ensure!(stable_records(&peer)? == before, "{:#?}", peer.records()?);
    }

    // A query that waited for a hanging provider would take seconds.
    let limit = median_limit(Duration::from_millis(10));
    ensure!(answers.median() < limit, "local answers: {answers}");
    publisher.site.await_count("reconciliation failed", 1)?;

    is_faulty.store(false, Ordering::Relaxed);
    for (account, _) in accounts() {
        mock.control(&account, "set fault")?;
    }
    replace(container("last", &names("move"), "198.51.100.250"));
    await_everywhere(&mock, &peer, "move", "198.51.100.250")?;
    for (account, fault) in accounts() {
        let damage = mock.control(&account, "damage")?;
        ensure!(damage.is_empty(), "{account}: {damage}");
        // Records that a lying provider only claims to have deleted may remain.
        eventually(|| {
            let zone = mock.control(&account, "zone")?;
            ensure!(
                fault == "lie" || !zone.contains("brief"),
                "{account}: {zone}"
            );
            Ok(())
        })?;
    }
    ensure!(stable_records(&peer)? == before, "{:#?}", peer.records()?);
    let failures = publisher.site.count("reconciliation failed");
    let memory = publisher.site.process.anonymous_kib()?;
    eprintln!("{failures} cycles failed; {memory} KiB; local answers: {answers}");
    Ok(())
}

/// Returns each mock account with its fault.
fn accounts() -> impl Iterator<Item = (String, &'static str)> {
    FAULTS
        .into_iter()
        .flat_map(|fault| PROVIDERS.map(|provider| (format!("{provider}-{fault}"), fault)))
}

/// Returns the `publish` properties for the publishers that are exposed to `fault`.
fn lines(fault: &str) -> String {
    format!("zone example.org\ndomain {fault}.example.org\ntimeout 3s\nmax_delete 100%")
}

/// Returns a label value with one name for each fault.
fn names(label: &str) -> String {
    FAULTS
        .map(|fault| format!("{label}.{fault}.example.org"))
        .join(",")
}

/// Waits until all providers have `target` for the names of `label`.
fn await_everywhere(
    mock: &MockProviders,
    peer: &UpdateServer,
    label: &str,
    target: &str,
) -> anyhow::Result<()> {
    for (account, fault) in accounts() {
        mock.await_values(
            &account,
            &format!("{label}.{fault}"),
            &format!("A {target}"),
        )?;
    }
    for fault in FAULTS {
        peer.await_values(&format!("{label}.{fault}.example.org"), "A", target)?;
    }
    Ok(())
}

/// Returns the records of `peer` that must never change.
fn stable_records(peer: &UpdateServer) -> anyhow::Result<BTreeSet<String>> {
    let mut records = peer.records()?;
    records.retain(|it| !it.starts_with("move") && !it.contains("brief"));
    Ok(records)
}

/// Starts a proxy in front of `server` that injects `fault` into two of three connections while
/// `is_faulty` is set.
fn start_faulty_proxy(
    server: SocketAddr,
    fault: &'static str,
    is_faulty: Arc<AtomicBool>,
) -> io::Result<SocketAddr> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    let address = listener.local_addr()?;
    thread::spawn(move || {
        for (number, client) in listener.incoming().map_while(Result::ok).enumerate() {
            let fault = (is_faulty.load(Ordering::Relaxed) && number % 3 != 0).then_some(fault);
            // A closed connection is not a test failure.
            thread::spawn(move || drop(relay_with_fault(client, server, fault, number % 7)));
        }
    });
    Ok(address)
}

/// Relays one connection, injecting `fault` into responses to updates and into all responses after
/// the first `good` ones.
fn relay_with_fault(
    mut client: TcpStream,
    server: SocketAddr,
    fault: Option<&str>,
    good: usize,
) -> io::Result<()> {
    let mut server = TcpStream::connect(server)?;
    let mut from = client.try_clone()?;
    let mut to = server.try_clone()?;
    thread::spawn(move || {
        drop(io::copy(&mut from, &mut to));
        to.shutdown(Shutdown::Both)
    });
    for number in 0.. {
        let mut message = receive(&mut server)?;
        let is_update = message[2] >> 3 & 15 == 5;
        let middle = message.len() / 2;
        if is_update || number >= good {
            match fault {
                Some("hang") => continue,
                Some("refuse") => message[3] |= 2,
                Some("lie") => message[middle] ^= 1,
                Some(_) => break,
                None => {}
            }
        }
        send(&mut client, &message)?;
    }
    client.shutdown(Shutdown::Both)
}
