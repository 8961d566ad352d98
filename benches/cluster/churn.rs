//! The churn experiments: 1,000 container starts and stops across 10 nodes.

use std::time::Duration;

use portolan_testkit::cluster::{ContainerChurn, TestCluster};
use portolan_testkit::wait::{clock, pause};

use super::Trial;
use super::report::ExperimentReport;

/// A disturbance that is applied during the churn experiment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ChurnDisturbance {
    None,
    /// 2% of the packets to each host are lost.
    Loss,
    /// One node is repeatedly killed and restarted.
    Reboot,
}

/// The number of container changes per round.
const CHANGES: u32 = 1_000;

/// The number of container changes per second.
const RATE: u32 = 100;

/// The number of changes between two kills of the restarting node.
const REBOOT_EVERY: u32 = 200;

/// The number of changes between killing that node and restarting it.
const REBOOT_AFTER: u32 = 60;

/// The time allowed until all nodes answer correctly.
const CONVERGENCE_TIMEOUT: Duration = Duration::from_secs(20);

/// The delay before the second check, which covers three full state exchanges.
const RECHECK_DELAY: Duration = Duration::from_secs(46);

/// Applies the changes, measures the time to convergence, and checks the answers again later.
pub(super) fn run(
    disturbance: ChurnDisturbance,
    trial: Trial<'_>,
    report: &mut ExperimentReport,
) -> anyhow::Result<()> {
    let mut cluster = if disturbance == ChurnDisturbance::Loss {
        let mut cluster = TestCluster::on_hosts(trial.binary, 10)?;
        cluster.network()?.lose(0.02)?;
        cluster
    } else {
        TestCluster::on_loopback(trial.binary, 10)?
    };
    cluster.start()?;
    let all = cluster.all();
    for round in 0..trial.rounds {
        let mut churn = ContainerChurn::new(u64::try_from(round)?, 100);
        let start = clock();
        for change in 0..CHANGES {
            churn.step(&mut cluster);
            if disturbance == ChurnDisturbance::Reboot {
                reboot(&mut cluster, change)?;
            }
            pause((Duration::from_secs(1) * change / RATE).saturating_sub(start.elapsed()));
        }
        let expected = cluster.expected(&all);
        let (time, verdict) = cluster.try_settle(&all, &expected, CONVERGENCE_TIMEOUT)?;
        report.add("all right after the last change", time, None);
        report.add_verdict(&verdict);
        pause(RECHECK_DELAY);
        report.add_verdict(&cluster.answer_diff(&all, &expected)?);
    }
    Ok(())
}

/// Kills or restarts the last node if `change` is the step for that.
fn reboot(cluster: &mut TestCluster, change: u32) -> anyhow::Result<()> {
    let last = cluster.nodes().len() - 1;
    match change % REBOOT_EVERY {
        0 => cluster.node_mut(last).kill(),
        REBOOT_AFTER => cluster.node_mut(last).start(),
        _ => Ok(()),
    }
}
