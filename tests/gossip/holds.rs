//! Tests of the names of a member whose server is down while its host is up.

use std::time::Duration;

use anyhow::{Context as _, ensure};
use hickory_proto::rr::RecordType;
use portolan_testkit::client::{DnsClient, LoadGenerator};
use portolan_testkit::cluster::{AnswerBounds, TestCluster, TestNode};
use portolan_testkit::wait::{TEST_TIMEOUT, eventually, pause};
use serde_json::Value;

use super::fixture::{await_held, finish_load, on_hosts, on_loopback, start_load};
use super::status::run_members;
use super::zones::agreed;

/// A way to end a node's server.
type Ending = fn(&mut TestNode) -> anyhow::Result<()>;

/// A time within which a member that holds nothing detects a failure and withdraws the names.
const WITHDRAWAL_TIME: Duration = Duration::from_secs(7);

#[test]
fn names_outlive_a_stop_until_the_next_process_has_listed_its_containers() -> anyhow::Result<()> {
    restart_without_engine(TestNode::stop, true)
}

#[test]
fn names_outlive_a_kill_until_the_next_process_has_listed_its_containers() -> anyhow::Result<()> {
    restart_without_engine(TestNode::kill, true)
}

#[test]
fn names_outlive_a_restart_that_is_faster_than_detection() -> anyhow::Result<()> {
    restart_without_engine(TestNode::kill, false)
}

#[test]
fn a_member_that_returns_under_another_name_replaces_its_held_names() -> anyhow::Result<()> {
    let mut cluster = on_loopback(2)?;
    cluster.node_mut(1).put("gone", &["gone.cluster.test"]);
    cluster.start()?;
    let load = query_second_node(&cluster)?;
    cluster.node_mut(1).stop()?;
    await_held(cluster.node(0), "node2")?;
    let node = cluster.node_mut(1);
    node.destroy("gone");
    node.settings.name = "renamed".to_owned();
    node.start()?;
    cluster.settle(&[0, 1], &cluster.expected(&[0, 1]), TEST_TIMEOUT)?;
    finish_load(load)
}

#[test]
#[ignore = "needs namespaces, ip, iptables"]
fn held_names_are_withdrawn_when_the_host_goes_silent() -> anyhow::Result<()> {
    let mut cluster = on_hosts(2)?;
    cluster.start()?;
    cluster.node_mut(1).stop()?;
    await_held(cluster.node(0), "node2")?;
    cluster.settle(&[0], &cluster.expected(&[0, 1]), Duration::ZERO)?;
    cluster.network()?.unplug(1)?;
    cluster.settle(&[0], &cluster.expected(&[0]), TEST_TIMEOUT)?;
    Ok(())
}

#[test]
#[ignore = "needs namespaces, ip, iptables"]
fn names_behind_a_firewall_that_rejects_are_held_until_it_opens() -> anyhow::Result<()> {
    let mut cluster = on_hosts(2)?;
    cluster.start()?;
    let load = query_second_node(&cluster)?;
    let namespace = cluster.network()?.namespace(1);
    // Linux sends about one "port unreachable" a second, so most probes would get none.
    let rules = "*filter\n-A INPUT -i eth0 -p tcp -j REJECT --reject-with tcp-reset\n\
                 -A INPUT -i eth0 -j REJECT\nCOMMIT\n";
    namespace.run(&["iptables-restore"], rules)?;
    await_held(cluster.node(0), "node2")?;
    cluster.network()?.heal()?;
    cluster.node_mut(1).run("new", &["new.cluster.test"]);
    cluster.settle(&[0, 1], &cluster.expected(&[0, 1]), TEST_TIMEOUT)?;
    finish_load(load)
}

#[test]
fn held_names_have_a_short_ttl_yield_to_live_ones_and_are_shown_as_held() -> anyhow::Result<()> {
    let mut cluster = on_loopback(2)?;
    let name = TestCluster::own_name(1);
    cluster.start()?;
    cluster.node_mut(1).stop()?;
    let node = cluster.node(0);
    await_held(node, "node2")?;
    await_ttl(node, &name, 5)?;
    let (_, table) = run_members(&["--at", &node.host().admin.to_string()])?;
    let row = table.lines().find(|line| line.starts_with("node2"));
    ensure!(row.is_some_and(|row| row.contains(" held ")), "{table}");
    let (_, explanation) = node.get(&format!("/api/v1/explain?name={name}"))?;
    let explanation: Value = serde_json::from_str(&explanation)?;
    let text = "The answer comes from container name-self on node2. Portolan on node2 cannot be \
                reached, or has not listed its containers since it restarted. Its last names \
                are held while the host is up, for at most 7 days.";
    ensure!(
        explanation["cause"] == "held" && explanation["text"] == text,
        "{explanation:#}"
    );

    let addresses = [0, 1].map(|number| [cluster.node(number).settings.host_ip]);
    cluster.node_mut(0).run("moved", &[&name]);
    cluster.await_propagation(&[0], &name, &addresses[0], TEST_TIMEOUT)?;
    await_ttl(cluster.node(0), &name, 60)?;
    let (_, records) = cluster.node(0).get("/api/v1/records")?;
    ensure!(records.contains(r#""reason":"held""#), "{records}");
    cluster.node_mut(0).destroy("moved");
    cluster.await_propagation(&[0], &name, &addresses[1], TEST_TIMEOUT)?;
    Ok(())
}

#[test]
fn a_member_that_joins_during_a_hold_has_the_same_names_and_serial() -> anyhow::Result<()> {
    let mut cluster = on_loopback(3)?;
    for node in cluster.nodes_mut() {
        let zone = "zone cluster.test".to_owned();
        node.settings.directives.push(zone);
    }
    cluster.node_mut(0).start()?;
    cluster.node_mut(1).start()?;
    cluster.settle(&[0, 1], &cluster.expected(&[0, 1]), TEST_TIMEOUT)?;
    let before = agreed(&cluster, &[0, 1], 0.0)?;
    cluster.node_mut(1).stop()?;
    // The zone has new TTLs, and so a new serial.
    let held = agreed(&cluster, &[0], before)?;
    cluster.node_mut(2).start()?;
    cluster.settle(&[0, 2], &cluster.expected(&cluster.all()), TEST_TIMEOUT)?;
    agreed(&cluster, &[0, 2], held)?;
    await_held(cluster.node(2), "node2")?;
    await_ttl(cluster.node(2), &TestCluster::own_name(1), 5)
}

#[test]
fn configured_times_take_the_place_of_the_hold() -> anyhow::Result<()> {
    // 400 ms is also what a member announces by default.
    let cases: [(usize, &str, Ending); 2] = [
        (1, "cluster_leave_hold 400ms", TestNode::stop),
        (0, "cluster_dead_hold 1s", TestNode::kill),
    ];
    for (number, property, end) in cases {
        let mut cluster = on_loopback(2)?;
        cluster.node_mut(number).settings.property(property);
        cluster.start()?;
        end(cluster.node_mut(1))?;
        cluster
            .settle(&[0], &cluster.expected(&[0]), TEST_TIMEOUT)
            .context(property)?;
    }
    Ok(())
}

#[test]
fn a_member_whose_cluster_is_disabled_by_a_reload_is_not_held() -> anyhow::Result<()> {
    let mut cluster = on_loopback(2)?;
    cluster.start()?;
    let node = cluster.node_mut(1);
    node.settings.property("cluster_enabled false");
    ensure!(node.reload()?, "{}", node.output());
    cluster.settle(&[0], &cluster.expected(&[0]), TEST_TIMEOUT)?;
    Ok(())
}

/// Ends the second node's server and restarts it while its engine is away, after the first node has
/// noticed if `is_slow`. One of its containers ends in the meantime.
fn restart_without_engine(end: Ending, is_slow: bool) -> anyhow::Result<()> {
    let mut cluster = on_loopback(2)?;
    cluster.node_mut(1).put("gone", &["gone.cluster.test"]);
    cluster.start()?;
    let all = cluster.all();
    let load = query_second_node(&cluster)?;
    let before = cluster.expected(&all);
    end(cluster.node_mut(1))?;
    if is_slow {
        await_held(cluster.node(0), "node2")?;
        pause(WITHDRAWAL_TIME);
    }
    let node = cluster.node_mut(1);
    node.stop_engine();
    node.forget("gone");
    node.start()?;
    // The new process gets its former names from the first node.
    await_held(cluster.node(1), "node2")?;
    pause(WITHDRAWAL_TIME);
    cluster.settle(&all, &before, Duration::ZERO)?;

    cluster.node_mut(1).resume_engine()?;
    cluster.settle(&all, &cluster.expected(&all), TEST_TIMEOUT)?;
    await_ttl(cluster.node(0), &TestCluster::own_name(1), 60)?;
    finish_load(load).with_context(|| cluster.node(0).output())
}

/// Starts a query load on the first node for the second node's name, which must always resolve.
fn query_second_node(cluster: &TestCluster) -> anyhow::Result<LoadGenerator> {
    let bounds = AnswerBounds::exactly(cluster.expected(&cluster.all()));
    start_load(cluster.node(0), vec![TestCluster::own_name(1)], bounds)
}

fn await_ttl(node: &TestNode, name: &str, ttl: u32) -> anyhow::Result<()> {
    let client = DnsClient::udp(node.host().dns);
    eventually(|| {
        let response = node.host().enter(|| client.query(name, RecordType::A))?;
        let record = response.answers.first().context("no answer")?;
        ensure!(record.ttl == ttl, "{record}");
        Ok(())
    })
}
