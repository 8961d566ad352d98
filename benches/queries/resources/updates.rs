//! The rate and latency of durable dynamic updates, which dnsperf sends with TSIG.

use std::fmt::Write as _;
use std::io::Write as _;
use std::net::Ipv4Addr;
use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, ensure};
use hickory_proto::rr::RecordType;
use nix::sys::statfs::{TMPFS_MAGIC, statfs};
use portolan_testkit::client::DnsClient;
use portolan_testkit::wait::clock;
use tempfile::NamedTempFile;

use super::{ResourceResults, UPDATE_RATE, WORST_LATENCY, long_rounds, settled_bytes};
use crate::machine::CpuAffinity;
use crate::names::{NameSet, ZONE};
use crate::options::Options;
use crate::servers::updates::{KEY_ALGORITHM, KEY_NAME, KEY_SECRET, start_primaries};
use crate::servers::{MeasuredServer, ServerPlacement};
use crate::statistics::{self, median, percentiles, quartiles};
use crate::{load, machine, names};

/// A numbered list of updates in a file for dnsperf. Each replaces the address of one name with
/// an address that no recent update has used.
struct UpdateList {
    number: u32,
    file: NamedTempFile,
}

/// The outcome of one run of dnsperf.
struct UpdateSample {
    sent: u32,
    /// The latency of each update that got NOERROR, in milliseconds.
    latencies: Vec<f64>,
    seconds: f64,
}

/// Updates the servers in alternating rounds.
pub(super) fn measure(options: &Options) -> anyhow::Result<ResourceResults> {
    let is_in_memory = statfs(&std::env::temp_dir())?.filesystem_type() == TMPFS_MAGIC;
    ensure!(!is_in_memory, "TMPDIR must be on a disk, not in memory");
    let probe = real_time_command(Path::new("true")).output()?;
    ensure!(
        probe.status.success(),
        "dnsperf needs real-time priority: run this as root"
    );
    let dnsperf = machine::find_program("dnsperf")?;
    let names = NameSet::new(NAMES);
    let (rounds, milliseconds) = long_rounds(options);
    let servers = start_primaries(&names, ServerPlacement::on(CpuAffinity::First), options)?;
    let (name, address) = names.sample();
    for server in &servers {
        server.await_answer(&name, address)?;
    }
    let mut results = ResourceResults::with_columns(format!(
        "durable updates of {NAMES} names, on a disk that flushes a write in {:.2} ms",
        flush_milliseconds()?
    ));
    let mut lists = (0..).map(UpdateList::create);
    for outstanding in OUTSTANDING {
        let mut all: Vec<_> = servers.iter().map(|it| (it, Vec::new())).collect();
        for (round, list) in (0..rounds).zip(&mut lists) {
            let list = list?;
            for (server, samples) in load::in_turn(&mut all, round) {
                let sample = list.send(&dnsperf, server, outstanding, milliseconds)?;
                list.ensure_applied(server, &sample)?;
                samples.push(sample);
            }
        }
        for (server, samples) in &all {
            let name = format!("{}, {outstanding} outstanding", server.name);
            results.add_row(&name, figures(samples));
        }
    }
    Ok(results)
}

/// Measures the memory of servers with a large dynamic zone, after some updates.
pub(super) fn measure_memory(options: &Options) -> anyhow::Result<ResourceResults> {
    let dnsperf = machine::find_program("dnsperf")?;
    let names = NameSet::new(options.names.unwrap_or(100_000));
    let servers = start_primaries(&names, ServerPlacement::on(CpuAffinity::First), options)?;
    let mut results = ResourceResults::new(format!("a dynamic zone of {} names", names.count()));
    let (name, address) = names.sample();
    let list = UpdateList::create(0)?;
    for server in &servers {
        server.await_answer(&name, address)?;
        let sample = list.send(&dnsperf, server, 1, long_rounds(options).1)?;
        list.ensure_applied(server, &sample)?;
        let mebibytes = settled_bytes(server)? / f64::from(1 << 20);
        results.add(server, "MiB of anonymous memory", mebibytes);
    }
    Ok(results)
}

/// Returns the quantities of one row, with their values.
fn figures(samples: &[UpdateSample]) -> [(&'static str, f64); 8] {
    let rates = || samples.iter().map(|it| it.acknowledged() / it.seconds);
    let [lower, upper] = quartiles(rates());
    let latencies = || samples.iter().flat_map(|it| &it.latencies).copied();
    let [p50, p99, worst] = percentiles(latencies(), [50, 99, 100]);
    // By Little's law, this shows whether dnsperf kept the server busy.
    let seconds: f64 = samples.iter().map(|it| it.seconds).sum();
    let outstanding = latencies().sum::<f64>() / 1e3 / seconds;
    [
        (UPDATE_RATE, median(rates())),
        ("lower quartile", lower),
        ("upper quartile", upper),
        ("p50 ms", p50),
        ("p99 ms", p99),
        (WORST_LATENCY, worst),
        ("mean outstanding", outstanding),
        ("failed", samples.iter().map(UpdateSample::failed).sum()),
    ]
}

impl UpdateList {
    /// Writes list `number` to a temporary file.
    fn create(number: u32) -> anyhow::Result<Self> {
        let file = NamedTempFile::new_in(MEMORY_DIRECTORY)?;
        let mut list = Self { number, file };
        let mut text = String::new();
        for index in 0..UPDATES_PER_LIST {
            let (name, address) = list.update(index);
            writeln!(
                text,
                "{ZONE}\ndelete {name}. A\nadd {name}. 3600 A {address}\nsend"
            )?;
        }
        list.file.write_all(text.as_bytes())?;
        Ok(list)
    }

    /// Returns the name that update `index` changes, and its new address.
    fn update(&self, index: u32) -> (String, Ipv4Addr) {
        // The zone's first addresses are in 10.0.0.0/16.
        let offset = (self.number % 255 + 1) * UPDATES_PER_LIST + index;
        (names::owner(index % NAMES), names::address(offset))
    }

    /// Sends updates from the list for `milliseconds`, and waits for the last responses.
    fn send(
        &self,
        dnsperf: &Path,
        server: &MeasuredServer,
        outstanding: u32,
        milliseconds: u32,
    ) -> anyhow::Result<UpdateSample> {
        let address = server.address;
        let log = NamedTempFile::new_in(MEMORY_DIRECTORY)?;
        let output = real_time_command(dnsperf)
            .stdout(log.reopen()?)
            .args(["-u", "-v", "-n", "1", "-q", &outstanding.to_string()])
            .args(["-l", &(f64::from(milliseconds) / 1e3).to_string()])
            .args(["-s", &address.ip().to_string()])
            .args(["-p", &address.port().to_string()])
            .args(["-y", &format!("{KEY_ALGORITHM}:{KEY_NAME}:{KEY_SECRET}")])
            .arg("-d")
            .arg(self.file.path())
            .output()
            .context("cannot run dnsperf")?;
        let errors = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.success(), "dnsperf failed: {errors}");
        let text = std::fs::read_to_string(log.path())?;
        let sample = UpdateSample::parse(&text)?;
        ensure!(
            !sample.latencies.is_empty(),
            "{} accepts no update. Response codes: {}",
            server.name,
            statistic(&text, "Response codes:")?
        );
        Ok(sample)
    }

    /// Checks that each name has the address of its last update, unless that update has failed.
    fn ensure_applied(&self, server: &MeasuredServer, sample: &UpdateSample) -> anyhow::Result<()> {
        let client = DnsClient::udp(server.address);
        let mut missing = 0_u32;
        for index in sample.sent.saturating_sub(NAMES)..sample.sent {
            let (name, address) = self.update(index);
            let answers = client.query(&name, RecordType::A)?.answers;
            let served = answers.iter().map(|it| it.data.to_string());
            missing += u32::from(served.ne([address.to_string()]));
        }
        ensure!(
            f64::from(missing) <= sample.failed(),
            "{} does not serve {missing} updates, although only {} failed",
            server.name,
            sample.failed()
        );
        Ok(())
    }
}

impl UpdateSample {
    /// Parses the output of `dnsperf -u -v`.
    fn parse(text: &str) -> anyhow::Result<Self> {
        let latencies = text
            .lines()
            .filter(|line| line.starts_with("> NOERROR "))
            .map(|line| {
                let (_, seconds) = line.rsplit_once(' ').context("no latency")?;
                Ok(seconds.parse::<f64>()? * 1e3)
            });
        Ok(Self {
            sent: statistic(text, "Updates sent:")?.parse()?,
            latencies: latencies.collect::<anyhow::Result<_>>()?,
            seconds: statistic(text, "Run time (s):")?.parse()?,
        })
    }

    fn acknowledged(&self) -> f64 {
        self.latencies.len() as f64
    }

    /// Returns the number of updates that got an error or no response.
    fn failed(&self) -> f64 {
        f64::from(self.sent) - self.acknowledged()
    }
}

/// Returns the command that runs `program` on the client's core, where none of its threads
/// interrupts another.
///
/// dnsperf wakes its sending thread before it counts a response. If that thread runs at once, it
/// sees no room for another update, and sleeps for 100 ms.
fn real_time_command(program: &Path) -> Command {
    let (first, rest) = CpuAffinity::Second.command_line("chrt");
    let mut command = Command::new(first);
    command.args(rest).args(["--fifo", "1"]).arg(program);
    command
}

/// Returns the value that follows `label` in dnsperf's statistics.
fn statistic<'a>(text: &'a str, label: &str) -> anyhow::Result<&'a str> {
    text.lines()
        .rev()
        .find_map(|line| line.trim_start().strip_prefix(label))
        .map(str::trim)
        .with_context(|| format!("dnsperf printed no '{label}'"))
}

/// Returns the median time to append a page to a file on the servers' disk and to flush it.
fn flush_milliseconds() -> anyhow::Result<f64> {
    let mut file = tempfile::tempfile()?;
    let mut times = Vec::new();
    for _ in 0..FLUSHES {
        let start = clock();
        file.write_all(&[1; 4096])?;
        file.sync_data()?;
        times.push(statistics::milliseconds(start.elapsed()));
    }
    Ok(median(times))
}

/// The number of names in the zone, which are updated in turn.
const NAMES: u32 = 1_000;

/// The numbers of updates that wait for a response at once. BIND drops updates beyond 100.
const OUTSTANDING: [u32; 2] = [1, 64];

/// The length of a list. A round ends early if a server gets through all of it.
const UPDATES_PER_LIST: u32 = 1 << 16;

/// The directory for dnsperf's files, so that only the servers use the disk.
const MEMORY_DIRECTORY: &str = "/dev/shm";

/// The number of flushes that are timed.
const FLUSHES: usize = 101;
