//! A soak test of everything at once: two members with every directive, with their engines,
//! secondaries, publishers and clients, in an isolated network.
//!
//! Each round replaces a container and triggers one event. Failures are recorded without stopping
//! the run. By default each event happens once; `just soak` runs for an hour.

#![expect(clippy::print_stdout, reason = "figures are for people")]

mod clients;
mod events;
mod member;
mod neighbors;
mod usage;
mod web_clients;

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
fn timing_everything_at_once_answers_rightly_and_leaks_nothing() -> anyhow::Result<()> {
    require(&["dig", "kdig"])?;
    let network = NetworkNamespace::new()?;
    network.run(&["ip", "link", "set", "lo", "up"], "")?;
    network.enter(|| {
        let clients = SoakClients::new();
        let mut site = SoakEnvironment::start(&clients)?;
        thread::scope(|scope| {
            scope.spawn(|| clients.run_queries());
            scope.spawn(|| web_clients::keep_page_open(&clients));
            clients.record("usage", rounds(&mut site, &clients));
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

/// Triggers events until the time is up, then checks the resource use of the member that is never
/// killed.
fn rounds(site: &mut SoakEnvironment<'_>, clients: &SoakClients) -> anyhow::Result<()> {
    let begin = clock();
    let time = soak_time(0);
    clients.record("followers", site.await_followers());
    let mut samples = vec![ResourceUsage::sample(site.members[0].process())?];
    while samples.len() == 1 || begin.elapsed() < time {
        for (name, event) in EVENTS {
            let round = clock();
            clients.record("container", site.replace_container());
            clients.record(name, event(site));
            for number in member::NUMBERS {
                clients.record("encrypted", web_clients::query_encrypted(number));
                clients.record("pages", web_clients::read_pages(number));
            }
            pause(MIN_ROUND_TIME.min(time).saturating_sub(round.elapsed()));
        }
        let usage = ResourceUsage::sample(site.members[0].process())?;
        println!("{clients}; {usage}");
        samples.push(usage);
    }
    clients.record("memory", usage::check_memory(&samples));
    eventually(|| ResourceUsage::sample(site.members[0].process())?.ensure_no_leaks(&samples[0]))
}
