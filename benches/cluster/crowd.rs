//! The experiments in which many members start together on one machine.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use portolan_testkit::cluster::{TestCluster, TestNode};
use portolan_testkit::wait::pause;

use super::Trial;
use super::report::ExperimentReport;

const MEMBERS: usize = 50;

/// The time for which the members are watched after they have joined.
const QUIET_PERIOD: Duration = Duration::from_secs(10);

/// Starts the members while `busy_threads` threads for each core compete with them.
pub(super) fn run(
    busy_threads: usize,
    trial: Trial<'_>,
    report: &mut ExperimentReport,
) -> anyhow::Result<()> {
    let cores = std::thread::available_parallelism()?.get();
    let is_done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        for _ in 0..busy_threads * cores {
            scope.spawn(|| {
                while !is_done.load(Ordering::Relaxed) {
                    std::hint::spin_loop();
                }
            });
        }
        let result = (0..trial.rounds).try_for_each(|_| start_members(trial, report));
        is_done.store(true, Ordering::Relaxed);
        result
    })
}

fn start_members(trial: Trial<'_>, report: &mut ExperimentReport) -> anyhow::Result<()> {
    let mut cluster = TestCluster::on_loopback(trial.binary, MEMBERS)?;
    report.add("joined", cluster.start()?, None);
    let joining = cpu_time(&cluster)?;
    report.add("processor time of all to start and join", joining, None);
    pause(QUIET_PERIOD);
    let quiet = cpu_time(&cluster)?.saturating_sub(joining);
    report.add("processor time of all in the next 10 s", quiet, None);
    let failures: Vec<String> = cluster
        .nodes()
        .iter()
        .flat_map(TestNode::lines)
        .filter(|line| line.contains("member failed"))
        .collect();
    let example = failures.first().map_or("", String::as_str);
    report.count("false failures", failures.len(), example);
    Ok(())
}

fn cpu_time(cluster: &TestCluster) -> anyhow::Result<Duration> {
    cluster.nodes().iter().map(TestNode::cpu_time).sum()
}
