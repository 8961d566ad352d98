//! The experiments that measure how fast names spread through the cluster.

use std::time::Duration;

use portolan_testkit::cluster::{ExpectedRecords, TestCluster};
use portolan_testkit::wait::{clock, pause};

use super::Trial;
use super::report::ExperimentReport;

/// The number of names in the burst experiment.
const MANY: usize = 10_000;

const CONVERGENCE_TIMEOUT: Duration = Duration::from_secs(20);

/// Starts and stops a container on each node in turn, and records the time until the slowest node
/// reflects it.
pub(super) fn run(
    nodes: usize,
    bar_millis: u64,
    trial: Trial<'_>,
    report: &mut ExperimentReport,
) -> anyhow::Result<()> {
    let bar = Some(Duration::from_millis(bar_millis));
    let mut cluster = TestCluster::on_loopback(trial.binary, nodes)?;
    report.add("joined", cluster.start()?, None);
    pause(Duration::from_secs(2));
    let all = cluster.all();
    for round in 0..trial.rounds {
        let number = round % nodes;
        let name = format!("round{round}.cluster.test");
        let host_ip = cluster.node(number).settings.host_ip;
        cluster.node_mut(number).run(&name, &[&name]);
        let times = cluster.await_propagation(&all, &name, &[host_ip], CONVERGENCE_TIMEOUT)?;
        report.extend("added, last node", times.into_iter().max(), bar);
        pause(Duration::from_millis(300));
        cluster.node_mut(number).destroy(&name);
        let times = cluster.await_propagation(&all, &name, &[], CONVERGENCE_TIMEOUT)?;
        report.extend("removed, last node", times.into_iter().max(), bar);
        pause(Duration::from_millis(300));
    }
    report.add_verdict(&cluster.answer_diff(&all, &cluster.expected(&all))?);
    Ok(())
}

/// Adds 10,000 names to one of 10 nodes and removes them again. Measures the time from that node
/// serving the change until all others do.
pub(super) fn burst(trial: Trial<'_>, report: &mut ExperimentReport) -> anyhow::Result<()> {
    let bar = Some(Duration::from_secs(1));
    let mut cluster = TestCluster::on_loopback(trial.binary, 10)?;
    cluster.start()?;
    let others = cluster.all_but(0);
    let names: Vec<String> = (0..MANY).map(|n| format!("many{n}.cluster.test")).collect();
    for _ in 0..trial.rounds {
        for (what, is_there) in [("10,000 added", true), ("10,000 removed", false)] {
            let origin = cluster.node_mut(0);
            origin.stop_engine();
            for name in &names {
                if is_there {
                    origin.put(name, &[name]);
                } else {
                    origin.forget(name);
                }
            }
            origin.resume_engine()?;
            let expected = cluster.expected(&cluster.all());
            let mut sample = ExpectedRecords::default();
            for name in names.iter().step_by(100).chain(names.last()) {
                sample.track(name);
                let addresses = expected.addresses(name);
                addresses.iter().for_each(|ip| sample.add(name, *ip));
            }
            cluster.settle(&[0], &sample, CONVERGENCE_TIMEOUT)?;
            let start = clock();
            cluster.settle(&others, &sample, CONVERGENCE_TIMEOUT)?;
            report.add(what, start.elapsed(), bar);
            report.add_verdict(&cluster.answer_diff(&cluster.all(), &expected)?);
        }
    }
    Ok(())
}
