//! The experiment that measures what the members of a large cluster send while nothing changes.

use std::time::Duration;

use anyhow::Context as _;
use portolan_testkit::cluster::TestCluster;
use portolan_testkit::wait::pause;

use super::Trial;
use super::report::ExperimentReport;

const MEMBERS: usize = 50;

/// The time in which the members finish joining.
const SETTLING_TIME: Duration = Duration::from_mins(1);

/// The time in which each member exchanges its report with each other one once.
const PERIOD: Duration = Duration::from_secs(500);

/// Counts everything on the loopback interface, so nothing else may use that.
pub(super) fn run(trial: Trial<'_>, report: &mut ExperimentReport) -> anyhow::Result<()> {
    let mut cluster = TestCluster::on_loopback(trial.binary, MEMBERS)?;
    for node in cluster.nodes_mut() {
        node.settings.set("CLUSTER_SECRET", "0123456789abcdef");
    }
    report.add("joined", cluster.start()?, None);
    pause(SETTLING_TIME);
    let before = loopback_bytes()?;
    pause(PERIOD);
    let rate = (loopback_bytes()? - before) / PERIOD.as_secs() / MEMBERS as u64;
    report
        .notes
        .push(format!("Each member sends {rate} bytes per second."));
    Ok(())
}

fn loopback_bytes() -> anyhow::Result<u64> {
    let counters = std::fs::read_to_string("/proc/net/dev")?;
    let counters = counters
        .lines()
        .find_map(|line| line.trim_start().strip_prefix("lo:"));
    let bytes = counters.and_then(|counters| counters.split_whitespace().next());
    Ok(bytes.context("no loopback interface")?.parse()?)
}
