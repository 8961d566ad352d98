//! Tests of names that several nodes provide. Joyride deletes such a name everywhere when one of
//! its containers stops.

use portolan_testkit::client::LoadGenerator;
use portolan_testkit::cluster::{AnswerBounds, TestCluster};
use portolan_testkit::wait::TEST_TIMEOUT;

use super::fixture::{LONG_HOLD, finish_load, on_loopback, start_load, with_dead_hold};

/// A name that two nodes provide.
const SHARED: &str = "shared.cluster.test";

/// Starts three nodes, of which the first two provide `SHARED`.
fn cluster(dead_hold: &str) -> anyhow::Result<TestCluster> {
    let mut cluster = with_dead_hold(on_loopback(3)?, dead_hold);
    for number in [0, 1] {
        cluster.node_mut(number).put("shared", &[SHARED]);
    }
    cluster.start()?;
    Ok(cluster)
}

/// Starts a query load for `SHARED` on the third node. Every answer must contain the first node's
/// address and may contain the second's.
fn query_shared(cluster: &TestCluster) -> anyhow::Result<LoadGenerator> {
    let all = cluster.expected(&cluster.all());
    let bounds = AnswerBounds::exactly(all.clone());
    bounds.set(cluster.expected(&[0, 2]), all);
    start_load(cluster.node(2), vec![SHARED.to_owned()], bounds)
}

#[test]
fn a_name_of_two_nodes_survives_the_stop_at_one() -> anyhow::Result<()> {
    let mut cluster = cluster(LONG_HOLD)?;
    let load = query_shared(&cluster)?;
    cluster.node_mut(1).destroy("shared");
    let all = cluster.all();
    cluster.settle(&all, &cluster.expected(&all), TEST_TIMEOUT)?;
    cluster.node_mut(1).run("shared", &[SHARED]);
    cluster.settle(&all, &cluster.expected(&all), TEST_TIMEOUT)?;
    finish_load(load)
}

#[test]
fn a_name_of_two_nodes_survives_the_leave_of_one() -> anyhow::Result<()> {
    let mut cluster = cluster(LONG_HOLD)?;
    let load = query_shared(&cluster)?;
    cluster.node_mut(1).stop()?;
    // Only the name that no live node has is held.
    let mut expected = cluster.expected(&[0, 2]);
    expected.add(&TestCluster::own_name(1), cluster.node(1).settings.host_ip);
    cluster.settle(&[0, 2], &expected, TEST_TIMEOUT)?;
    finish_load(load)
}

#[test]
fn a_name_of_two_nodes_survives_the_death_of_one() -> anyhow::Result<()> {
    // The test has to wait this long for the withdrawal.
    let mut cluster = cluster("6s")?;
    let load = query_shared(&cluster)?;
    cluster.node_mut(1).kill()?;
    cluster.settle(&[0, 2], &cluster.expected(&[0, 2]), TEST_TIMEOUT)?;
    finish_load(load)
}
