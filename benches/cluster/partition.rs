//! The network partition experiments.

use std::thread;
use std::time::Duration;

use anyhow::anyhow;
use portolan_testkit::cluster::{AnswerDiff, TestCluster};
use portolan_testkit::wait::{clock, pause};

use super::Trial;
use super::report::ExperimentReport;

/// The numbers of nodes on the two sides of each partition.
const SHAPES: [(usize, usize); 3] = [(1, 2), (2, 2), (5, 5)];

/// The time allowed for a side to withdraw the other side's names.
const DETECTION_TIMEOUT: Duration = Duration::from_secs(19);

const CONVERGENCE_TIMEOUT: Duration = Duration::from_secs(60);

/// The measurements for one partition shape.
#[derive(Default)]
struct PartitionResults {
    /// The times from the partition until both sides have withdrawn the other's names.
    apart: Vec<Duration>,
    /// The times from healing until all nodes answer correctly.
    healed: Vec<Duration>,
    /// The wrong answers at the end of each partition and after healing.
    verdicts: Vec<AnswerDiff>,
}

/// Partitions clusters of all shapes in parallel for `seconds`, while names change on both sides.
pub(super) fn run(
    seconds: u64,
    trial: Trial<'_>,
    report: &mut ExperimentReport,
) -> anyhow::Result<()> {
    let outcomes: Vec<anyhow::Result<PartitionResults>> = thread::scope(|scope| {
        let threads = SHAPES.map(|shape| scope.spawn(move || cut(shape, seconds, trial)));
        threads
            .into_iter()
            .map(|thread| thread.join().unwrap_or_else(|_| Err(anyhow!("panicked"))))
            .collect()
    });
    for ((left, right), outcome) in SHAPES.into_iter().zip(outcomes) {
        let outcome = outcome?;
        let bar = Some(Duration::from_secs(5));
        report.extend(
            &format!("{left} and {right} nodes, apart"),
            outcome.apart,
            None,
        );
        report.extend(
            &format!("{left} and {right} nodes, healed"),
            outcome.healed,
            bar,
        );
        for verdict in &outcome.verdicts {
            report.add_verdict(verdict);
        }
    }
    Ok(())
}

/// Repeatedly partitions and heals a cluster of one shape.
fn cut(shape: (usize, usize), seconds: u64, trial: Trial<'_>) -> anyhow::Result<PartitionResults> {
    let (left, right) = shape;
    let mut outcome = PartitionResults::default();
    let mut cluster = TestCluster::on_hosts(trial.binary, left + right)?;
    cluster.start()?;
    let all = cluster.all();
    let sides = [all[..left].to_vec(), all[left..].to_vec()];
    for round in 0..trial.rounds {
        let start = clock();
        cluster.network()?.split(left)?;
        for side in &sides {
            let first = side.first().copied().unwrap_or_default();
            let name = format!("round{round}-{first}.cluster.test");
            cluster.node_mut(first).run(&name, &[&name]);
            let former = format!("round{}-{first}.cluster.test", round.wrapping_sub(1));
            cluster.node_mut(first).destroy(&former);
        }
        let mut apart = Duration::ZERO;
        for side in &sides {
            cluster.try_settle(side, &cluster.expected(side), DETECTION_TIMEOUT)?;
            apart = apart.max(start.elapsed());
        }
        outcome.apart.push(apart);
        pause(Duration::from_secs(seconds).saturating_sub(start.elapsed()));
        for side in &sides {
            let verdict = cluster.answer_diff(side, &cluster.expected(side))?;
            outcome.verdicts.push(verdict);
        }
        cluster.network()?.heal()?;
        let expected = cluster.expected(&all);
        outcome
            .healed
            .push(cluster.settle(&all, &expected, CONVERGENCE_TIMEOUT)?);
        // Check that the answers stay correct.
        pause(Duration::from_secs(5));
        outcome.verdicts.push(cluster.answer_diff(&all, &expected)?);
    }
    Ok(outcome)
}
