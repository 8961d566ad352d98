//! Tests that nodes with the wrong key, label or network exchange no names with the cluster.

use std::time::Duration;

use anyhow::{Context as _, ensure};
use portolan_testkit::cluster::TestCluster;
use portolan_testkit::wait::{TEST_TIMEOUT, eventually, pause};

use super::fixture::{on_hosts, on_loopback};

const KEY: &str = "0123456789abcdef";

const OTHER_KEY: &str = "fedcba9876543210fedcba9876543210";

/// The time that unauthorized nodes get to try joining.
const JOIN_ATTEMPT_TIME: Duration = Duration::from_secs(12);

/// Starts the cluster and checks that the first two nodes share names with each other and with no
/// other node.
fn ensure_apart(cluster: &mut TestCluster) -> anyhow::Result<()> {
    for number in cluster.all() {
        cluster.node_mut(number).start()?;
    }
    cluster.settle(&[0, 1], &cluster.expected(&[0, 1]), TEST_TIMEOUT)?;
    let all = cluster.all();
    for number in &all {
        let name = format!("new{number}.cluster.test");
        cluster.node_mut(*number).run("new", &[&name]);
    }
    pause(JOIN_ATTEMPT_TIME);
    cluster.settle(&[0, 1], &cluster.expected(&[0, 1]), TEST_TIMEOUT)?;
    for stranger in 2..all.len() {
        cluster.settle(&[stranger], &cluster.expected(&[stranger]), TEST_TIMEOUT)?;
    }
    Ok(())
}

/// Waits until the unauthorized node or a member logs a join failure that contains `word`.
fn await_reason(cluster: &TestCluster, stranger: usize, word: &str) -> anyhow::Result<()> {
    let is_reason = |line: &String| {
        let is_seen = line.contains("\"WARN\"") || line.contains("\"INFO\"");
        let is_about = line.contains("cannot join") || line.contains("refused to talk");
        is_seen && is_about && line.contains(word)
    };
    let find = || {
        [stranger, 0, 1]
            .map(|number| cluster.node(number))
            .into_iter()
            .find_map(|node| node.lines().into_iter().find(is_reason))
    };
    eventually(find)
        .map(drop)
        .with_context(|| format!("nobody says {word}\n{}", cluster.node(stranger).output()))
}

#[test]
fn without_the_key_no_name_crosses_and_the_log_says_why() -> anyhow::Result<()> {
    let mut cluster = on_loopback(4)?;
    for (number, key) in [
        (0, Some(KEY)),
        (1, Some(KEY)),
        (2, Some(OTHER_KEY)),
        (3, None),
    ] {
        if let Some(key) = key {
            cluster.node_mut(number).settings.set("CLUSTER_SECRET", key);
        }
    }
    ensure_apart(&mut cluster)?;
    for stranger in [2, 3] {
        await_reason(&cluster, stranger, "secret")?;
    }
    Ok(())
}

#[test]
fn with_another_label_no_name_crosses_and_the_log_says_why() -> anyhow::Result<()> {
    let mut cluster = on_loopback(4)?;
    for (number, label) in [(0, "home"), (1, "home"), (2, "lab")] {
        let line = format!("cluster_label {label}");
        cluster.node_mut(number).settings.property(&line);
    }
    ensure_apart(&mut cluster)?;
    for stranger in [2, 3] {
        await_reason(&cluster, stranger, "cluster_label")?;
    }
    Ok(())
}

#[test]
fn with_a_key_nodes_share_names_as_without() -> anyhow::Result<()> {
    let mut cluster = on_loopback(3)?;
    for node in cluster.nodes_mut() {
        node.settings.set("CLUSTER_SECRET", OTHER_KEY);
    }
    cluster.start()?;
    let all = cluster.all();
    cluster.node_mut(2).run("new", &["new.cluster.test"]);
    cluster.node_mut(1).destroy("self");
    cluster.settle(&all, &cluster.expected(&all), TEST_TIMEOUT)?;
    Ok(())
}

#[test]
#[ignore = "needs namespaces, ip, iptables"]
fn from_outside_the_networks_no_name_crosses() -> anyhow::Result<()> {
    let mut cluster = on_hosts(3)?;
    for number in [0, 1] {
        let network = cluster.network()?;
        let line = format!(
            "cluster_networks {}/32 {}",
            network.address(0),
            network.address(1)
        );
        cluster.node_mut(number).settings.property(&line);
    }
    ensure_apart(&mut cluster)?;
    for number in [0, 1] {
        let members = cluster.node(number).members()?;
        ensure!(members.len() == 2, "{members:?}");
        let refused = cluster
            .node(number)
            .metric("portolan_cluster_refused_total", &[])?;
        ensure!(refused > 0.0, "{}", cluster.node(number).output());
    }
    Ok(())
}
