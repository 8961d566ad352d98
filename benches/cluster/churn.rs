//! 1,000 containers start and stop all over 10 nodes.

use std::time::Duration;

use portolan_testkit::cluster::ContainerChurn;
use portolan_testkit::cluster::TestCluster;
use portolan_testkit::process::clock;
use portolan_testkit::process::pause;

use crate::experiment::binary;
use crate::report::ExperimentReport;

/// What happens meanwhile.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ChurnDisturbance {
    /// Nothing.
    None,
    /// One packet in fifty is lost on its way to each host.
    Loss,
    /// One node is killed and started again and again.
    Reboot,
}

/// Changes in a round.
const CHANGES: u32 = 1_000;

/// Changes a second.
const RATE: u32 = 100;

/// From one death of the node that restarts to the next, in changes.
const REBOOT_EVERY: u32 = 200;

/// From its death to its start, in changes.
const REBOOT_AFTER: u32 = 60;

/// How long it may take until everybody is right.
const CONVERGENCE_TIMEOUT: Duration = Duration::from_secs(20);

/// As long as three exchanges of everything take.
const RECHECK_DELAY: Duration = Duration::from_secs(46);

/// Changes, looks when all is right, and looks again later.
pub(crate) fn run(
    disturbance: ChurnDisturbance,
    rounds: usize,
    report: &mut ExperimentReport,
) -> anyhow::Result<()> {
    let mut cluster = if disturbance == ChurnDisturbance::Loss {
        let mut cluster = TestCluster::on_hosts(binary(), 10)?;
        cluster.network()?.lose(0.02)?;
        cluster
    } else {
        TestCluster::on_loopback(binary(), 10)?
    };
    cluster.start()?;
    let all = cluster.all();
    for round in 0..rounds {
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

/// Kills or starts the last node, if it is time to.
fn reboot(cluster: &mut TestCluster, change: u32) -> anyhow::Result<()> {
    let last = cluster.nodes().len() - 1;
    match change % REBOOT_EVERY {
        0 => cluster.node_mut(last).kill(),
        REBOOT_AFTER => cluster.node_mut(last).start(),
        _ => Ok(()),
    }
}
