//! All nodes are restarted, one after another, while all are asked.

use std::time::Duration;

use super::AnswerBounds;
use super::DurationSeries;
use super::TestCluster;
use crate::client::LoadGenerator;
use crate::client::LoadPlan;
use crate::client::LoadReport;
use crate::process::clock;
use crate::process::pause;

/// What became of the queries.
#[derive(Debug, Default)]
pub struct RollingRestartReport {
    /// Queries sent.
    pub sent: usize,
    /// Queries without an answer.
    pub lost: usize,
    /// Wrong answers, each with its node.
    pub wrong: Vec<String>,
    /// From the signal to being ready again.
    pub restarts: DurationSeries,
    /// From being ready again to everybody knowing everything.
    pub settled: DurationSeries,
}

// === impl Rolled ===

impl RollingRestartReport {
    /// Adds what became of the queries to a node.
    fn add(&mut self, number: usize, report: &LoadReport) {
        self.sent += report.sent;
        self.lost += report.lost;
        for wrong in &report.wrong {
            let line = format!("node {number}: {} {}", wrong.name, wrong.reason);
            self.wrong.push(line);
        }
    }
}

/// Restarts every node, each while all others are asked `rate` times a second
/// for every name.
///
/// Nobody asks a node that is down: from the signal to end until it says that
/// it is ready. The names that it alone has may be gone meanwhile; all others
/// have to be answered as ever, and after it is back and everybody knows it,
/// its own as well.
///
/// # Errors
///
/// If a node does not end, start or come back.
pub fn restart_all(cluster: &mut TestCluster, rate: u32) -> anyhow::Result<RollingRestartReport> {
    let all = cluster.all();
    let expected = cluster.expected(&all);
    let bounds = AnswerBounds::exactly(expected.clone());
    let names: Vec<String> = expected.names().into_iter().map(str::to_owned).collect();
    let plan = LoadPlan {
        names,
        ..LoadPlan::new("", rate, MAX_LOAD_DURATION)
    };
    let mut results = RollingRestartReport::default();
    let mut loads: Vec<Option<LoadGenerator>> = Vec::new();
    for number in &all {
        loads.push(Some(start_load(cluster, *number, &plan, &bounds)?));
    }
    pause(PAUSE_BETWEEN_RESTARTS);
    for (number, load) in loads.iter_mut().enumerate() {
        if let Some(load) = load.take() {
            results.add(number, &load.stop());
        }
        bounds.set(cluster.expected(&cluster.all_but(number)), expected.clone());
        let start = clock();
        cluster.node_mut(number).stop()?;
        cluster.node_mut(number).start()?;
        cluster.node(number).await_ready()?;
        results.restarts.add(start.elapsed());
        *load = Some(start_load(cluster, number, &plan, &bounds)?);
        results
            .settled
            .add(cluster.settle(&all, &expected, REJOIN_TIMEOUT)?);
        // Answers from before are judged by then.
        pause(Duration::from_millis(100));
        bounds.set(expected.clone(), expected.clone());
        pause(PAUSE_BETWEEN_RESTARTS);
    }
    for (number, load) in loads.into_iter().enumerate() {
        if let Some(load) = load {
            results.add(number, &load.stop());
        }
    }
    Ok(results)
}

/// Begins to ask a node.
fn start_load(
    cluster: &TestCluster,
    number: usize,
    plan: &LoadPlan,
    bounds: &AnswerBounds,
) -> anyhow::Result<LoadGenerator> {
    let bounds = bounds.clone();
    let validator = move |name: &str, answer: &_| bounds.check(name, answer);
    cluster.node(number).load(plan, validator)
}

/// How long all goes on between two restarts.
const PAUSE_BETWEEN_RESTARTS: Duration = Duration::from_millis(700);

/// How long a node may take to be known everywhere again.
const REJOIN_TIMEOUT: Duration = Duration::from_secs(20);

/// Longer than all of it.
const MAX_LOAD_DURATION: Duration = Duration::from_secs(120);
