//! Tests of nodes that restart before their failure is detected.

use std::net::TcpListener;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use portolan_testkit::cluster::{AnswerBounds, TestCluster};
use portolan_testkit::wait::{TEST_TIMEOUT, clock, pause};

use super::fixture::{
    FULL_EXCHANGE_WAIT, LONG_HOLD, finish_load, on_loopback, start_load, with_dead_hold,
};

#[test]
#[ignore = "needs idle-cores"]
fn a_restart_faster_than_detection_neither_flaps_nor_loses() -> anyhow::Result<()> {
    let mut cluster = with_dead_hold(on_loopback(3)?, LONG_HOLD);
    cluster.start()?;
    let all = cluster.all();
    let expected = cluster.expected(&all);
    let bounds = AnswerBounds::exactly(expected.clone());
    let load = start_load(cluster.node(2), vec![TestCluster::own_name(0)], bounds)?;
    for _ in 0..3 {
        cluster.node_mut(0).kill()?;
        cluster.node_mut(0).start()?;
        cluster.node(0).await_ready()?;
        cluster.await_known(0)?;
    }
    // Wait until the killed instances have been declared dead.
    pause(Duration::from_secs(8));
    finish_load(load).with_context(|| {
        let outputs = [0, 2].map(|number| cluster.node(number).output());
        outputs.join("\n")
    })?;
    cluster.settle(&all, &expected, Duration::ZERO)?;
    Ok(())
}

#[test]
#[ignore = "needs idle-cores"]
fn node_stopped_during_startup_announces_its_leave() -> anyhow::Result<()> {
    let mut cluster = on_loopback(2)?;
    cluster.node_mut(0).start()?;
    cluster.node(0).await_ready()?;
    // A seed that never responds keeps the node from finishing its start.
    let silent = TcpListener::bind((cluster.node(0).host().ip, 0))?;
    let node = cluster.node_mut(1);
    node.settings.seeds.push(silent.local_addr()?.to_string());
    node.start()?;
    for number in cluster.all() {
        cluster.node(number).await_line(&["member joined"])?;
    }
    cluster.node_mut(1).stop()?;
    cluster.node(0).await_line(&["member leaves", "node2"])?;
    Ok(())
}

#[test]
#[ignore = "needs idle-cores"]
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
    let start = clock();
    while start.elapsed() < FULL_EXCHANGE_WAIT {
        pause(Duration::from_millis(500));
        let diff = cluster.answer_diff(&all, &cluster.expected(&all))?;
        ensure!(diff.stale.is_empty(), "{diff}");
    }
    cluster.settle(&all, &cluster.expected(&all), TEST_TIMEOUT)?;
    Ok(())
}

#[test]
#[ignore = "needs idle-cores"]
fn a_node_that_is_restarted_knows_the_others_when_it_is_ready() -> anyhow::Result<()> {
    let mut cluster = with_dead_hold(on_loopback(3)?, LONG_HOLD);
    cluster.start()?;
    let all = cluster.all();
    let mut checked = 0;
    for _ in 0..3 {
        let node = cluster.node_mut(1);
        node.stop()?;
        node.start()?;
        node.await_ready()?;
        let diff = cluster.answer_diff(&[1], &cluster.expected(&all))?;
        if !cluster.node(1).has_failed_to_join()? {
            ensure!(diff.is_match(), "{diff}\n{}", cluster.node(1).output());
            checked += 1;
        }
    }
    ensure!(checked > 0, "{}", cluster.node(1).output());
    Ok(())
}
