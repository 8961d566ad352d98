//! The experiments that measure how fast a lost node's names are withdrawn and restored.

use std::time::Duration;

use anyhow::Context as _;
use portolan_testkit::client::LoadPlan;
use portolan_testkit::cluster::{AnswerBounds, TestCluster};
use portolan_testkit::process::Signal;
use portolan_testkit::wait::pause;

use super::Trial;
use super::report::ExperimentReport;

/// The way in which a node drops out of the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum NodeFailure {
    /// The node shuts down gracefully on SIGTERM.
    Leave,
    /// The node is killed with SIGKILL.
    Kill,
    /// The node is suspended and later resumed.
    Freeze,
    /// The node's network link goes down and later comes back.
    Unplug,
}

/// The index of the failing node, the last of five.
const VICTIM: usize = 4;

/// A name that both the failing node and another node provide.
const SHARED: &str = "shared.cluster.test";

const CONVERGENCE_TIMEOUT: Duration = Duration::from_secs(40);

impl NodeFailure {
    /// Returns the target for the withdrawal time, if there is one.
    fn bar(self) -> Option<Duration> {
        match self {
            Self::Leave => Some(Duration::from_millis(600)),
            Self::Kill => Some(Duration::from_secs(7)),
            Self::Freeze | Self::Unplug => None,
        }
    }

    /// Takes the node down.
    fn end(self, cluster: &mut TestCluster) -> anyhow::Result<()> {
        match self {
            Self::Leave => cluster.node(VICTIM).signal(Signal::SIGTERM),
            Self::Kill => cluster.node(VICTIM).signal(Signal::SIGKILL),
            Self::Freeze => cluster.node(VICTIM).signal(Signal::SIGSTOP),
            Self::Unplug => cluster.network()?.unplug(VICTIM),
        }
    }

    /// Brings the node back.
    fn undo(self, cluster: &mut TestCluster) -> anyhow::Result<()> {
        match self {
            Self::Leave | Self::Kill => {
                cluster.node_mut(VICTIM).reap()?;
                cluster.node_mut(VICTIM).start()
            }
            Self::Freeze => cluster.node(VICTIM).signal(Signal::SIGCONT),
            Self::Unplug => cluster.network()?.plug(VICTIM),
        }
    }
}

/// Repeatedly takes the node down and brings it back, and measures both.
pub(super) fn run(
    end: NodeFailure,
    trial: Trial<'_>,
    report: &mut ExperimentReport,
) -> anyhow::Result<()> {
    let mut cluster = TestCluster::on_hosts(trial.binary, VICTIM + 1)?;
    for number in [1, VICTIM] {
        cluster.node_mut(number).put("shared", &[SHARED]);
    }
    // By default, the names of a server that ends are held while its host is up.
    for node in cluster.nodes_mut() {
        node.settings.property("cluster_leave_hold 400ms");
        node.settings.property("cluster_dead_hold 0s");
    }
    cluster.start()?;
    let all = cluster.all();
    let others = cluster.all_but(VICTIM);
    let apart = cluster.expected(&others);
    let together = cluster.expected(&all);
    for round in 0..trial.rounds {
        pause(Duration::from_secs(2));
        let bounds = AnswerBounds::exactly(together.clone());
        bounds.set(apart.clone(), together.clone());
        let plan = LoadPlan::new(SHARED, 200, Duration::from_secs(120));
        let load = cluster
            .node(0)
            .load(&plan, move |name, answer| bounds.check(name, answer))?;
        end.end(&mut cluster)?;
        let name = TestCluster::own_name(VICTIM);
        let times = cluster.await_propagation(&others, &name, &[], CONVERGENCE_TIMEOUT)?;
        report.extend("withdrawn, last node", times.into_iter().max(), end.bar());
        report.add_verdict(&cluster.answer_diff(&others, &apart)?);
        end.undo(&mut cluster)?;
        let back = cluster
            .settle(&all, &together, CONVERGENCE_TIMEOUT)
            .with_context(|| format!("round {round}"))?;
        report.add("back", back, None);
        let answers = load.stop();
        let example = format!("{:?}", answers.wrong.first());
        report.count("lost queries for a shared name", answers.lost, "");
        report.count(
            "wrong answers for a shared name",
            answers.wrong.len(),
            &example,
        );
    }
    Ok(())
}
