//! A benchmark of memory use under combined load: a million unique names, a thousand connections,
//! 60,000-byte answers and silent upstreams.
//!
//! One server goes through all phases in turn and then all at once, with the default limits and
//! cache and without a system memory limit. The report shows the peak and remaining resident memory
//! of each phase next to the target, and the outcome of every query. All traffic stays on loopback.

#![expect(
    clippy::print_stdout,
    reason = "a benchmark reports on standard output"
)]

#[path = "memory/client.rs"]
mod client;
#[path = "memory/connections.rs"]
mod connections;
#[path = "memory/datagrams.rs"]
mod datagrams;
#[path = "memory/options.rs"]
mod options;
#[path = "memory/phase.rs"]
mod phase;
#[path = "memory/question.rs"]
mod question;
#[path = "memory/report.rs"]
mod report;
#[path = "memory/server.rs"]
mod server;
#[path = "memory/tally.rs"]
mod tally;
#[path = "memory/upstream.rs"]
mod upstream;

use std::process::ExitCode;

use portolan_testkit::process::allow_open_files;

use crate::options::QueryBenchOptions;
use crate::phase::LoadPhase;
use crate::server::MeasuredServer;

/// The open-file limit for this process: both ends of a thousand connections, plus other files.
const OPEN_FILES: u64 = 4_096;

fn main() -> ExitCode {
    let result =
        QueryBenchOptions::parse(std::env::args().skip(1)).and_then(|options| run(&options));
    match result {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            println!("{error:#}");
            ExitCode::FAILURE
        }
    }
}

/// Runs the selected phases and returns whether each met the target.
fn run(options: &QueryBenchOptions) -> anyhow::Result<bool> {
    allow_open_files(OPEN_FILES)?;
    report::describe(&options.binary);
    let site = MeasuredServer::start(&options.binary)?;
    report::print_head(site.process.resident_kib()?);
    let mut is_kept = true;
    for phase in LoadPhase::ALL {
        if options.wants(phase) {
            let outcome = phase.run(&site, options.names)?;
            site.ensure_well()?;
            is_kept &= report::print(phase, &outcome, options.names);
        }
    }
    Ok(is_kept)
}
