//! Tests of nodes that restart before their failure is detected.

use std::time::Duration;

use anyhow::Context as _;
use portolan_testkit::client::LoadPlan;
use portolan_testkit::cluster::{AnswerBounds, TestCluster};
use portolan_testkit::wait::{TEST_TIMEOUT, pause};

use super::fixture::{FULL_EXCHANGE_WAIT, on_loopback};

#[test]
fn a_restart_faster_than_detection_neither_flaps_nor_loses() -> anyhow::Result<()> {
    let mut cluster = on_loopback(3)?;
    cluster.start()?;
    let all = cluster.all();
    let expected = cluster.expected(&all);
    let bounds = AnswerBounds::exactly(expected.clone());
    let plan = LoadPlan::new(&TestCluster::own_name(0), 200, Duration::from_secs(60));
    let judge = move |name: &str, answer: &_| bounds.check(name, answer);
    let load = cluster.node(2).load(&plan, judge)?;
    for _ in 0..3 {
        cluster.node_mut(0).kill()?;
        cluster.node_mut(0).start()?;
        cluster.node(0).await_ready()?;
        cluster.settle(&all, &expected, TEST_TIMEOUT)?;
        pause(Duration::from_secs(1));
    }
    // Wait until the killed instances have been declared dead.
    pause(Duration::from_secs(12));
    let report = load.stop();
    report.ensure_all_correct(1_000).with_context(|| {
        let outputs = [0, 2].map(|number| cluster.node(number).output());
        outputs.join("\n")
    })?;
    cluster.settle(&all, &expected, Duration::ZERO)?;
    Ok(())
}

#[test]
fn node_stopped_during_startup_announces_its_leave() -> anyhow::Result<()> {
    let mut cluster = on_loopback(2)?;
    cluster.node_mut(0).start()?;
    cluster.node(0).await_ready()?;
    let node = cluster.node_mut(1);
    node.start()?;
    // The node is still waiting for the other's records and is not serving yet.
    node.await_line(&["member joined"])?;
    node.stop()?;
    cluster.node(0).await_line(&["member leaves", "node2"])?;
    Ok(())
}

#[test]
fn name_removed_while_its_node_was_down_stays_removed() -> anyhow::Result<()> {
    let mut cluster = on_loopback(3)?;
    let node = cluster.node_mut(0);
    node.put("gone", &["gone.cluster.test"]);
    node.put("stays", &["stays.cluster.test"]);
    cluster.start()?;
    cluster.node_mut(0).kill()?;
    cluster.node_mut(0).destroy("gone");
    cluster.node_mut(0).start()?;
    let all = cluster.all();
    cluster.settle(&all, &cluster.expected(&all), TEST_TIMEOUT)?;
    // No other member restores the name in a full exchange.
    pause(FULL_EXCHANGE_WAIT);
    cluster.settle(&all, &cluster.expected(&all), Duration::ZERO)?;
    Ok(())
}

#[test]
fn a_node_that_is_restarted_knows_the_others_when_it_is_ready() -> anyhow::Result<()> {
    let mut cluster = on_loopback(3)?;
    cluster.start()?;
    for _ in 0..3 {
        let node = cluster.node_mut(1);
        node.stop()?;
        node.start()?;
        node.await_ready()?;
        let all = cluster.all();
        cluster.settle(&[1], &cluster.expected(&all), Duration::ZERO)?;
    }
    Ok(())
}
