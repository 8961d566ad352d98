//! A primary and its secondaries are restarted in random order while the zone changes.
//!
//! `RESTART_ROUNDS` sets the number of rounds, and `RESTART_SEED` the seed.

use std::collections::BTreeSet;
use std::fs;
use std::net::{SocketAddr, UdpSocket};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use hickory_proto::rr::{RData, RecordType};
use portolan_testkit::client::DnsClient;
use portolan_testkit::process::TestProcess;
use portolan_testkit::random::SeededRng;
use portolan_testkit::servers::free_address;
use portolan_testkit::wait::{eventually, pause};
use tempfile::TempDir;

use super::peer::{NOTIFY, PeerKind, TransferPeer, transfer};
use crate::dns::docker_names::container;
use crate::docker::fake::FakeEngine;
use crate::support::portolan;

const PRIMARY: usize = 0;
const PORTOLAN: usize = 1;
const BIND: usize = 2;
const KNOT: usize = 3;
const SERVERS: usize = 4;

/// A primary and its secondaries, with the expected contents of their zone.
struct ServerFleet {
    /// Holds the zone file and the secondaries' copies across restarts.
    directory: TempDir,
    engine: FakeEngine,
    /// Whether `to` lists the secondaries by address, or only their network.
    is_listed: bool,
    addresses: [SocketAddr; SERVERS],
    running: [Option<RunningServer>; SERVERS],
    file_serial: u32,
    edits: usize,
    containers: BTreeSet<usize>,
    /// The last serial that the primary has answered with.
    seen: Option<u32>,
}

enum RunningServer {
    Portolan(TestProcess),
    Other(TransferPeer),
}

#[test]
#[ignore = "needs bind, dig, knot"]
fn timing_listed_secondaries_converge_after_random_restarts() -> anyhow::Result<()> {
    run(true)
}

#[test]
#[ignore = "needs bind, dig, knot"]
fn timing_secondaries_in_a_network_converge_after_random_restarts() -> anyhow::Result<()> {
    run(false)
}

fn run(is_listed: bool) -> anyhow::Result<()> {
    let setting = |name, default| std::env::var(name).map_or(Ok(default), |it| it.parse::<u64>());
    let rounds = setting("RESTART_ROUNDS", 4)?;
    let seed = setting("RESTART_SEED", 1)?;
    let mut fleet = ServerFleet::new(is_listed)?;
    let mut random = SeededRng::new(seed);
    fleet.converge(&mut random)?;
    for round in 1..=rounds {
        fleet
            .disturb(&mut random)
            .and_then(|()| fleet.converge(&mut random))
            .with_context(|| format!("seed {seed}, round {round}:\n{}", fleet.output()))?;
    }
    Ok(())
}

impl ServerFleet {
    fn new(is_listed: bool) -> anyhow::Result<Self> {
        let mut fleet = Self {
            directory: TempDir::new()?,
            engine: FakeEngine::in_temp_dir()?,
            is_listed,
            addresses: [(); SERVERS].map(|()| free_address()),
            running: [const { None }; SERVERS],
            file_serial: 2_026_010_100,
            edits: 0,
            containers: BTreeSet::new(),
            seen: None,
        };
        fleet.edit(true)?;
        fleet.toggle_container(0);
        Ok(fleet)
    }

    /// Takes random steps, one of which stops the primary.
    fn disturb(&mut self, random: &mut SeededRng) -> anyhow::Result<()> {
        const STEPS: usize = 8;
        let crash = random.below(STEPS);
        for step in 0..STEPS {
            match random.below(6) {
                _ if step == crash => self.stop(PRIMARY)?,
                0 => self.stop(random.below(SERVERS))?,
                1 | 2 => self.start(random.below(SERVERS))?,
                3 => self.edit(random.below(2) == 0)?,
                _ => self.toggle_container(random.below(3)),
            }
            // Steps fall within one version, or into different ones.
            pause(Duration::from_millis(random.below(400).try_into()?));
            self.refresh()?;
            self.check_serial()?;
        }
        Ok(())
    }

    /// Starts all servers, and waits until they have the expected zone.
    fn converge(&mut self, random: &mut SeededRng) -> anyhow::Result<()> {
        let mut order: Vec<usize> = (0..SERVERS).collect();
        while !order.is_empty() {
            self.start(order.swap_remove(random.below(order.len())))?;
            self.check_serial()?;
        }
        let containers = self.containers.iter().map(|n| format!("c{n}.example.org."));
        let labels = [format!("edit{}.", self.edits), "ns.".into(), String::new()];
        let others = labels.map(|label| label + "example.org.");
        let expected: BTreeSet<String> = containers.chain(others).collect();
        eventually(|| {
            self.refresh()?;
            let zone = transfer(self.addresses[PRIMARY], &[])?;
            let owners: BTreeSet<String> = zone
                .iter()
                .filter_map(|record| record.split(' ').next())
                .map(str::to_owned)
                .collect();
            ensure!(owners == expected, "{zone:#?} instead of {expected:?}");
            for server in [PORTOLAN, BIND, KNOT] {
                let copy = transfer(self.addresses[server], &[])?;
                ensure!(copy == zone, "server {server}: {copy:#?} of {zone:#?}");
            }
            Ok(())
        })?;
        self.check_serial()
    }

    fn start(&mut self, server: usize) -> anyhow::Result<()> {
        if self.running[server].is_some() {
            return Ok(());
        }
        println!("start server {server}");
        let at = self.addresses[server];
        let primary = self.addresses[PRIMARY];
        let file = self.directory.path().join(format!("copy{server}"));
        self.running[server] = Some(match server {
            BIND => RunningServer::Other(PeerKind::Bind.secondary_with(at, primary, false, &file)?),
            KNOT => RunningServer::Other(PeerKind::Knot.secondary_with(at, primary, false, &file)?),
            _ => {
                let process = portolan().corefile(&self.corefile(server)).start()?;
                process.wait_for_line("Portolan-")?;
                RunningServer::Portolan(process)
            }
        });
        Ok(())
    }

    /// Stops a server. Portolan is killed, so that it cannot save anything.
    fn stop(&mut self, server: usize) -> anyhow::Result<()> {
        println!("stop server {server}");
        match self.running[server].take() {
            Some(RunningServer::Other(peer)) => peer.stop(),
            Some(RunningServer::Portolan(_)) | None => Ok(()),
        }
    }

    fn corefile(&self, server: usize) -> String {
        let directory = self.directory.path().display();
        let [primary, secondaries @ ..] = self.addresses.map(|at| at.to_string());
        let to = if self.is_listed && server == PRIMARY {
            secondaries.join(" ")
        } else {
            "127.0.0.0/8".to_owned()
        };
        let source = match server {
            PRIMARY => format!(
                "file {directory}/db\ndocker-cluster {{\n{}\nhost_ip 192.0.2.10\nlinger 0s\n}}",
                self.engine.property()
            ),
            _ => format!("secondary {{\ntransfer from {primary}\nstore {directory}/store\n}}"),
        };
        let port = self.addresses[server].port();
        format!("example.org:{port} {{\nbind 127.0.0.1\n{source}\ntransfer {{\nto {to}\n}}\n}}\n")
    }

    fn edit(&mut self, raises_serial: bool) -> anyhow::Result<()> {
        self.edits += 1;
        self.file_serial += u32::from(raises_serial);
        println!("edit {} with serial {}", self.edits, self.file_serial);
        let text = format!(
            "$TTL 300\n@ SOA ns admin {} 3600 600 86400 60\n@ NS ns\nns A 127.0.0.1\n\
             edit{} A 192.0.2.1\n",
            self.file_serial, self.edits
        );
        let directory = self.directory.path();
        fs::write(directory.join(".aside"), text)?;
        Ok(fs::rename(directory.join(".aside"), directory.join("db"))?)
    }

    fn toggle_container(&mut self, number: usize) {
        let id = format!("c{number}");
        let control = self.engine.control();
        println!("start or remove container {id}");
        if self.containers.remove(&number) {
            control.destroy(&id);
        } else {
            self.containers.insert(number);
            control.run(container(&id, &format!("{id}.example.org")));
        }
    }

    /// Makes the secondaries check the serial now, as they would after REFRESH or RETRY.
    fn refresh(&self) -> anyhow::Result<()> {
        let socket = UdpSocket::bind("127.0.0.1:0")?;
        for server in [PORTOLAN, BIND, KNOT] {
            socket.send_to(NOTIFY, self.addresses[server])?;
        }
        Ok(())
    }

    /// Fails if the serial of the primary has fallen.
    fn check_serial(&mut self) -> anyhow::Result<()> {
        if self.running[PRIMARY].is_none() {
            return Ok(());
        }
        let client = DnsClient::udp(self.addresses[PRIMARY]);
        let response = eventually(|| client.query("example.org", RecordType::SOA))?;
        let Some(RData::SOA(soa)) = response.answers.first().map(|record| &record.data) else {
            anyhow::bail!("no SOA: {response}");
        };
        let before = self.seen.replace(soa.serial).unwrap_or(soa.serial);
        ensure!(
            soa.serial.wrapping_sub(before) < 1 << 31,
            "the serial fell from {before} to {}",
            soa.serial
        );
        Ok(())
    }

    fn output(&self) -> String {
        self.running
            .iter()
            .flatten()
            .map(|server| match server {
                RunningServer::Portolan(process) => process.lines().join("\n"),
                RunningServer::Other(peer) => peer.output(),
            })
            .collect::<Vec<_>>()
            .join("\n\n")
    }
}
