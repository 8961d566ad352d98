//! A rolling restart of a test cluster under query load.

use std::ops::Range;
use std::time::{Duration, Instant};

use anyhow::ensure;

use super::{AnswerBounds, DurationSeries, TestCluster, TestNode};
use crate::client::{LoadGenerator, LoadPlan, LoadReport};
use crate::wait::{TEST_TIMEOUT, clock, eventually};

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

/// The time during which one node was restarted, and the answers that were acceptable then.
struct Outage {
    time: Range<Instant>,
    bounds: AnswerBounds,
}

impl RollingRestartReport {
    /// Adds the results of a load against node `number`. An answer must be within `exact`, unless
    /// its query was outstanding during one of the `outages`.
    fn add(
        &mut self,
        number: usize,
        report: &LoadReport,
        exact: &AnswerBounds,
        outages: &[Outage],
    ) {
        self.sent += report.sent;
        self.lost += report.lost;
        let mut note = |name: &str, reason: &str| {
            self.wrong.push(format!("node {number}: {name} {reason}"));
        };
        for wrong in &report.wrong {
            note(&wrong.name, &wrong.reason);
        }
        for sample in &report.samples {
            let Some(answer) = &sample.answer else {
                continue;
            };
            let is_explained = |outage: &Outage| {
                sample.sent_at < outage.time.end
                    && sample.sent_at + answer.latency >= outage.time.start
                    && outage.bounds.check(&sample.name, answer).is_ok()
            };
            if let Err(reason) = exact.check(&sample.name, answer)
                && !outages.iter().any(is_explained)
            {
                note(&sample.name, &reason);
            }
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
    let plan = LoadPlan {
        names: expected.names().into_iter().map(str::to_owned).collect(),
        ..LoadPlan::new("", rate, MAX_LOAD_DURATION)
    };
    // The answers are checked at the end, when the times of all outages are known.
    let start_load = |node: &TestNode| node.load(&plan, |_, _| Ok(()));
    let mut loads = cluster
        .nodes()
        .iter()
        .map(start_load)
        .collect::<anyhow::Result<Vec<_>>>()?;
    let mut results = RollingRestartReport::default();
    let mut reports = Vec::new();
    let mut outages = Vec::new();
    await_queries(&loads, rate)?;
    for &number in &all {
        reports.push((number, loads.remove(number).stop()));
        let start = clock();
        let node = cluster.node_mut(number);
        node.stop()?;
        node.start()?;
        node.await_ready()?;
        results.restarts.add(start.elapsed());
        if node.has_failed_to_join()? {
            cluster.settle(&[number], &expected, TEST_TIMEOUT)?;
        }
        loads.insert(number, start_load(cluster.node(number))?);
        results
            .settled
            .add(cluster.settle(&all, &expected, TEST_TIMEOUT)?);
        cluster.await_known(number)?;
        cluster.settle(&all, &expected, TEST_TIMEOUT)?;
        let bounds = AnswerBounds::exactly(expected.clone());
        bounds.set(cluster.expected(&cluster.all_but(number)), expected.clone());
        outages.push(Outage {
            time: start..clock(),
            bounds,
        });
        await_queries(&loads, rate)?;
    }
    reports.extend(loads.into_iter().map(LoadGenerator::stop).enumerate());
    let exact = AnswerBounds::exactly(expected);
    for (number, report) in &reports {
        results.add(*number, report, &exact, &outages);
    }
    Ok(results)
}

/// Waits until each load has sent the queries of another 700 ms, which is longer than the others
/// keep the records of a node that has left.
fn await_queries(loads: &[LoadGenerator], rate: u32) -> anyhow::Result<()> {
    let more = usize::try_from(rate * 7 / 10)?;
    let wanted: Vec<usize> = loads.iter().map(|load| load.sent() + more).collect();
    for (load, wanted) in loads.iter().zip(wanted) {
        ensure!(eventually(|| load.sent() >= wanted), "a load has ended");
    }
    Ok(())
}

/// The planned duration of each load, longer than the whole rolling restart.
const MAX_LOAD_DURATION: Duration = Duration::from_mins(5);
