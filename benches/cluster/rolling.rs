//! The rolling restart experiment: all nodes restart in turn under a query load.

use portolan_testkit::cluster::{TestCluster, restart_all};

use super::Trial;
use super::report::ExperimentReport;

const NODES: usize = 5;

/// The number of containers per node.
const CONTAINERS: usize = 20;

/// The query rate at each node, in queries per second.
const RATE: u32 = 500;

/// Performs one rolling restart in each round.
pub(super) fn run(trial: Trial<'_>, report: &mut ExperimentReport) -> anyhow::Result<()> {
    let mut cluster = TestCluster::on_loopback(trial.binary, NODES)?;
    for number in cluster.all() {
        let node = cluster.node_mut(number);
        for container in 0..CONTAINERS {
            let name = format!("c{container}-{number}.cluster.test");
            node.put(&name, &[&name]);
        }
        // One name that all nodes share, and one for each pair.
        node.put("all", &["all.cluster.test"]);
        node.put("pair", &[&format!("pair{}.cluster.test", number / 2)]);
    }
    cluster.start()?;
    for _ in 0..trial.rounds {
        let rolled = restart_all(&mut cluster, RATE)?;
        let example = rolled.wrong.first().cloned().unwrap_or_default();
        report.count("lost queries", rolled.lost, "");
        report.count("wrong answers", rolled.wrong.len(), &example);
        report.add(
            "from signal to ready, worst of 5",
            rolled.restarts.worst(),
            None,
        );
        report.add("known everywhere, worst of 5", rolled.settled.worst(), None);
    }
    Ok(())
}
