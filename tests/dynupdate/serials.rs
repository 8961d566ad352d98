//! A randomized test that no serial is ever seen with two contents, and that BIND follows.
//!
//! Each seed gives a set-up and a series of updates, changes of the configuration, restarts,
//! restores, failovers and wrong clocks. `PORTOLAN_SOAK_SECONDS` goes on with further seeds for that time, and
//! `PORTOLAN_SEED` sets the first one.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::net::SocketAddr;
use std::path::PathBuf;

use anyhow::{Context as _, ensure};
use portolan_testkit::etcd::EtcdCluster;
use portolan_testkit::random::case_count;
use portolan_testkit::servers::free_address;
use portolan_testkit::wait::{clock, eventually};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use tempfile::NamedTempFile;

use super::client::Update;
use super::fixture::{ALLOW_ADMIN, SEED, UpdateServer, ZONE, corefile};
use crate::dns::dnssec::keys::DnssecKeyFiles;
use crate::dns::transfers::peer::{TransferPeer, transfer};
use crate::faults::clock::{DAY, ShiftedClock};
use crate::support::portolan;

const STEPS: usize = 16;

/// The hosts of one seed, and the versions that have been seen on them and on their secondary.
struct Site {
    rng: StdRng,
    setup: Setup,
    etcd: Option<EtcdCluster>,
    hosts: Vec<UpdateServer>,
    /// The host that is down, while the other one serves.
    stopped: Option<usize>,
    backup: NamedTempFile,
    /// The clock of each host.
    clocks: Vec<ShiftedClock>,
    /// Whether the clocks may be wrong. After a restore, two hosts rely on them to keep their serials
    /// apart, so they then get no restore.
    has_wrong_clocks: bool,
    versions: BTreeMap<u32, BTreeSet<String>>,
    /// The last serial of each host.
    serials: Vec<Option<u32>>,
}

/// The parts of the configuration that stay the same.
struct Setup {
    properties: String,
    has_zone_file: bool,
    has_hosts: bool,
    key: Option<DnssecKeyFiles>,
    /// The argument of `to`.
    secondaries: String,
}

#[test]
#[ignore = "needs bind, dig, faketime"]
fn no_serial_has_two_contents_with_a_database() -> anyhow::Result<()> {
    run_seeds(false)
}

#[test]
#[ignore = "needs bind, dig, etcd, faketime"]
fn no_serial_has_two_contents_with_etcd() -> anyhow::Result<()> {
    run_seeds(true)
}

fn run_seeds(uses_etcd: bool) -> anyhow::Result<()> {
    let variable = |name| std::env::var(name).ok().and_then(|it| it.parse().ok());
    let start = clock();
    let seconds = variable("PORTOLAN_SOAK_SECONDS").unwrap_or(0);
    // These two seeds differ in every part of the set-up. The usual run gives one to each store.
    let first: u64 =
        variable("PORTOLAN_SEED").unwrap_or_else(|| case_count(15 + u64::from(uses_etcd), 15));
    for seed in (first..)
        .take_while(|seed| *seed < first + case_count(1, 2) || start.elapsed().as_secs() < seconds)
    {
        let versions = run(seed, uses_etcd).with_context(|| format!("seed {seed}"))?;
        eprintln!("seed {seed}, etcd {uses_etcd}: {versions} versions");
    }
    Ok(())
}

/// Runs one seed, and returns the number of versions that were seen.
fn run(seed: u64, uses_etcd: bool) -> anyhow::Result<usize> {
    let secondary = free_address();
    let mut site = Site::start(seed, uses_etcd, secondary)?;
    let ports: Vec<_> = site.hosts.iter().map(|host| host.ports.dns).collect();
    let bind = TransferPeer::eager_secondary(secondary, &ports)?;
    site.back_up()?;
    for number in 0..STEPS {
        site.step().with_context(|| format!("step {number}"))?;
        site.observe(secondary)?;
        site.correct_clocks()?;
    }
    // Hosts whose configurations or signatures differ keep different serials. The secondary may
    // have that of a stopped host, and then follows the other one from its next change.
    if site.stopped.is_some() {
        let change = Update::new(ZONE).add("last", 60, "A", "192.0.2.9");
        change.apply(site.hosts[site.running()[0]].tcp())?;
    }
    let followed = eventually(|| {
        let copy = transfer(secondary, &[])?;
        let is_equal = site
            .running()
            .into_iter()
            .map(|at| site.hosts[at].addr())
            .any(|host| transfer(host, &[]).is_ok_and(|own| own == copy));
        ensure!(is_equal, "the secondary has {copy:#?}");
        Ok(())
    });
    followed.with_context(|| format!("{}\n{}", site.hosts[0].output(), bind.output()))?;
    site.observe(secondary)?;
    Ok(site.versions.len())
}

impl Setup {
    /// Returns a Corefile in which `variant` sets the times, the name server and a hosts entry.
    fn corefile(&self, variant: u8) -> String {
        let mut directives = format!(
            "zone {{\nns ns1.{ZONE} 192.0.2.{variant}\ntimes {} 600 86400 60\n}}\n",
            3_600 + u32::from(variant / 2)
        );
        if self.has_zone_file {
            directives = format!("file {variant}.db\n");
        }
        if self.has_hosts {
            directives += &format!("hosts {{\n192.0.2.{variant} nas.{ZONE}\nfallthrough\n}}\n");
        }
        if let Some(key) = &self.key {
            directives += &format!("dnssec {{\nkey file {}\n}}\n", key.stem);
        }
        corefile(&self.properties, &directives).replace("to *", &format!("to {}", self.secondaries))
    }
}

impl Site {
    fn start(seed: u64, uses_etcd: bool, secondary: SocketAddr) -> anyhow::Result<Self> {
        let has_bit = |bit: u8| seed >> bit & 1 == 1;
        let etcd = uses_etcd.then(|| EtcdCluster::start(1)).transpose()?;
        let store = etcd
            .as_ref()
            .map(|it| format!("store etcd\n{}", it.endpoint_property()));
        let file = if has_bit(0) { "file seed.db" } else { "" };
        let setup = Setup {
            properties: format!("{ALLOW_ADMIN}\n{file}\n{}", store.unwrap_or_default()),
            has_zone_file: !has_bit(0) && has_bit(4),
            has_hosts: has_bit(1),
            // The key must be active under a clock that is behind.
            key: has_bit(2)
                .then(|| DnssecKeyFiles::new("-a 13 -f KSK -P -1y -A -1y example.org"))
                .transpose()?,
            secondaries: if has_bit(3) {
                "*".to_owned()
            } else {
                secondary.to_string()
            },
        };
        let count = if uses_etcd && seed % 3 != 2 { 2 } else { 1 };
        // The zone files differ in their records, but not in their serials.
        let command = (1..4).fold(portolan().file("seed.db", SEED), |command, variant| {
            let zone = format!("{SEED}www A 192.0.2.{variant}\n");
            command.file(&format!("{variant}.db"), &zone)
        });
        let clocks = (0..count)
            .map(|_| ShiftedClock::new())
            .collect::<Result<Vec<_>, _>>()?;
        let start = |clock: &ShiftedClock| {
            UpdateServer::launch(clock.apply(command.clone())?, &setup.corefile(1))
        };
        Ok(Self {
            rng: StdRng::seed_from_u64(seed),
            hosts: clocks.iter().map(start).collect::<Result<_, _>>()?,
            clocks,
            has_wrong_clocks: count == 1 || !has_bit(0),
            setup,
            etcd,
            stopped: None,
            backup: NamedTempFile::new()?,
            versions: BTreeMap::new(),
            serials: vec![None; count],
        })
    }

    fn running(&self) -> Vec<usize> {
        (0..self.hosts.len())
            .filter(|at| Some(*at) != self.stopped)
            .collect()
    }

    fn step(&mut self) -> anyhow::Result<()> {
        let running = self.running();
        let at = running[self.rng.random_range(0..running.len())];
        let corefile = self.setup.corefile(self.rng.random_range(1..4));
        match self.rng.random_range(0..10) {
            0..4 => self.update(at),
            4 => self.hosts[at].reload(&corefile),
            5 | 6 => {
                self.hosts[at].replace_corefile(&corefile);
                self.hosts[at].kill()?;
                self.shift_clock(at, &[0, -9, -100 * DAY, 100 * DAY])?;
                self.hosts[at].start_again()
            }
            7 => self.back_up(),
            8 if !self.has_wrong_clocks || self.hosts.len() == 1 => self.restore(at),
            _ => match self.stopped.take() {
                Some(stopped) => self.hosts[stopped].start_again(),
                None if running.len() == 1 => self.update(at),
                None => {
                    self.stopped = Some(at);
                    self.hosts[at].kill()
                }
            },
        }
    }

    fn shift_clock(&mut self, at: usize, shifts: &[i64]) -> anyhow::Result<()> {
        let shift = shifts[self.rng.random_range(0..shifts.len())];
        self.clocks[at].shift(if self.has_wrong_clocks { shift } else { 0 })
    }

    /// Sets each clock right, or wrong by no more than signed updates allow.
    fn correct_clocks(&mut self) -> anyhow::Result<()> {
        (0..self.clocks.len()).try_for_each(|at| self.shift_clock(at, &[0, 0, -9, 9, -240, 240]))
    }

    fn update(&mut self, at: usize) -> anyhow::Result<()> {
        for _ in 0..self.rng.random_range(1..20) {
            let name = format!("n{}", self.rng.random_range(0..8));
            let address = format!("192.0.2.{}", self.rng.random_range(1..4));
            let update = if self.rng.random_bool(0.3) {
                Update::new(ZONE).delete_rrset(&name, "A")
            } else {
                Update::new(ZONE).add(&name, 60, "A", &address)
            };
            // A busy machine can make etcd miss the deadline of an update.
            eventually(|| update.apply(self.hosts[at].tcp()))?;
        }
        Ok(())
    }

    fn database(&self) -> PathBuf {
        self.hosts[0]
            .state_directory()
            .join("dynupdate/example.org.redb")
    }

    fn back_up(&mut self) -> anyhow::Result<()> {
        // A zone that etcd has never had could not be served after the restore.
        let at = self.running()[0];
        let change = Update::new(ZONE).add("first", 60, "A", "192.0.2.9");
        change.apply(self.hosts[at].tcp())?;
        self.update(at)?;
        if let Some(etcd) = &self.etcd {
            self.backup = etcd.back_up()?;
            return Ok(());
        }
        self.hosts[0].server.end()?;
        fs::copy(self.database(), &self.backup)?;
        self.hosts[0].start_again()
    }

    /// Restores the backup, either while all hosts are stopped or under running ones.
    fn restore(&mut self, at: usize) -> anyhow::Result<()> {
        let is_cold = self.etcd.is_none() || self.rng.random_bool(0.5);
        let restarted = if is_cold { self.running() } else { Vec::new() };
        for at in &restarted {
            self.hosts[*at].kill()?;
        }
        match &mut self.etcd {
            Some(etcd) => etcd
                .restore_hidden(&self.backup)
                .and_then(|()| etcd.restart(0))?,
            None => drop(fs::copy(&self.backup, self.database())?),
        }
        for at in restarted {
            self.hosts[at].start_again()?;
        }
        let flag = if self.rng.random_bool(0.5) {
            " --accept-loss"
        } else {
            ""
        };
        let probe = Update::new(ZONE).delete_rrset("absent", "A");
        eventually(|| {
            // This fails if no change was lost.
            self.hosts[at].record(&format!("recover {ZONE}{flag}"))?;
            self.running()
                .into_iter()
                .try_for_each(|at| probe.apply(self.hosts[at].tcp()))
        })
    }

    /// Transfers the zone from each host and from the secondary, and checks the serials.
    fn observe(&mut self, secondary: SocketAddr) -> anyhow::Result<()> {
        for at in self.running() {
            let records = eventually(|| transfer(self.hosts[at].addr(), &[]))?;
            let serial = self.add_version(records)?;
            let before = self.serials[at].replace(serial);
            ensure!(before <= Some(serial), "{before:?} fell to {serial}");
        }
        // The secondary may not have loaded the zone yet.
        if let Ok(records) = transfer(secondary, &[]) {
            self.add_version(records).context("on the secondary")?;
        }
        Ok(())
    }

    fn add_version(&mut self, records: BTreeSet<String>) -> anyhow::Result<u32> {
        let serial = records
            .iter()
            .find(|record| record.contains(" IN SOA "))
            .and_then(|soa| soa.split(' ').nth(6))
            .context("no SOA")?
            .parse()?;
        let known = self
            .versions
            .entry(serial)
            .or_insert_with(|| records.clone());
        let differences: Vec<_> = known.symmetric_difference(&records).collect();
        ensure!(differences.is_empty(), "serial {serial}: {differences:#?}");
        Ok(serial)
    }
}
