//! Tests of publishing in a cluster, where one elected member publishes for all.

use std::fs;

use anyhow::ensure;
use portolan_testkit::cluster::{TestCluster, TestNode};
use portolan_testkit::wait::{TEST_TIMEOUT, clock, eventually, pause};

use super::fixture::{
    await_held, await_status, await_stored_host, command, on_hosts, on_loopback, with_one_seed,
};
use crate::publish::fixture::{container, soak_time};
use crate::publish::mock::MockProviders;

/// The account on the mock provider.
const ACCOUNT: &str = "webhook";

/// The published records of the name that all three hosts provide.
const ALL: &str = "A 10.0.0.1 A 10.0.0.2 A 10.0.0.3";

#[test]
#[ignore = "needs python"]
fn one_member_publishes_and_the_next_takes_over_without_deleting() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    let mut cluster = on_loopback(3)?;
    prepare(&mut cluster, &mock.directive(ACCOUNT, ""));
    // The third node has no publisher, but its names are still published.
    cluster.node_mut(2).settings.directives.clear();
    cluster
        .node_mut(2)
        .settings
        .property("cluster_leave_hold 0s");
    // The second node creates the shared name, and the first one later updates it.
    cluster.node_mut(1).start()?;
    mock.await_values(ACCOUNT, "all", "A 10.0.0.2")?;
    cluster.node_mut(0).start()?;
    cluster.node_mut(2).start()?;
    mock.await_values(ACCOUNT, "all", ALL)?;
    await_active(&cluster, &[true, false])?;
    for (number, state) in [(0, "\"published\""), (1, "\"elsewhere\"")] {
        eventually(|| {
            let (_, explanation) = cluster
                .node(number)
                .get("/api/v1/explain?name=n3.example.org")?;
            ensure!(explanation.contains(state), "{explanation}");
            Ok(())
        })?;
    }
    let cycles = || {
        cluster
            .node(1)
            .metric("portolan_publish_cycles_total", &[])
            .ok()
    };
    let before = cycles();
    cluster
        .node(2)
        .control()
        .run(container("new", "new.example.org", "10.0.0.9"));
    mock.await_values(ACCOUNT, "new", "A 10.0.0.9")?;
    cluster.node(2).control().destroy("new");
    mock.await_values(ACCOUNT, "new", "")?;
    ensure!(cycles() == before);

    cluster.settle(
        &cluster.all(),
        &cluster.expected(&cluster.all()),
        TEST_TIMEOUT,
    )?;
    let begin = clock();
    cluster.node_mut(0).kill()?;
    mock.await_values(ACCOUNT, "all", "A 10.0.0.2 A 10.0.0.3")?;
    eprintln!("taken over after {:?}", begin.elapsed());
    await_held(cluster.node(1), "node1")?;
    ensure!(mock.values(ACCOUNT, "n1")? == "A 10.0.0.1");

    cluster.node_mut(0).start()?;
    mock.await_values(ACCOUNT, "all", ALL)?;
    await_active(&cluster, &[true, false])?;
    cluster.node_mut(2).stop()?;
    mock.await_values(ACCOUNT, "n3", "")
}

#[test]
#[ignore = "needs python"]
fn a_member_that_lacks_an_engine_lets_another_publish_and_sends_it_the_names_that_it_has()
-> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    let mut cluster = on_loopback(2)?;
    prepare(&mut cluster, &mock.directive(ACCOUNT, ""));
    let absent = "docker-cluster {\ndocker_socket unix:///absent.sock\nhost_ip 192.0.2.6\n}";
    cluster
        .node_mut(0)
        .settings
        .directives
        .push(absent.to_owned());
    cluster.start()?;
    mock.await_values(ACCOUNT, "n1", "A 10.0.0.1")?;
    await_active(&cluster, &[false, true])?;
    mock.await_values(ACCOUNT, "all", "A 10.0.0.1 A 10.0.0.2")?;

    cluster.node(0).control().destroy("app");
    mock.await_values(ACCOUNT, "all", "A 10.0.0.2")?;
    ensure!(mock.values(ACCOUNT, "n1")? == "A 10.0.0.1");
    Ok(())
}

#[test]
#[ignore = "needs python"]
fn held_names_stay_published_unless_a_live_member_has_them() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    let mut cluster = on_loopback(2)?;
    prepare(&mut cluster, &mock.directive(ACCOUNT, ""));
    cluster.start()?;
    mock.await_values(ACCOUNT, "all", "A 10.0.0.1 A 10.0.0.2")?;
    mock.await_values(ACCOUNT, "n2", "A 10.0.0.2")?;
    cluster.node_mut(1).stop()?;
    mock.await_values(ACCOUNT, "all", "A 10.0.0.1")?;
    ensure!(mock.values(ACCOUNT, "n2")? == "A 10.0.0.2");
    let engine = cluster.node(0).control();
    engine.run(container("moved", "n2.example.org", "10.0.0.9"));
    mock.await_values(ACCOUNT, "n2", "A 10.0.0.9")?;
    engine.destroy("moved");
    mock.await_values(ACCOUNT, "n2", "A 10.0.0.2")?;
    cluster.node(1).control().destroy("app");
    cluster.node_mut(1).start()?;
    mock.await_values(ACCOUNT, "n2", "")
}

#[test]
#[ignore = "needs python"]
fn a_member_that_starts_alone_or_without_its_engine_deletes_nothing() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    mock.control(ACCOUNT, "add n2.example.org A 10.0.0.2")?;
    let ownership_record = "\"heritage=external-dns,external-dns/owner=home\"";
    mock.control(
        ACCOUNT,
        &format!("add _portolan-a.n2.example.org TXT {ownership_record}"),
    )?;
    mock.control(ACCOUNT, "guard n2.example.org")?;
    let mut cluster = on_loopback(2)?;
    prepare(&mut cluster, &mock.directive(ACCOUNT, ""));
    cluster.node_mut(0).start()?;
    cluster
        .node(0)
        .await_line(&["n2.example.org", "a seed has not been reached"])?;
    cluster.node_mut(1).stop_engine();
    cluster.node_mut(1).start()?;
    eventually(|| {
        ensure!(cluster.node(0).members()?.len() == 2);
        Ok(())
    })?;
    cluster.node(0).control().destroy("app");
    cluster
        .node(0)
        .await_line(&["n1.example.org", "node2 has not sent all"])?;
    cluster.node_mut(1).resume_engine()?;
    mock.await_values(ACCOUNT, "n1", "")?;
    ensure!(mock.control(ACCOUNT, "damage")?.is_empty());
    Ok(())
}

#[test]
#[ignore = "needs namespaces, ip, iptables, python"]
fn a_partition_deletes_nothing() -> anyhow::Result<()> {
    let mut cluster = on_hosts(4)?;
    // The last host runs the mock provider instead of a member.
    let host = cluster.node(3).host().clone();
    let mock = host.enter(|| MockProviders::start_at("0.0.0.0"))?;
    prepare(
        &mut cluster,
        &mock
            .directive(ACCOUNT, "")
            .replace("127.0.0.1", &host.ip.to_string()),
    );
    // A member that came up before the seed would publish alone, and the seed would delete its name.
    for number in 0..3 {
        cluster.node_mut(number).start()?;
        cluster.node(number).await_ready()?;
    }
    let await_values =
        |label: &str, wanted| host.enter(|| mock.await_values(ACCOUNT, label, wanted));
    await_values("all", ALL)?;
    await_active(&cluster, &[true, false, false])?;
    for n in 1..=3 {
        host.enter(|| {
            mock.await_values(ACCOUNT, &format!("n{n}"), &format!("A 10.0.0.{n}"))?;
            mock.control(ACCOUNT, &format!("guard n{n}.example.org"))
        })?;
    }
    for other in [1, 2] {
        cluster.network()?.cut(0, other)?;
    }
    for (number, label) in [(0, "left"), (2, "right")] {
        cluster.node(number).control().run(container(
            label,
            &format!("{label}.example.org"),
            "10.0.0.9",
        ));
        await_values(label, "A 10.0.0.9")?;
    }
    cluster
        .node(0)
        .await_line(&["n3.example.org", "is missing"])?;
    pause(soak_time(2));
    cluster.network()?.heal()?;
    await_active(&cluster, &[true, false, false])?;
    await_values("all", ALL)?;
    ensure!(host.enter(|| mock.control(ACCOUNT, "damage"))?.is_empty());
    for node in cluster.nodes().iter().take(3) {
        ensure!(
            !node.metrics()?.contains("op=\"delete\""),
            "{}",
            node.output()
        );
    }
    Ok(())
}

#[test]
#[ignore = "needs namespaces, ip, iptables, python"]
fn an_absent_host_keeps_its_names_across_a_restart_until_it_is_forgotten() -> anyhow::Result<()> {
    let (mut cluster, state) = with_one_seed(2)?;
    let host = cluster.node(0).host().clone();
    let mock = host.enter(MockProviders::start)?;
    let await_values =
        |label: &str, wanted| host.enter(|| mock.await_values(ACCOUNT, label, wanted));
    prepare(&mut cluster, &mock.directive(ACCOUNT, ""));
    cluster.node_mut(1).settings.directives.clear();
    for node in cluster.nodes_mut() {
        node.settings.seeds.clear();
    }
    cluster.start()?;
    await_values("n2", "A 10.0.0.2")?;
    await_stored_host(state.path(), cluster.node(0), "node2")?;

    // After a power cut, only the first host boots.
    cluster
        .nodes_mut()
        .iter_mut()
        .try_for_each(TestNode::kill)?;
    cluster.network()?.unplug(1)?;
    cluster.node_mut(0).start()?;
    cluster
        .node(0)
        .await_line(&["n2.example.org", "node2 is missing"])?;
    await_status(&cluster, &[0], "node2")?;
    await_values("n2", "A 10.0.0.2")?;

    // Other seeds do not mean that the host is gone.
    let node = cluster.node_mut(0);
    node.stop()?;
    node.settings.seeds = vec![node.seed()];
    node.start()?;
    node.await_line(&["n2.example.org", "node2 is missing"])?;
    await_values("n2", "A 10.0.0.2")?;

    command(cluster.node(0), "members forget node2")?.ensure_code(0)?;
    await_values("n2", "")
}

#[test]
#[ignore = "needs python"]
fn foreign_record_is_not_adopted_while_a_member_is_missing() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    mock.control(ACCOUNT, "set rival n1.example.org A 203.0.113.1")?;
    let mut cluster = on_loopback(2)?;
    prepare(&mut cluster, &mock.directive(ACCOUNT, ""));
    cluster.node_mut(0).start()?;
    cluster.node(0).await_line(&["preflight check passed"])?;
    ensure!(mock.values(ACCOUNT, "n1")? == "A 203.0.113.1");
    ensure!(mock.values(ACCOUNT, "_portolan-a.n1")?.is_empty());
    Ok(())
}

#[test]
#[ignore = "needs python"]
fn publishers_with_different_names_are_elected_separately() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    let mut cluster = on_loopback(2)?;
    for (number, name) in ["one", "two"].into_iter().enumerate() {
        let node = cluster.node_mut(number);
        let lines = format!("name {name}\ndomain {name}.example.org");
        node.settings
            .directives
            .push(mock.directive(ACCOUNT, &lines));
        node.start()?;
    }
    cluster.node(0).control().run(container(
        "app",
        "one.example.org,two.example.org",
        "10.0.0.1",
    ));
    mock.await_values(ACCOUNT, "one", "A 10.0.0.1")?;
    mock.await_values(ACCOUNT, "two", "A 10.0.0.1")
}

#[test]
#[ignore = "needs python"]
fn names_of_the_files_of_a_standby_are_published() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    let mut cluster = on_loopback(2)?;
    prepare(&mut cluster, &mock.directive(ACCOUNT, "names all"));
    let directory = tempfile::tempdir()?;
    let file = directory.path().join("hosts");
    let hosts = format!("hosts {} {{\nfallthrough\n}}", file.display());
    cluster.node_mut(1).settings.directives.push(hosts);
    cluster.node_mut(0).start()?;
    mock.await_values(ACCOUNT, "n1", "A 10.0.0.1")?;
    cluster.node_mut(1).start()?;
    fs::write(file, "10.0.0.7 nas.example.org\n")?;
    mock.await_values(ACCOUNT, "nas", "A 10.0.0.7")?;
    await_active(&cluster, &[true, false])?;
    cluster.node(1).control().destroy("app");
    mock.await_values(ACCOUNT, "n2", "")?;
    ensure!(mock.values(ACCOUNT, "nas")? == "A 10.0.0.7");
    Ok(())
}

/// Gives each node `directive` and a container with one name of its own and one shared name.
fn prepare(cluster: &mut TestCluster, directive: &str) {
    for (n, node) in (1..).zip(cluster.nodes_mut()) {
        node.settings.directives.push(directive.to_owned());
        node.control().run(container(
            "app",
            &format!("n{n}.example.org,all.example.org"),
            &format!("10.0.0.{n}"),
        ));
    }
}

/// Waits until the publishers of the first nodes are active or on standby as `wanted` specifies.
fn await_active(cluster: &TestCluster, wanted: &[bool]) -> anyhow::Result<()> {
    eventually(|| {
        for (node, wanted) in cluster.nodes().iter().zip(wanted) {
            ensure!(
                (node.metric("portolan_publish_active", &[])? > 0.0) == *wanted,
                "{}",
                node.output()
            );
        }
        Ok(())
    })
}
