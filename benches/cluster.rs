//! How fast cluster members share names, and how they cope with the failures of a home network.
//!
//! Each experiment is repeated. The report shows the median and the worst time next to the target,
//! and the number of wrong answers. Answers are checked over DNS. The servers are real processes,
//! on loopback addresses or in network namespaces, which need root.

mod churn;
mod crowd;
mod hostile;
mod partition;
mod report;
mod rolling;
mod spread;
mod traffic;
mod unauthorized;
mod withdrawal;

use std::path::Path;

use self::churn::ChurnDisturbance;
use self::report::ExperimentReport;
use self::withdrawal::NodeFailure;
use crate::options::{Options, PortolanBuild};

/// The settings that all experiments take.
#[derive(Clone, Copy)]
struct Trial<'a> {
    binary: &'a Path,
    rounds: usize,
}

type Experiment = fn(Trial<'_>, &mut ExperimentReport) -> anyhow::Result<()>;

/// The experiments, by their names on the command line.
#[rustfmt::skip]
const EXPERIMENTS: [(&str, Experiment); 21] = [
    ("spread-3", |trial, report| spread::run(3, 150, trial, report)),
    ("spread-10", |trial, report| spread::run(10, 400, trial, report)),
    ("spread-30", |trial, report| spread::run(30, 1_000, trial, report)),
    ("crowd", |trial, report| crowd::run(0, trial, report)),
    ("crowd-busy", |trial, report| crowd::run(8, trial, report)),
    ("idle-5", |trial, report| traffic::run(5, trial, report)),
    ("idle-15", |trial, report| traffic::run(15, trial, report)),
    ("idle-50", |trial, report| traffic::run(50, trial, report)),
    ("burst", spread::burst),
    ("churn", |trial, report| churn::run(ChurnDisturbance::None, trial, report)),
    ("churn-loss", |trial, report| churn::run(ChurnDisturbance::Loss, trial, report)),
    ("churn-reboot", |trial, report| churn::run(ChurnDisturbance::Reboot, trial, report)),
    ("leave", |trial, report| withdrawal::run(NodeFailure::Leave, trial, report)),
    ("kill", |trial, report| withdrawal::run(NodeFailure::Kill, trial, report)),
    ("freeze", |trial, report| withdrawal::run(NodeFailure::Freeze, trial, report)),
    ("unplug", |trial, report| withdrawal::run(NodeFailure::Unplug, trial, report)),
    ("partition-20", |trial, report| partition::run(20, trial, report)),
    ("partition-120", |trial, report| partition::run(120, trial, report)),
    ("rolling", rolling::run),
    ("strangers", unauthorized::run),
    ("hostile", hostile::run),
];

pub(crate) fn parts() -> Vec<&'static str> {
    EXPERIMENTS.map(|(name, _)| name).into()
}

/// Runs the selected experiments, and fails if one misses a target.
pub(crate) fn run(build: &PortolanBuild, options: &Options) -> anyhow::Result<()> {
    let trial = Trial {
        binary: &build.path,
        rounds: options.rounds.unwrap_or(20) as usize,
    };
    options.run_parts(EXPERIMENTS, |name, experiment| {
        let mut report = ExperimentReport::default();
        let result = experiment(trial, &mut report);
        // The rounds before a failure are reported too.
        let verdict = report.table(name).print();
        result.and(verdict)
    })
}
