//! The list of cluster experiments.

use std::path::Path;

use crate::churn::ChurnDisturbance;
use crate::report::ExperimentReport;
use crate::withdrawal::NodeFailure;
use crate::{churn, hostile, partition, rolling, spread, unauthorized, withdrawal};

/// A cluster scenario that the benchmark can measure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClusterExperiment {
    /// A name is added and removed in a cluster of 3 nodes.
    Spread3,
    /// A name is added and removed in a cluster of 10 nodes.
    Spread10,
    /// A name is added and removed in a cluster of 30 nodes.
    Spread30,
    /// One of 10 nodes has 10,000 names.
    Burst,
    /// 1,000 containers start and stop.
    Churn,
    /// Container churn with packet loss.
    ChurnLoss,
    /// Container churn while one node keeps restarting.
    ChurnReboot,
    /// A node leaves.
    Leave,
    /// A node is killed.
    Kill,
    /// A node freezes.
    Freeze,
    /// A node's network link goes down.
    Unplug,
    /// The network is partitioned for 20 s.
    Partition20,
    /// The network is partitioned for 120 s.
    Partition120,
    /// Every node restarts in turn under a query load.
    Rolling,
    /// Nodes with the wrong key or label try to join.
    Strangers,
    /// Garbage is sent to the gossip port.
    Hostile,
}

impl ClusterExperiment {
    pub(crate) const ALL: [Self; 16] = [
        Self::Spread3,
        Self::Spread10,
        Self::Spread30,
        Self::Burst,
        Self::Churn,
        Self::ChurnLoss,
        Self::ChurnReboot,
        Self::Leave,
        Self::Kill,
        Self::Freeze,
        Self::Unplug,
        Self::Partition20,
        Self::Partition120,
        Self::Rolling,
        Self::Strangers,
        Self::Hostile,
    ];

    /// Returns the experiment's name on the command line.
    pub(crate) fn word(self) -> &'static str {
        match self {
            Self::Spread3 => "spread-3",
            Self::Spread10 => "spread-10",
            Self::Spread30 => "spread-30",
            Self::Burst => "burst",
            Self::Churn => "churn",
            Self::ChurnLoss => "churn-loss",
            Self::ChurnReboot => "churn-reboot",
            Self::Leave => "leave",
            Self::Kill => "kill",
            Self::Freeze => "freeze",
            Self::Unplug => "unplug",
            Self::Partition20 => "partition-20",
            Self::Partition120 => "partition-120",
            Self::Rolling => "rolling",
            Self::Strangers => "strangers",
            Self::Hostile => "hostile",
        }
    }

    /// Runs the experiment `rounds` times.
    pub(crate) fn run(self, rounds: usize, report: &mut ExperimentReport) -> anyhow::Result<()> {
        match self {
            Self::Spread3 => spread::run(3, 150, rounds, report),
            Self::Spread10 => spread::run(10, 400, rounds, report),
            Self::Spread30 => spread::run(30, 1_000, rounds, report),
            Self::Burst => spread::burst(rounds, report),
            Self::Churn => churn::run(ChurnDisturbance::None, rounds, report),
            Self::ChurnLoss => churn::run(ChurnDisturbance::Loss, rounds, report),
            Self::ChurnReboot => churn::run(ChurnDisturbance::Reboot, rounds, report),
            Self::Leave => withdrawal::run(NodeFailure::Leave, rounds, report),
            Self::Kill => withdrawal::run(NodeFailure::Kill, rounds, report),
            Self::Freeze => withdrawal::run(NodeFailure::Freeze, rounds, report),
            Self::Unplug => withdrawal::run(NodeFailure::Unplug, rounds, report),
            Self::Partition20 => partition::run(20, rounds, report),
            Self::Partition120 => partition::run(120, rounds, report),
            Self::Rolling => rolling::run(rounds, report),
            Self::Strangers => unauthorized::run(rounds, report),
            Self::Hostile => hostile::run(rounds, report),
        }
    }
}

/// Returns the path of the server binary.
pub(crate) fn binary() -> &'static Path {
    Path::new(env!("CARGO_BIN_EXE_portolan"))
}
