//! One member publishes for all.

use anyhow::ensure;
use portolan_testkit::cluster::Cluster;
use portolan_testkit::cluster::Node;
use portolan_testkit::process::clock;
use portolan_testkit::process::pause;

use super::site::DETECTION;
use super::site::on_hosts;
use super::site::on_loopback;
use crate::publish::mock::Mock;
use crate::publish::site::container;
use crate::publish::site::eventually;
use crate::publish::site::soak_time;

/// The account at the mock.
const AT: &str = "webhook";

/// The addresses of the name that three hosts have.
const ALL: &str = "A 10.0.0.1 A 10.0.0.2 A 10.0.0.3";

#[test]
fn one_member_publishes_and_the_next_takes_over_without_deleting() -> anyhow::Result<()> {
    let Some(mock) = Mock::start()? else {
        return Ok(());
    };
    let mut cluster = on_loopback(3)?;
    prepare(&mut cluster, &mock.directive(AT, ""));
    // Its names are published all the same.
    cluster.node_mut(2).settings.directives.clear();
    // The second one makes the common name, and the first one changes it.
    cluster.node_mut(1).start()?;
    mock.await_values(AT, "all", "A 10.0.0.2")?;
    cluster.node_mut(0).start()?;
    cluster.node_mut(2).start()?;
    mock.await_values(AT, "all", ALL)?;
    await_active(&cluster, &[true, false])?;
    for (number, state) in [(0, "\"published\""), (1, "\"elsewhere\"")] {
        eventually(|| {
            let (_, told) = cluster
                .node(number)
                .get("/api/v1/explain?name=n3.example.org")?;
            ensure!(told.contains(state), "{told}");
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
    mock.await_values(AT, "new", "A 10.0.0.9")?;
    cluster.node(2).control().destroy("new");
    mock.await_values(AT, "new", "")?;
    ensure!(cycles() == before);

    cluster.settle(&cluster.all(), &cluster.truth(&cluster.all()), DETECTION)?;
    let begin = clock();
    cluster.node_mut(0).kill()?;
    mock.await_values(AT, "all", "A 10.0.0.2 A 10.0.0.3")?;
    eprintln!("taken over after {:?}", begin.elapsed());
    await_line(cluster.node(1), &["n1.example.org", "node1 is missing"])?;
    ensure!(mock.values(AT, "n1")? == "A 10.0.0.1");

    cluster.node_mut(0).start()?;
    mock.await_values(AT, "all", ALL)?;
    await_active(&cluster, &[true, false])?;
    cluster.node_mut(2).stop()?;
    mock.await_values(AT, "n3", "")
}

#[test]
fn a_member_that_starts_alone_or_without_its_engine_deletes_nothing() -> anyhow::Result<()> {
    let Some(mock) = Mock::start()? else {
        return Ok(());
    };
    mock.control(AT, "add n2.example.org A 10.0.0.2")?;
    let mark = "\"heritage=external-dns,external-dns/owner=home\"";
    mock.control(AT, &format!("add _portolan-a.n2.example.org TXT {mark}"))?;
    mock.control(AT, "guard n2.example.org")?;
    let mut cluster = on_loopback(2)?;
    prepare(&mut cluster, &mock.directive(AT, ""));
    cluster.node_mut(0).start()?;
    await_line(
        cluster.node(0),
        &["n2.example.org", "a seed has not been reached"],
    )?;
    cluster.node_mut(1).stop_engine();
    cluster.node_mut(1).start()?;
    eventually(|| {
        ensure!(cluster.node(0).members()?.len() == 2);
        Ok(())
    })?;
    cluster.node(0).control().destroy("app");
    await_line(
        cluster.node(0),
        &["n1.example.org", "node2 has not sent all"],
    )?;
    cluster.node_mut(1).resume_engine()?;
    mock.await_values(AT, "n1", "")?;
    ensure!(mock.control(AT, "damage")?.is_empty());
    Ok(())
}

#[test]
fn a_partition_deletes_nothing() -> anyhow::Result<()> {
    let Some(mut cluster) = on_hosts(4)? else {
        return Ok(());
    };
    // The last host has the provider, and no member.
    let host = cluster.node(3).place().clone();
    let Some(mock) = host.enter(|| Mock::start_at("0.0.0.0"))? else {
        return Ok(());
    };
    prepare(
        &mut cluster,
        &mock
            .directive(AT, "")
            .replace("127.0.0.1", &host.ip.to_string()),
    );
    for number in 0..3 {
        cluster.node_mut(number).start()?;
    }
    let await_values = |label: &str, wanted| host.enter(|| mock.await_values(AT, label, wanted));
    await_values("all", ALL)?;
    await_active(&cluster, &[true, false, false])?;
    for n in 1..=3 {
        host.enter(|| {
            mock.await_values(AT, &format!("n{n}"), &format!("A 10.0.0.{n}"))?;
            mock.control(AT, &format!("guard n{n}.example.org"))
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
    await_line(cluster.node(0), &["n3.example.org", "is missing"])?;
    pause(soak_time(2));
    cluster.network()?.heal()?;
    await_active(&cluster, &[true, false, false])?;
    await_values("all", ALL)?;
    ensure!(host.enter(|| mock.control(AT, "damage"))?.is_empty());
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
fn a_record_of_a_rival_does_not_become_ours_while_a_member_is_missed() -> anyhow::Result<()> {
    let Some(mock) = Mock::start()? else {
        return Ok(());
    };
    mock.control(AT, "set rival n1.example.org A 203.0.113.1")?;
    let mut cluster = on_loopback(2)?;
    prepare(&mut cluster, &mock.directive(AT, ""));
    cluster.node_mut(0).start()?;
    await_line(cluster.node(0), &["preflight check passed"])?;
    ensure!(mock.values(AT, "n1")? == "A 203.0.113.1");
    ensure!(mock.values(AT, "_portolan-a.n1")?.is_empty());
    Ok(())
}

#[test]
fn publishers_of_different_names_do_not_stand_in_for_each_other() -> anyhow::Result<()> {
    let Some(mock) = Mock::start()? else {
        return Ok(());
    };
    let mut cluster = on_loopback(2)?;
    for (number, name) in ["one", "two"].into_iter().enumerate() {
        let node = cluster.node_mut(number);
        let lines = format!("name {name}\ndomain {name}.example.org");
        node.settings.directives.push(mock.directive(AT, &lines));
        node.start()?;
    }
    cluster.node(0).control().run(container(
        "app",
        "one.example.org,two.example.org",
        "10.0.0.1",
    ));
    mock.await_values(AT, "one", "A 10.0.0.1")?;
    mock.await_values(AT, "two", "A 10.0.0.1")
}

#[test]
fn names_of_the_files_of_a_standby_are_published() -> anyhow::Result<()> {
    let Some(mock) = Mock::start()? else {
        return Ok(());
    };
    let mut cluster = on_loopback(2)?;
    prepare(&mut cluster, &mock.directive(AT, "names all"));
    let directory = tempfile::tempdir()?;
    let file = directory.path().join("hosts");
    let hosts = format!("hosts {} {{\nfallthrough\n}}", file.display());
    cluster.node_mut(1).settings.directives.push(hosts);
    cluster.node_mut(0).start()?;
    mock.await_values(AT, "n1", "A 10.0.0.1")?;
    cluster.node_mut(1).start()?;
    std::fs::write(file, "10.0.0.7 nas.example.org\n")?;
    mock.await_values(AT, "nas", "A 10.0.0.7")?;
    await_active(&cluster, &[true, false])?;
    cluster.node(1).control().destroy("app");
    mock.await_values(AT, "n2", "")?;
    ensure!(mock.values(AT, "nas")? == "A 10.0.0.7");
    Ok(())
}

/// Gives each node a directive, a name of its own, and one of all.
fn prepare(cluster: &mut Cluster, directive: &str) {
    for (n, node) in (1..).zip(cluster.nodes_mut()) {
        node.settings.directives.push(directive.to_owned());
        node.control().run(container(
            "app",
            &format!("n{n}.example.org,all.example.org"),
            &format!("10.0.0.{n}"),
        ));
    }
}

/// Waits until these of the first nodes publish.
fn await_active(cluster: &Cluster, wanted: &[bool]) -> anyhow::Result<()> {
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

/// Waits for a line of a node's log, for longer than a death goes unnoticed.
fn await_line(node: &Node, words: &[&str]) -> anyhow::Result<String> {
    eventually(|| node.await_line(words))
}
