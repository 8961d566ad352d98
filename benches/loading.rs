//! The time and the peak memory for large zones, hosts files and configurations, compared with other servers.

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::ensure;
use hickory_proto::rr::RecordType;
use portolan_testkit::client::Query;
use portolan_testkit::process::Signal;
use portolan_testkit::wait::{clock, pause};
use tempfile::TempDir;

use crate::machine::{self, CpuAffinity};
use crate::names::{NameSet, ZONE};
use crate::options::{Options, PortolanBuild};
use crate::servers::features::ForwarderFeature;
use crate::servers::{
    DNSMASQ, KNOT, MeasuredServer, PORTOLAN, PortolanVariant, ServerPlacement, ServerRole,
    start_peer, start_portolan,
};
use crate::statistics::{mebibytes, median, milliseconds};
use crate::table::Table;

/// A part, which measures Portolan and its peer with an input of some size.
#[derive(Clone, Copy)]
struct LoadingPart {
    peer: &'static str,
    /// The larger size. The smaller one is a hundredth of it.
    size: u32,
    /// The names of the figures, each with the ratio that is its target.
    figures: &'static [(&'static str, f64)],
    /// Measures the figures for a server, which is a peer or Portolan.
    measure: fn(&Contender<'_>, u32) -> anyhow::Result<Vec<f64>>,
}

/// A server to measure.
struct Contender<'a> {
    name: &'static str,
    build: &'a PortolanBuild,
}

const PARTS: [(&str, LoadingPart); 4] = [
    (
        "zone",
        LoadingPart {
            peer: KNOT,
            // With the other records of the zone, this is just below the limit.
            size: 999_000,
            figures: &[
                ("start, CPU ms", 1.0),
                ("start, peak MiB", 1.0),
                ("reload, CPU ms", 1.0),
                ("reload, peak MiB", 1.0),
            ],
            measure: load_zone,
        },
    ),
    (
        "transfer",
        LoadingPart {
            peer: KNOT,
            size: 999_000,
            figures: &[("out, CPU ms", 1.0), ("in, CPU ms", 1.0)],
            measure: transfer_zone,
        },
    ),
    (
        "hosts",
        LoadingPart {
            peer: DNSMASQ,
            size: 500_000,
            figures: &[
                ("start, CPU ms", 1.0),
                ("start, peak MiB", 0.7),
                ("reload, CPU ms", 1.0),
                ("reload, peak MiB", 0.7),
            ],
            measure: load_hosts,
        },
    ),
    (
        "check",
        LoadingPart {
            peer: DNSMASQ,
            size: 100_000,
            figures: &[("forwarded zones, ms", 0.5)],
            measure: check_forwards,
        },
    ),
];

/// The name and the address that a reload adds.
const ADDED_NAME: &str = "added.bench.example.org";
const ADDED_ADDRESS: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 99);

pub(crate) fn parts() -> Vec<&'static str> {
    PARTS.map(|(name, _)| name).to_vec()
}

pub(crate) fn run(build: &PortolanBuild, options: &Options) -> anyhow::Result<()> {
    options.run_parts(PARTS, |name, part| {
        let columns = format!(
            "size | figure | portolan | {} | ratio | target | ",
            part.peer
        );
        let mut table = Table::new(name, &columns);
        table.note("A ratio above 1 is in Portolan's favor.".to_owned());
        let large = options.names.unwrap_or(part.size);
        for size in [large / 100, large] {
            let [own, other] = part.medians(build, size, options.rounds.unwrap_or(3))?;
            for (((figure, target), own), other) in part.figures.iter().zip(own).zip(other) {
                let ratio = other / own;
                let cells = format!("{size} | {figure} | {own:.1} | {other:.1} | {ratio:.2}");
                if size == large {
                    table.judged_row(&format!("{cells} | {target}"), ratio >= *target);
                } else {
                    table.row(format!("{cells} | | "));
                }
            }
        }
        print!("{table}");
        Ok(())
    })
}

impl LoadingPart {
    /// Returns the median of each figure, for Portolan and for the peer. They take turns.
    fn medians(
        &self,
        build: &PortolanBuild,
        size: u32,
        rounds: u32,
    ) -> anyhow::Result<[Vec<f64>; 2]> {
        let mut samples = [Vec::new(), Vec::new()];
        for _ in 0..rounds {
            for (name, samples) in [PORTOLAN, self.peer].into_iter().zip(&mut samples) {
                samples.push((self.measure)(&Contender { name, build }, size)?);
            }
        }
        Ok(samples.map(|rounds| {
            (0..self.figures.len())
                .map(|figure| median(rounds.iter().map(|round| round[figure])))
                .collect()
        }))
    }
}

impl Contender<'_> {
    /// Starts the server, and waits until it serves `names` and is idle.
    fn start(&self, role: ServerRole<'_>, names: &NameSet) -> anyhow::Result<MeasuredServer> {
        let placement = ServerPlacement::on(CpuAffinity::First);
        let server = match self.name {
            PORTOLAN => start_portolan(self.build, role, placement, PortolanVariant::Default)?,
            peer => start_peer(peer, role, placement)?,
        };
        let (name, address) = names.sample();
        server.await_answer(&name, address)?;
        await_idle(&server)?;
        Ok(server)
    }

    /// Returns the CPU time and the peak memory of the start, and of reading `file` again with a `changed` text.
    fn start_and_reload(
        &self,
        role: ServerRole<'_>,
        names: &NameSet,
        file: &str,
        changed: &str,
    ) -> anyhow::Result<Vec<f64>> {
        let server = self.start(role, names)?;
        let start_time = server.processor_time()?;
        let start_peak = server.process.peak_kib()?;

        server.reset_peak()?;
        let directory = server.process.directory();
        fs::write(directory.join("changed"), changed)?;
        fs::rename(directory.join("changed"), directory.join(file))?;
        // Portolan notices the change.
        if self.name != PORTOLAN {
            server.process.signal(Signal::SIGHUP)?;
        }
        server.await_answer(ADDED_NAME, ADDED_ADDRESS)?;
        await_idle(&server)?;
        Ok(vec![
            milliseconds(start_time),
            mebibytes(start_peak),
            milliseconds(server.processor_time()?.saturating_sub(start_time)),
            mebibytes(server.process.peak_kib()?),
        ])
    }
}

fn load_zone(contender: &Contender<'_>, size: u32) -> anyhow::Result<Vec<f64>> {
    let names = NameSet::new(size);
    let changed = names.zone().replacen("hostmaster 1 ", "hostmaster 2 ", 1)
        + &format!("{ADDED_NAME}. A {ADDED_ADDRESS}\n");
    contender.start_and_reload(ServerRole::Zone(&names), &names, "zone.txt", &changed)
}

fn load_hosts(contender: &Contender<'_>, size: u32) -> anyhow::Result<Vec<f64>> {
    let names = NameSet::new(size);
    let changed = names.hosts() + &format!("{ADDED_ADDRESS} {ADDED_NAME}\n");
    contender.start_and_reload(ServerRole::Local(&names), &names, "hosts.txt", &changed)
}

/// Returns the CPU time of sending the zone, and that of a start as its secondary.
fn transfer_zone(contender: &Contender<'_>, size: u32) -> anyhow::Result<Vec<f64>> {
    let names = NameSet::new(size);
    let primary = contender.start(ServerRole::Primary(&names), &names)?;
    let before = primary.processor_time()?;
    receive_zone(primary.address, size)?;
    let sending = primary.processor_time()?.saturating_sub(before);
    let secondary = contender.start(ServerRole::Secondary(primary.address.port()), &names)?;
    Ok(vec![
        milliseconds(sending),
        milliseconds(secondary.processor_time()?),
    ])
}

/// Reads a transfer until it has had at least `records`.
fn receive_zone(server: SocketAddr, records: u32) -> anyhow::Result<()> {
    let query = Query::new(ZONE, RecordType::AXFR).encode()?;
    let mut stream = TcpStream::connect(server)?;
    stream.write_all(&[&u16::try_from(query.len())?.to_be_bytes(), &query[..]].concat())?;
    let mut received = 0;
    while received < records {
        let mut length = [0; 2];
        stream.read_exact(&mut length)?;
        let mut message = vec![0; u16::from_be_bytes(length).into()];
        stream.read_exact(&mut message)?;
        let answers = u16::from_be_bytes([message[6], message[7]]);
        ensure!(answers > 0, "the transfer has failed");
        received += u32::from(answers);
    }
    Ok(())
}

/// Returns the time that the check of a configuration with `size` forwarded zones takes.
fn check_forwards(contender: &Contender<'_>, size: u32) -> anyhow::Result<Vec<f64>> {
    let zones = ForwarderFeature::ForwardLines(size);
    let directory = TempDir::new()?;
    let path = directory.path().join("Corefile");
    let mut command;
    if contender.name == PORTOLAN {
        fs::write(&path, format!(". {{\n{}}}\n", zones.directives(5300)))?;
        command = Command::new(&contender.build.path);
        command.args(["check", "--conf"]).arg(&path);
    } else {
        fs::write(&path, zones.for_dnsmasq(5300))?;
        command = Command::new(machine::find_program(contender.name)?);
        command.args(["--test", "-C"]).arg(&path);
    }
    let started = clock();
    let output = command.stdout(Stdio::null()).output()?;
    ensure!(output.status.success(), "{output:?}");
    Ok(vec![milliseconds(started.elapsed())])
}

/// Waits until a server has finished the work that follows its first answer, such as freeing memory.
fn await_idle(server: &MeasuredServer) -> anyhow::Result<()> {
    loop {
        let before = server.processor_time()?;
        pause(Duration::from_millis(300));
        if server.processor_time()?.saturating_sub(before) < Duration::from_millis(10) {
            return Ok(());
        }
    }
}
