//! Tests of nodes that leave, crash, freeze and return.

use std::time::Duration;

use anyhow::ensure;
use portolan_testkit::cluster::{DurationSeries, TestCluster};
use portolan_testkit::process::Signal;
use portolan_testkit::wait::{TEST_TIMEOUT, time_limit};

use super::fixture::{LONG_HOLD, on_hosts, on_loopback, report, with_dead_hold};

/// Waits until the first two nodes have withdrawn the third node's names, and returns the longest
/// wait.
fn await_withdrawal(cluster: &TestCluster, what: &str) -> anyhow::Result<Duration> {
    let name = TestCluster::own_name(2);
    let mut series = DurationSeries::default();
    series.extend(cluster.await_propagation(&[0, 1], &name, &[], TEST_TIMEOUT)?);
    report(what, &series);
    cluster.settle(&[0, 1], &cluster.expected(&[0, 1]), Duration::ZERO)?;
    Ok(series.worst())
}

/// Waits until all nodes serve all names again.
fn await_return(cluster: &TestCluster, what: &str) -> anyhow::Result<()> {
    let all = cluster.all();
    let mut series = DurationSeries::default();
    series.add(cluster.settle(&all, &cluster.expected(&all), TEST_TIMEOUT)?);
    report(what, &series);
    Ok(())
}

#[test]
fn timing_a_node_that_leaves_with_a_short_leave_hold_is_withdrawn_at_once() -> anyhow::Result<()> {
    let mut cluster = with_dead_hold(on_loopback(3)?, LONG_HOLD);
    cluster
        .node_mut(2)
        .settings
        .property("cluster_leave_hold 400ms");
    cluster.start()?;
    cluster.node(2).signal(Signal::SIGTERM)?;
    let time = await_withdrawal(&cluster, "left")?;
    let status = cluster.node_mut(2).reap()?;
    ensure!(status.success(), "{status}");
    // The names of a node that had failed would stay for longer.
    ensure!(time < time_limit(Duration::from_secs(2)), "{time:?}");
    cluster.node_mut(2).start()?;
    await_return(&cluster, "back after leaving")
}

#[test]
fn a_killed_node_is_withdrawn_if_the_dead_hold_is_zero() -> anyhow::Result<()> {
    let mut cluster = with_dead_hold(on_loopback(3)?, "0s");
    cluster.start()?;
    cluster.node_mut(2).kill()?;
    await_withdrawal(&cluster, "killed")?;
    cluster.node_mut(2).start()?;
    await_return(&cluster, "back after being killed")
}

#[test]
fn frozen_node_is_withdrawn_until_it_resumes() -> anyhow::Result<()> {
    let mut cluster = on_loopback(3)?;
    cluster.start()?;
    cluster.node(2).signal(Signal::SIGSTOP)?;
    await_withdrawal(&cluster, "frozen")?;
    // The frozen node must later learn both the addition and the removal.
    cluster.node_mut(0).run("new", &["new.cluster.test"]);
    cluster.node_mut(1).destroy("self");
    cluster.settle(&[0, 1], &cluster.expected(&[0, 1]), TEST_TIMEOUT)?;
    cluster.node(2).signal(Signal::SIGCONT)?;
    await_return(&cluster, "back after being frozen")
}

#[test]
#[ignore = "needs namespaces, ip, iptables"]
fn a_node_whose_cable_is_pulled_is_withdrawn_until_it_is_back() -> anyhow::Result<()> {
    let mut cluster = on_hosts(3)?;
    cluster.start()?;
    cluster.network()?.unplug(2)?;
    await_withdrawal(&cluster, "unplugged")?;
    cluster.settle(&[2], &cluster.expected(&[2]), TEST_TIMEOUT)?;
    cluster.node_mut(2).run("new", &["new.cluster.test"]);
    cluster.settle(&[2], &cluster.expected(&[2]), TEST_TIMEOUT)?;
    cluster.network()?.plug(2)?;
    await_return(&cluster, "back after being plugged in")
}
