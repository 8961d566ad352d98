//! Tests of how nodes join through seeds.

use std::time::Duration;

use anyhow::{Context as _, ensure};
use portolan_testkit::cluster::{DurationSeries, MemberEntry, TestCluster, TestNode};
use portolan_testkit::wait::{TEST_TIMEOUT, eventually, median_limit, pause};

use super::fixture::{LONG_HOLD, on_hosts, on_loopback, report, with_dead_hold};

/// A Corefile without clustering.
const ALONE: &str = "\
.:53 {
    docker-cluster {
        docker_socket DOCKER_SOCKET
        host_ip HOST_IP
        linger 0s
        unknown_action nxdomain
    }
    health :8080
    ready :8080
    prometheus :8080
}
";

/// A Corefile that enables clustering with default settings.
const ENABLED: &str = "\
.:53 {
    docker-cluster {
        docker_socket DOCKER_SOCKET
        host_ip HOST_IP
        cluster_enabled true
    }
    health :8080
    ready :8080
    prometheus :8080
}
";

/// The longest acceptable startup time of a node with no peers to wait for.
const MAX_STARTUP_TIME: Duration = Duration::from_millis(1_500);

/// Waits until all nodes serve all names.
fn await_all(cluster: &TestCluster) -> anyhow::Result<Duration> {
    let all = cluster.all();
    cluster.settle(&all, &cluster.expected(&all), TEST_TIMEOUT)
}

#[test]
fn no_seed_has_to_be_first() -> anyhow::Result<()> {
    for order in [[2, 1, 0], [1, 2, 0], [0, 2, 1]] {
        let mut cluster = on_loopback(3)?;
        for (started, number) in (1..).zip(order) {
            cluster.node_mut(number).start()?;
            cluster.node(number).await_ready()?;
            let there: Vec<usize> = order.into_iter().take(started).collect();
            cluster.settle(&there, &cluster.expected(&there), TEST_TIMEOUT)?;
            pause(Duration::from_secs(1));
        }
    }
    Ok(())
}

#[test]
fn invalid_seeds_do_not_prevent_joining() -> anyhow::Result<()> {
    let mut cluster = on_loopback(3)?;
    let seed = cluster.node(0).seed();
    // The seeds are unresolvable, closed, not a member, and the node itself.
    let closed_port = format!("{}:9", cluster.node(0).host().ip);
    for number in cluster.all() {
        let own = cluster.node(number).seed();
        cluster.node_mut(number).settings.seeds = vec![
            "seed.invalid:7946".to_owned(),
            closed_port.clone(),
            cluster.node(0).host().admin.to_string(),
            own,
            seed.clone(),
        ];
    }
    cluster.start()?;
    Ok(())
}

#[test]
fn seed_without_an_engine_still_works_as_a_seed() -> anyhow::Result<()> {
    let mut cluster = with_dead_hold(on_loopback(3)?, LONG_HOLD);
    for number in cluster.all() {
        cluster.node_mut(number).settings.seeds = vec![cluster.node(0).seed()];
    }
    cluster.node_mut(0).stop_engine();
    for number in cluster.all() {
        cluster.node_mut(number).start()?;
    }
    let all = cluster.all();
    cluster.settle(&all, &cluster.expected(&[1, 2]), TEST_TIMEOUT)?;
    cluster.node_mut(0).resume_engine()?;
    await_all(&cluster)?;
    // Losing an engine removes no names.
    cluster.node_mut(0).stop_engine();
    pause(Duration::from_secs(3));
    cluster.settle(&all, &cluster.expected(&all), Duration::ZERO)?;
    Ok(())
}

#[test]
fn two_nodes_with_the_same_name_both_work_and_log_a_warning() -> anyhow::Result<()> {
    let mut cluster = on_loopback(3)?;
    for number in [0, 1] {
        "node1".clone_into(&mut cluster.node_mut(number).settings.name);
    }
    cluster.start()?;
    for number in [0, 1] {
        cluster
            .node(number)
            .await_line(&["WARN", "name", "node1"])?;
    }
    for number in cluster.all() {
        cluster
            .node_mut(number)
            .run("new", &[&format!("new{number}.cluster.test")]);
    }
    await_all(&cluster)?;
    Ok(())
}

#[test]
#[ignore = "needs namespaces, ip, iptables"]
fn unless_clustering_is_enabled_nodes_share_nothing() -> anyhow::Result<()> {
    let mut cluster = on_hosts(2)?;
    for node in cluster.nodes_mut() {
        node.settings.corefile = Some(ALONE.to_owned());
        node.start()?;
        node.await_ready()?;
    }
    pause(Duration::from_secs(3));
    for number in cluster.all() {
        cluster.settle(&[number], &cluster.expected(&[number]), Duration::ZERO)?;
        let listening = cluster
            .network()?
            .namespace(number)
            .run(&["ss", "-lntuH"], "")?;
        ensure!(!listening.contains(":7946"), "{listening}");
    }
    Ok(())
}

#[test]
#[ignore = "needs namespaces, ip, iptables"]
fn timing_a_node_that_is_alone_does_not_wait_for_others() -> anyhow::Result<()> {
    let mut cluster = on_hosts(1)?;
    let mut series = DurationSeries::default();
    cluster.node_mut(0).settings.corefile = Some(ENABLED.to_owned());
    for round in 1..=3 {
        cluster.node_mut(0).start()?;
        let starts = || {
            cluster
                .node(0)
                .lines()
                .join("\n")
                .matches("Cluster started")
                .count()
        };
        ensure!(
            eventually(|| starts() == round),
            "{}",
            cluster.node(0).output()
        );
        let host_ip = cluster.node(0).settings.host_ip;
        series.extend(cluster.await_propagation(
            &[0],
            &TestCluster::own_name(0),
            &[host_ip],
            TEST_TIMEOUT,
        )?);
        cluster.node(0).await_ready()?;
        cluster.node_mut(0).stop()?;
    }
    report("alone, from start to answer", &series);
    // A query that waited for other members would take almost four seconds in every round.
    ensure!(
        series.best() < median_limit(MAX_STARTUP_TIME).min(Duration::from_secs(3)),
        "{series}"
    );
    Ok(())
}

#[test]
fn members_are_listed() -> anyhow::Result<()> {
    let mut cluster = on_loopback(3)?;
    cluster.start()?;
    for node in cluster.nodes() {
        eventually(|| lists_all(&cluster, &node.members().ok()?).then_some(()))
            .with_context(|| node.show_members())?;
    }
    Ok(())
}

/// Returns whether `members` lists every node once, with its records.
fn lists_all(cluster: &TestCluster, members: &[MemberEntry]) -> bool {
    let is_listed = |node: &TestNode| {
        let is_it = |member: &&MemberEntry| {
            member.name == node.settings.name
                && member.address == Some(node.seed())
                && member.records > 0
                && member.served
                && member.complete
        };
        members.iter().filter(is_it).count() == 1
    };
    members.len() == cluster.nodes().len() && cluster.nodes().iter().all(is_listed)
}
