//! The experiment that sends garbage to the gossip port.

use std::time::Duration;

use portolan_testkit::client::LoadPlan;
use portolan_testkit::cluster::{
    AnswerBounds, TestCluster, send_datagrams, send_garbage, send_kill_payloads,
};
use portolan_testkit::wait::pause;

use super::Trial;
use super::report::ExperimentReport;

/// The number of garbage datagrams per round.
const DATAGRAMS: usize = 100_000;

/// The number of garbage connections per round.
const CONNECTIONS: usize = 500;

const CONVERGENCE_TIMEOUT: Duration = Duration::from_secs(10);

/// The time over which CPU use is measured after the garbage stops.
const REST: Duration = Duration::from_secs(5);

/// Sends garbage and measures its effect on CPU time and answers.
pub(super) fn run(trial: Trial<'_>, report: &mut ExperimentReport) -> anyhow::Result<()> {
    for round in 0..trial.rounds {
        let seed = u64::try_from(round)?;
        let mut cluster = TestCluster::on_loopback(trial.binary, 3)?;
        cluster.start()?;
        let all = cluster.all();
        let bounds = AnswerBounds::exactly(cluster.expected(&all));
        let plan = LoadPlan::new(&TestCluster::own_name(1), 200, Duration::from_secs(120));
        let load = cluster
            .node(0)
            .load(&plan, move |name, answer| bounds.check(name, answer))?;
        let target = cluster.node(0).gossip();
        let before = cluster.node(0).cpu_time()?;
        let payloads = send_kill_payloads(target)?;
        let connections = send_garbage(target, seed, CONNECTIONS)?;
        send_datagrams(target, seed, DATAGRAMS)?;
        let used = cluster.node(0).cpu_time()?.saturating_sub(before);
        report.add("processor time of all that", used, None);
        let answers = load.stop();
        let before = cluster.node(0).cpu_time()?;
        pause(REST);
        let used = cluster.node(0).cpu_time()?.saturating_sub(before);
        report.add("processor time of 5 s after", used, Some(REST / 20));
        let example = format!("{:?}", answers.wrong.first());
        report.count("lost queries", answers.lost, "");
        report.count("wrong answers", answers.wrong.len(), &example);
        drop((payloads, connections));
        cluster.node_mut(0).run("after", &["after.cluster.test"]);
        let (_, verdict) =
            cluster.try_settle(&all, &cluster.expected(&all), CONVERGENCE_TIMEOUT)?;
        report.add_verdict(&verdict);
    }
    Ok(())
}
