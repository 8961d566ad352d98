//! Tests of the limits on the records that a member may share.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use portolan_testkit::cluster::{TestCluster, TestNode};
use portolan_testkit::docker::FakeContainer;
use portolan_testkit::wait::{TEST_TIMEOUT, eventually, pause};

use super::fixture::on_loopback;

const LABEL: &str = "joyride.host.name";

/// Limits a member to the records of five containers, each with one A and one PTR record.
const FIVE_CONTAINER_LIMIT: &str = "cluster_max_records 10";

/// Counts how many of `names` a node resolves.
fn answered(node: &TestNode, names: &[String]) -> anyhow::Result<usize> {
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    let replies = node.probe().sweep(&names, Duration::from_secs(5))?;
    let answered = replies.values().filter(|reply| !reply.addresses.is_empty());
    Ok(answered.count())
}

/// Waits until a node resolves exactly `count` of `names`.
fn await_answered(node: &TestNode, names: &[String], count: usize) -> anyhow::Result<()> {
    eventually(|| (answered(node, names).ok()? == count).then_some(()))
        .with_context(|| format!("{:?}\n{}", answered(node, names), node.show_members()))
}

/// Reloads a node and checks that the new configuration was accepted.
fn reload(node: &TestNode) -> anyhow::Result<()> {
    ensure!(node.reload()?, "{}", node.output());
    Ok(())
}

/// Waits until `metric` is above zero at a node and `line` appears in its log.
fn ensure_counted_and_logged(node: &TestNode, metric: &str, line: &str) -> anyhow::Result<()> {
    eventually(|| (node.metric(metric, &[]).ok()? > 0.0).then_some(()))
        .with_context(|| format!("{metric}\n{}", node.output()))?;
    node.await_line(&[line]).map(drop)
}

#[test]
fn names_outside_the_zones_of_a_node_are_ignored_there() -> anyhow::Result<()> {
    let mut cluster = on_loopback(3)?;
    let settings = cluster.node(1).settings.clone();
    cluster
        .node_mut(1)
        .settings
        .property("cluster_allowed_zones cluster.test home.test");
    cluster.start()?;
    let node = cluster.node_mut(0);
    // One container has both kinds of names, and two have one kind each.
    node.run("both", &["in.home.test", "out.example.org"]);
    node.run("in", &["also-in.cluster.test"]);
    node.run("out", &["home.test.example.org"]);
    let all = cluster.all();
    let expected = cluster.expected(&all);
    let mut within = cluster.expected(&all);
    cluster.settle(&[0, 2], &expected, TEST_TIMEOUT)?;
    for name in ["out.example.org", "home.test.example.org"] {
        within.withdraw(name);
    }
    cluster.settle(&[1], &within, TEST_TIMEOUT)?;
    ensure_counted_and_logged(
        cluster.node(1),
        "portolan_cluster_refused_records_total",
        "records of a member ignored",
    )?;
    // The allowed zones do not restrict a node's own names.
    cluster.node_mut(1).run("own", &["own.example.org"]);
    let owner = cluster.node(1).settings.host_ip;
    cluster.await_propagation(&all, "own.example.org", &[owner], TEST_TIMEOUT)?;
    cluster.node_mut(1).destroy("own");

    // A reload widens the zones and narrows them again.
    let narrow = std::mem::replace(&mut cluster.node_mut(1).settings, settings);
    reload(cluster.node(1))?;
    cluster.settle(&all, &cluster.expected(&all), TEST_TIMEOUT)?;
    cluster.node_mut(1).settings = narrow;
    reload(cluster.node(1))?;
    within.track("own.example.org");
    cluster.settle(&[1], &within, TEST_TIMEOUT)?;
    Ok(())
}

#[test]
fn a_member_shares_no_more_records_than_it_may_have() -> anyhow::Result<()> {
    let mut cluster = on_loopback(2)?;
    let unlimited = cluster.node(0).settings.clone();
    let mut names = vec![TestCluster::own_name(0)];
    for number in 0..8 {
        let name = format!("many{number}.cluster.test");
        cluster.node_mut(0).put(&name, &[&name]);
        names.push(name);
    }
    cluster.node_mut(0).settings.property(FIVE_CONTAINER_LIMIT);
    for number in cluster.all() {
        cluster.node_mut(number).start()?;
    }
    await_answered(cluster.node(0), &names, 9)?;
    // The other node receives a stable subset.
    await_answered(cluster.node(1), &names, 5)?;
    pause(Duration::from_secs(2));
    await_answered(cluster.node(1), &names, 5)?;
    ensure_counted_and_logged(
        cluster.node(0),
        "portolan_cluster_unshared_records",
        "more records than a member may have",
    )?;
    // Removing a name makes room for another.
    cluster.node_mut(0).destroy("many0.cluster.test");
    cluster.node_mut(0).destroy("self");
    await_answered(cluster.node(0), &names, 7)?;
    await_answered(cluster.node(1), &names, 5)?;
    cluster.node_mut(0).settings = unlimited;
    reload(cluster.node(0))?;
    await_answered(cluster.node(1), &names, 7)?;
    let unshared = cluster
        .node(0)
        .metric("portolan_cluster_unshared_records", &[])?;
    ensure!(unshared == 0.0, "{unshared}");
    Ok(())
}

#[test]
fn updates_of_a_member_over_the_record_limit_are_ignored() -> anyhow::Result<()> {
    let mut cluster = on_loopback(2)?;
    let unlimited = cluster.node(1).settings.clone();
    cluster.node_mut(1).settings.property(FIVE_CONTAINER_LIMIT);
    cluster.start()?;
    // Records received before the limit was exceeded stay.
    let mut names = vec![TestCluster::own_name(0)];
    for number in 0..8 {
        let name = format!("many{number}.cluster.test");
        cluster.node_mut(0).put(&name, &[&name]);
        names.push(name);
    }
    let control = cluster.node(0).control();
    for name in names.iter().skip(1) {
        control.start(name);
    }
    await_answered(cluster.node(0), &names, 9)?;
    ensure_counted_and_logged(
        cluster.node(1),
        "portolan_cluster_refused_records_total",
        "records of a member ignored",
    )?;
    pause(Duration::from_secs(3));
    let known = answered(cluster.node(1), &names)?;
    ensure!(
        (1..=5).contains(&known),
        "{known}\n{}",
        cluster.node(1).show_members()
    );
    // The warning is not repeated endlessly.
    let lines = cluster.node(1).lines();
    let logged = lines.iter().filter(|line| line.contains("member ignored"));
    ensure!(logged.count() < 20, "{}", cluster.node(1).output());
    cluster.node_mut(1).settings = unlimited;
    reload(cluster.node(1))?;
    await_answered(cluster.node(1), &names, 9)
}

#[test]
fn loopback_addresses_are_served_only_by_their_own_node() -> anyhow::Result<()> {
    let mut cluster = on_loopback(3)?;
    cluster.node_mut(1).settings.host_ip = Ipv4Addr::LOCALHOST;
    for number in cluster.all() {
        cluster.node_mut(number).start()?;
    }
    let local = FakeContainer::new("local", LABEL, "local.cluster.test")
        .with("portolan.target", "127.0.0.1");
    cluster.node(0).control().run(local);
    let mixed = FakeContainer::new("mixed", LABEL, "mixed.cluster.test")
        .with("portolan.target", "127.0.0.1 192.0.2.77");
    cluster.node(0).control().run(mixed);
    let home = Ipv4Addr::LOCALHOST;
    let known = Ipv4Addr::new(192, 0, 2, 77);
    cluster.await_propagation(&[0], "local.cluster.test", &[home], TEST_TIMEOUT)?;
    cluster.await_propagation(&[0], "mixed.cluster.test", &[home, known], TEST_TIMEOUT)?;
    // An invalid record does not suppress the container's valid one.
    cluster.await_propagation(&[1, 2], "mixed.cluster.test", &[known], TEST_TIMEOUT)?;
    cluster.await_propagation(&[1, 2], "local.cluster.test", &[], TEST_TIMEOUT)?;
    cluster.await_propagation(&[1], &TestCluster::own_name(1), &[home], TEST_TIMEOUT)?;
    cluster.await_propagation(&[0, 2], &TestCluster::own_name(1), &[], TEST_TIMEOUT)?;
    pause(Duration::from_secs(2));
    let replies = [0, 2].map(|number| cluster.node(number).query(&TestCluster::own_name(1)));
    for reply in replies {
        ensure!(reply?.addresses == BTreeSet::new(), "served elsewhere");
    }
    // The owning nodes do not share these records, and log a warning.
    for owner in [0, 1] {
        ensure_counted_and_logged(
            cluster.node(owner),
            "portolan_cluster_refused_records_total",
            "an address that is not valid for a host",
        )?;
    }
    Ok(())
}
