//! Tests of names that several nodes provide. Joyride deletes such a name everywhere when one of
//! its containers stops.

use std::time::Duration;

use portolan_testkit::client::{LoadGenerator, LoadPlan};
use portolan_testkit::cluster::{AnswerBounds, TestCluster};
use portolan_testkit::wait::{TEST_TIMEOUT, eventually};

use super::fixture::on_loopback;

/// A name that two nodes provide.
const SHARED: &str = "shared.cluster.test";

/// Starts three nodes, of which the first two provide `SHARED`.
fn cluster() -> anyhow::Result<TestCluster> {
    let mut cluster = on_loopback(3)?;
    for number in [0, 1] {
        cluster.node_mut(number).put("shared", &[SHARED]);
    }
    cluster.start()?;
    Ok(cluster)
}

/// Starts a query load for `SHARED` on the third node. Every answer must contain the first node's
/// address and may contain the second's.
fn start_load(cluster: &TestCluster) -> anyhow::Result<LoadGenerator> {
    let all = cluster.expected(&cluster.all());
    let bounds = AnswerBounds::exactly(all.clone());
    bounds.set(cluster.expected(&[0, 2]), all);
    let plan = LoadPlan::new(SHARED, 200, Duration::from_secs(60));
    let judge = move |name: &str, answer: &_| bounds.check(name, answer);
    cluster.node(2).load(&plan, judge)
}

/// Waits until the load has sent 40 more queries.
fn await_queries(load: &LoadGenerator) -> anyhow::Result<()> {
    let before = load.sent();
    anyhow::ensure!(
        eventually(|| load.sent() >= before + 40),
        "the load has ended"
    );
    Ok(())
}

#[test]
fn a_name_of_two_nodes_survives_the_stop_at_one() -> anyhow::Result<()> {
    let mut cluster = cluster()?;
    let load = start_load(&cluster)?;
    await_queries(&load)?;
    cluster.node_mut(1).destroy("shared");
    let all = cluster.all();
    cluster.settle(&all, &cluster.expected(&all), TEST_TIMEOUT)?;
    cluster.node_mut(1).run("shared", &[SHARED]);
    cluster.settle(&all, &cluster.expected(&all), TEST_TIMEOUT)?;
    await_queries(&load)?;
    load.stop().ensure_all_correct(50)
}

#[test]
fn a_name_of_two_nodes_survives_the_leave_of_one() -> anyhow::Result<()> {
    let mut cluster = cluster()?;
    let load = start_load(&cluster)?;
    cluster.node_mut(1).stop()?;
    cluster.settle(&[0, 2], &cluster.expected(&[0, 2]), TEST_TIMEOUT)?;
    load.stop().ensure_all_correct(50)
}

#[test]
fn a_name_of_two_nodes_survives_the_death_of_one() -> anyhow::Result<()> {
    let mut cluster = cluster()?;
    let load = start_load(&cluster)?;
    cluster.node_mut(1).kill()?;
    cluster.settle(&[0, 2], &cluster.expected(&[0, 2]), TEST_TIMEOUT)?;
    load.stop().ensure_all_correct(50)
}
