//! Tests that malformed traffic on the gossip port does no harm.

use std::time::Duration;

use anyhow::ensure;
use portolan_testkit::cluster::{
    AnswerBounds, TestCluster, send_datagrams, send_garbage, send_kill_payloads,
};
use portolan_testkit::wait::{TEST_TIMEOUT, pause};

use super::fixture::{LONG_HOLD, finish_load, on_loopback, start_load, with_dead_hold};

/// The number of garbage datagrams to send.
const DATAGRAMS: usize = 20_000;

/// The number of garbage connections to open.
const CONNECTIONS: usize = 200;

/// Checks that every node is running, idle and still replicating names.
fn ensure_unharmed(cluster: &mut TestCluster, name: &str) -> anyhow::Result<()> {
    let all = cluster.all();
    cluster.node_mut(0).run(name, &[name]);
    cluster.settle(&all, &cluster.expected(&all), TEST_TIMEOUT)?;
    cluster.node_mut(0).destroy(name);
    cluster.settle(&all, &cluster.expected(&all), TEST_TIMEOUT)?;
    // The changes have arrived, so the garbage that was sent before them has been read.
    let before = cpu_times(cluster)?;
    pause(Duration::from_secs(2));
    for (before, after) in before.into_iter().zip(cpu_times(cluster)?) {
        let used = after.saturating_sub(before);
        ensure!(used < Duration::from_millis(400), "{used:?} of 2 s");
    }
    for node in cluster.nodes() {
        let panics = node.lines().into_iter().find(|line| line.contains("panic"));
        ensure!(panics.is_none(), "{panics:?}");
    }
    Ok(())
}

/// Returns the CPU time that each node has used.
fn cpu_times(cluster: &TestCluster) -> anyhow::Result<Vec<Duration>> {
    cluster.nodes().iter().map(|node| node.cpu_time()).collect()
}

#[test]
#[ignore = "needs idle-cores"]
fn malformed_payloads_and_garbage_do_not_affect_any_node() -> anyhow::Result<()> {
    let mut cluster = with_dead_hold(on_loopback(3)?, LONG_HOLD);
    cluster.start()?;
    let bounds = AnswerBounds::exactly(cluster.expected(&cluster.all()));
    let load = start_load(cluster.node(0), vec![TestCluster::own_name(1)], bounds)?;
    let target = cluster.node(0).gossip();

    let payloads = send_kill_payloads(target)?;
    ensure_unharmed(&mut cluster, "payloads.cluster.test")?;
    let connections = send_garbage(target, 1, CONNECTIONS)?;
    ensure_unharmed(&mut cluster, "connections.cluster.test")?;
    drop((payloads, connections));
    send_datagrams(target, 2, DATAGRAMS)?;
    ensure_unharmed(&mut cluster, "datagrams.cluster.test")?;
    finish_load(load)
}
