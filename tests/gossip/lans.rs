//! Tests of broadcast discovery on a network that is not on the default route.

use std::net::Ipv4Addr;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use portolan_testkit::cluster::{TestCluster, TestNode};
use portolan_testkit::netns::NetworkNamespace;
use portolan_testkit::wait::pause;

use super::fixture::on_hosts;

/// Host setups: a description, and `ip` commands that add other interfaces and routes.
const HOSTS: [(&str, &str); 2] = [
    ("no default route", ""),
    (
        "the default route on another card",
        "link add vpn0 type veth peer name far\nlink set far up\nlink set vpn0 up\n\
         addr add 10.8.0.2/24 dev vpn0\nroute add default dev vpn0\n",
    ),
];

/// The log message for a failed broadcast.
const BROADCAST_ERROR: &str = "cannot broadcast to members";

/// Returns a node's log lines that contain `BROADCAST_ERROR`.
fn broadcast_errors(node: &TestNode) -> Vec<String> {
    let mut lines = node.lines();
    lines.retain(|line| line.contains(BROADCAST_ERROR));
    lines
}

/// Assigns `ip` to a host without a broadcast address, then runs the `ip` commands in `others`.
fn readdress(host: &NetworkNamespace, ip: Ipv4Addr, others: &str) -> anyhow::Result<()> {
    let batch = format!("addr flush dev eth0\naddr add {ip}/24 dev eth0\n{others}");
    host.run(&["ip", "-batch", "-"], &batch).map(drop)
}

/// Creates two nodes without seeds.
fn without_seeds(others: &str) -> anyhow::Result<TestCluster> {
    let mut cluster = on_hosts(2)?;
    for number in cluster.all() {
        let network = cluster.network()?;
        let ip = network.address(number);
        readdress(&network.namespace(number), ip, others)?;
        let settings = &mut cluster.node_mut(number).settings;
        settings.host_ip = ip;
        settings.seeds.clear();
    }
    Ok(cluster)
}

#[test]
#[ignore = "needs namespaces, ip, iptables"]
fn members_of_one_network_find_each_other_whatever_the_default_route() -> anyhow::Result<()> {
    for (what, others) in HOSTS {
        let mut cluster = without_seeds(others)?;
        cluster.start().with_context(|| what)?;
        for node in cluster.nodes() {
            ensure!(
                broadcast_errors(node).is_empty(),
                "{what}: {}",
                node.output()
            );
        }
    }
    Ok(())
}

#[test]
#[ignore = "needs namespaces, ip, iptables"]
fn broadcast_failure_is_logged_once() -> anyhow::Result<()> {
    let mut cluster = without_seeds("route add default dev eth0\n")?;
    let host = cluster.network()?.namespace(0);
    let closed = "iptables -A OUTPUT -d 10.99.0.255 -j DROP";
    host.run(&closed.split(' ').collect::<Vec<_>>(), "")?;
    let node = cluster.node_mut(0);
    node.start()?;
    node.await_line(&["WARN", BROADCAST_ERROR, "10.99.0.255:8889"])?;
    // Wait for several attempts.
    pause(Duration::from_secs(6));
    ensure!(broadcast_errors(node).len() == 1, "{}", node.output());
    Ok(())
}
