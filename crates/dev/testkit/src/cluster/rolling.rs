//! A rolling restart of a test cluster under query load.

use std::time::Duration;

use super::{AnswerBounds, DurationSeries, TestCluster};
use crate::client::{LoadGenerator, LoadPlan, LoadReport};
use crate::wait::{TEST_TIMEOUT, clock, pause};

/// The results of a rolling restart.
#[derive(Debug, Default)]
pub struct RollingRestartReport {
    /// The number of queries sent.
    pub sent: usize,
    /// The number of queries that got no response.
    pub lost: usize,
    /// A description of each wrong response, including its node.
    pub wrong: Vec<String>,
    /// The times from the stop signal until the node was ready again.
    pub restarts: DurationSeries,
    /// The times from being ready again until all nodes served all names.
    pub settled: DurationSeries,
}

impl RollingRestartReport {
    /// Adds the results of the load against node `number`.
    fn add(&mut self, number: usize, report: &LoadReport) {
        self.sent += report.sent;
        self.lost += report.lost;
        for wrong in &report.wrong {
            let line = format!("node {number}: {} {}", wrong.name, wrong.reason);
            self.wrong.push(line);
        }
    }
}

/// Restarts the nodes one at a time, while each running node receives `rate` queries per second
/// that cycle through all names.
///
/// A node is not queried between the stop signal and becoming ready. Names that only this node
/// provides may be missing during that time. All other names must be answered correctly throughout,
/// and the node's own names too once the cluster has converged.
///
/// # Errors
///
/// Fails if a node does not stop, start or rejoin.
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
            .add(cluster.settle(&all, &expected, TEST_TIMEOUT)?);
        // Give responses that are still in flight time to be checked against the old bounds.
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

const PAUSE_BETWEEN_RESTARTS: Duration = Duration::from_millis(700);

/// The planned duration of each load, longer than the whole rolling restart.
const MAX_LOAD_DURATION: Duration = Duration::from_secs(120);
