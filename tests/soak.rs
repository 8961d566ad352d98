//! A soak test of everything at once: two members with every directive, with their engines,
//! secondaries, publishers and clients, in an isolated network.
//!
//! Each round replaces a container and triggers one event. A cycle has one round for each event, and
//! in a long run also the bursts. Failures are recorded without stopping the run.
//!
//! One test checks the limits of the real binary, by default in one cycle. The other looks for leaks
//! in the live heap. `just soak` runs both for an hour.

mod bursts;
mod clients;
mod events;
pub(crate) mod heap;
mod member;
mod neighbors;
mod usage;
mod web_clients;

use std::path::Path;
use std::process::Command;
use std::thread;
use std::time::Duration;

use anyhow::ensure;
use clients::SoakClients;
use events::{EVENTS, SoakEnvironment};
use portolan_testkit::netns::NetworkNamespace;
use portolan_testkit::program::require;
use portolan_testkit::wait::{clock, eventually, pause};
use usage::ResourceUsage;

use crate::dns::dnssec::keys::run;
use crate::publish::fixture::soak_time;

/// The minimum duration of a round in a long run.
const MIN_ROUND_TIME: Duration = Duration::from_secs(15);

/// The number of cycles that fill the caches and logs, and then give three samples of the heap.
const MIN_CYCLES_PER_HALF: usize = 4;

#[test]
fn the_configuration_has_every_directive() -> anyhow::Result<()> {
    let known = run(Command::new(member::binary()).arg("-plugins"))?;
    for directive in known.split_whitespace() {
        let directive = directive.trim_start_matches("dns.");
        let is_it = |line: &str| line.split_whitespace().next() == Some(directive);
        ensure!(
            member::COREFILE.lines().any(is_it),
            "tests/soak/Corefile lacks {directive}"
        );
    }
    Ok(())
}

#[test]
#[ignore = "needs cpu-time, docker, namespaces, mounts, cgroups, bind, busybox, dig, dnsmasq, etcd, ip, knot, nsd, python"]
fn timing_everything_at_once_answers_rightly_within_its_limits() -> anyhow::Result<()> {
    soak(&member::binary(), check_limits)
}

#[test]
#[ignore = "takes six minutes: just test-long"]
fn everything_at_once_leaves_the_live_heap_level() -> anyhow::Result<()> {
    soak(&heap::counting_server()?, check_heap)
}

/// Starts two members that run `program`, and keeps their clients busy during `check`.
fn soak(
    program: &Path,
    check: fn(&mut SoakEnvironment<'_>, &SoakClients) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    require(&["dig", "kdig"])?;
    let network = NetworkNamespace::new()?;
    network.run(&["ip", "link", "set", "lo", "up"], "")?;
    network.enter(|| {
        let clients = SoakClients::new();
        let mut site = SoakEnvironment::start(program, &clients)?;
        thread::scope(|scope| {
            scope.spawn(|| clients.run_queries());
            scope.spawn(|| web_clients::keep_page_open(&clients));
            clients.record("followers", site.await_followers());
            clients.record("usage", check(&mut site, &clients));
            clients.stop();
        });
        for member in &mut site.members {
            clients.record("stop", member.stop());
        }
        println!("{clients}");
        if !clients.have_passed() {
            for member in &site.members {
                println!("log: {}", member.save_log()?.display());
            }
        }
        ensure!(clients.have_passed(), "{clients}");
        Ok(())
    })
}

/// Runs cycles until the time is up, and checks the resource use of the member that is never killed.
fn check_limits(site: &mut SoakEnvironment<'_>, clients: &SoakClients) -> anyhow::Result<()> {
    let begin = clock();
    let time = soak_time(0);
    let first = ResourceUsage::sample(site.members[0].process())?;
    clients.record("memory", first.ensure_within_memory_limit());
    loop {
        run_rounds(site, clients, MIN_ROUND_TIME.min(time));
        if !time.is_zero() {
            run_bursts(site, clients);
        }
        let usage = ResourceUsage::sample(site.members[0].process())?;
        println!("{clients}; {usage}");
        clients.record("memory", usage.ensure_within_memory_limit());
        if begin.elapsed() >= time {
            break;
        }
    }
    eventually(|| ResourceUsage::sample(site.members[0].process())?.ensure_no_leaks(&first))
}

/// Runs two halves with the same number of cycles, and compares the live heap of the member that is
/// never killed.
fn check_heap(site: &mut SoakEnvironment<'_>, clients: &SoakClients) -> anyhow::Result<()> {
    let begin = clock();
    let mut first = Vec::new();
    while first.len() < MIN_CYCLES_PER_HALF || begin.elapsed() < soak_time(0) / 2 {
        first.push(run_cycle_and_sample_heap(site, clients)?);
    }
    let mut second = Vec::new();
    while second.len() < first.len() {
        // A reload would free what has leaked into the state of a configuration.
        site.skips_reloads = second.len() >= first.len() / 2;
        second.push(run_cycle_and_sample_heap(site, clients)?);
    }
    heap::ensure_level(&first, &second)
}

fn run_cycle_and_sample_heap(
    site: &mut SoakEnvironment<'_>,
    clients: &SoakClients,
) -> anyhow::Result<u64> {
    run_rounds(site, clients, Duration::ZERO);
    run_bursts(site, clients);
    let live = heap::sample(site.members[0].process())?;
    println!("{clients}; live heap {live} KiB");
    Ok(live)
}

/// Runs one round for each event. A round takes at least `round_time`.
fn run_rounds(site: &mut SoakEnvironment<'_>, clients: &SoakClients, round_time: Duration) {
    for (name, event) in EVENTS {
        let round = clock();
        clients.record("container", site.replace_container());
        clients.record(name, event(site));
        for number in member::NUMBERS {
            clients.record("encrypted", web_clients::query_encrypted(number));
            clients.record("pages", web_clients::read_pages(number));
        }
        pause(round_time.saturating_sub(round.elapsed()));
    }
}

fn run_bursts(site: &SoakEnvironment<'_>, clients: &SoakClients) {
    clients.record("many containers", bursts::run_containers(&site.members));
    clients.record("settings", bursts::change_settings(&site.members));
    clients.record("many queries", bursts::send_queries(clients));
}
