//! The time until the first name, and the memory, of a server whose engine has many exited jobs.
//!
//! The binaries take turns in each round. The last one is the baseline for the time.

use std::time::Duration;

use anyhow::Context as _;
use portolan_testkit::docker::FakeContainer;
use portolan_testkit::wait::{clock, pause};

use super::starts::MAX_MEGABYTES;
use crate::options::{Options, PortolanBuild};
use crate::servers::ServerCommand;
use crate::servers::engine::{ContainerEngine, HOST_ADDRESS, container};
use crate::statistics::{median, megabytes, milliseconds};
use crate::table::Table;

/// The figures of one start of a server.
struct Measurement {
    first_name_milliseconds: f64,
    peak_megabytes: f64,
}

const RUNNING: u32 = 100;

/// The target for the time until the first name, relative to the baseline.
const MAX_RATIO: f64 = 1.2;

/// The time in which a server may read the exited containers, before its memory is measured.
const SETTLING_TIME: Duration = Duration::from_secs(3);

/// Prints the measurements, and fails if the first binary misses a target.
pub(super) fn run(options: &Options) -> anyhow::Result<()> {
    let exited = options.names.unwrap_or(10_000);
    let engine = ContainerEngine::start()?;
    for number in 0..RUNNING {
        let name = format!("service-{number}.test");
        engine
            .control()
            .put(container(&format!("{number:064x}"), &name));
    }
    for number in 0..exited {
        engine.control().put(FakeContainer::exited_job(number));
    }
    let mut rounds = Vec::new();
    for _ in 0..options.rounds.unwrap_or(15) {
        let round: anyhow::Result<Vec<Measurement>> = options
            .builds
            .iter()
            .map(|build| measure(build, &engine))
            .collect();
        rounds.push(round?);
    }

    let title = format!("{RUNNING} running containers beside {exited} exited ones");
    let columns = "binary | ms to the first name | ratio | MB resident at the peak | ";
    let mut table = Table::new(&title, columns);
    let baseline = options.builds.len().checked_sub(1).context("no binary")?;
    for (index, build) in options.builds.iter().enumerate() {
        let time = |round: &[Measurement], at: usize| round[at].first_name_milliseconds;
        let first_name = median(rounds.iter().map(|round| time(round, index)));
        let ratio = median(
            rounds
                .iter()
                .map(|round| time(round, index) / time(round, baseline)),
        );
        let peak = median(rounds.iter().map(|round| round[index].peak_megabytes));
        let cells = format!(
            "{} | {first_name:.1} | {ratio:.2} | {peak:.1}",
            build.origin
        );
        match index {
            0 => table.judged_row(&cells, ratio <= MAX_RATIO && peak <= MAX_MEGABYTES),
            _ => table.row(format!("{cells} | ")),
        }
    }
    table.print()
}

fn measure(build: &PortolanBuild, engine: &ContainerEngine) -> anyhow::Result<Measurement> {
    let directive = engine.directive("unknown_action nxdomain");
    let started = clock();
    let server = ServerCommand::portolan(build, ".", &directive).start()?;
    let name = "service-0.test";
    server.poll(name, Duration::ZERO, || server.resolves(name, HOST_ADDRESS))?;
    let first_name_milliseconds = milliseconds(started.elapsed());
    pause(SETTLING_TIME);
    Ok(Measurement {
        first_name_milliseconds,
        peak_megabytes: megabytes(server.process.peak_kib()?),
    })
}
