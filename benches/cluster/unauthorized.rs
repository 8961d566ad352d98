//! The experiment in which nodes with the wrong key or label try to join.

use std::time::Duration;

use portolan_testkit::cluster::TestCluster;
use portolan_testkit::wait::pause;

use super::Trial;
use super::report::ExperimentReport;

/// The key of each node: two members, a wrong key, no key, and the members' key again.
const KEYS: [Option<&str>; 5] = [
    Some("0123456789abcdef"),
    Some("0123456789abcdef"),
    Some("fedcba9876543210"),
    None,
    Some("0123456789abcdef"),
];

/// The cluster label of each node. The last node has a different one.
const LABELS: [&str; 5] = ["home", "home", "home", "home", "lab"];

/// The time that the unauthorized nodes get to try joining.
const JOIN_ATTEMPT_TIME: Duration = Duration::from_secs(30);

/// Counts the names that leak between the cluster and the unauthorized nodes.
pub(super) fn run(trial: Trial<'_>, report: &mut ExperimentReport) -> anyhow::Result<()> {
    for _ in 0..trial.rounds {
        let mut cluster = TestCluster::on_loopback(trial.binary, KEYS.len())?;
        for (number, (key, label)) in KEYS.into_iter().zip(LABELS).enumerate() {
            let settings = &mut cluster.node_mut(number).settings;
            settings.property(&format!("cluster_label {label}"));
            if let Some(key) = key {
                settings.set("CLUSTER_SECRET", key);
            }
        }
        for node in cluster.nodes_mut() {
            node.start()?;
        }
        let friends = [0, 1];
        cluster.settle(&friends, &cluster.expected(&friends), JOIN_ATTEMPT_TIME)?;
        pause(JOIN_ATTEMPT_TIME);
        report.add_verdict(&cluster.answer_diff(&friends, &cluster.expected(&friends))?);
        for stranger in 2..KEYS.len() {
            let alone = cluster.expected(&[stranger]);
            report.add_verdict(&cluster.answer_diff(&[stranger], &alone)?);
        }
    }
    Ok(())
}
