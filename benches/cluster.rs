//! A benchmark of how fast cluster members share names, and how they cope with the failures of a
//! home network.
//!
//! Each experiment is repeated. The report shows the median and the worst time next to the target,
//! and the number of wrong answers. Answers are checked over DNS. The servers are real processes,
//! on loopback addresses or in network namespaces, which need root.

#![expect(
    clippy::print_stdout,
    reason = "a benchmark reports on standard output"
)]

#[path = "cluster/churn.rs"]
mod churn;
#[path = "cluster/experiment.rs"]
mod experiment;
#[path = "cluster/hostile.rs"]
mod hostile;
#[path = "cluster/options.rs"]
mod options;
#[path = "cluster/partition.rs"]
mod partition;
#[path = "cluster/report.rs"]
mod report;
#[path = "cluster/rolling.rs"]
mod rolling;
#[path = "cluster/spread.rs"]
mod spread;
#[path = "cluster/unauthorized.rs"]
mod unauthorized;
#[path = "cluster/withdrawal.rs"]
mod withdrawal;

use std::process::ExitCode;

use crate::experiment::ClusterExperiment;
use crate::options::QueryBenchOptions;
use crate::report::ExperimentReport;

fn main() -> ExitCode {
    match QueryBenchOptions::parse(std::env::args().skip(1)) {
        Ok(options) if run(&options) => ExitCode::SUCCESS,
        Ok(_) => ExitCode::FAILURE,
        Err(error) => {
            println!("{error:#}");
            ExitCode::FAILURE
        }
    }
}

/// Runs the selected experiments and returns whether all targets were met.
fn run(options: &QueryBenchOptions) -> bool {
    report::describe();
    println!("{} rounds of each experiment", options.rounds);
    report::print_head();
    let mut is_kept = true;
    for experiment in ClusterExperiment::ALL {
        if !options.wants(experiment) {
            continue;
        }
        let mut report = ExperimentReport::new(experiment);
        // Report a failure and continue with the next experiment.
        if let Err(error) = experiment.run(options.rounds, &mut report) {
            report.fail(&error);
        }
        is_kept &= report.print();
    }
    is_kept
}
