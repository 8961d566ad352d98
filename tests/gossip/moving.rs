//! Tests of a member whose host gets its address late and later changes it.

use std::net::{IpAddr, Ipv4Addr, TcpListener};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use hickory_proto::rr::RecordType;
use portolan_testkit::client::DnsClient;
use portolan_testkit::cluster::{MemberEntry, NodeSettings, TestCluster};
use portolan_testkit::netns::NetworkNamespace;
use portolan_testkit::wait::{clock, eventually, pause, time_limit};

use super::fixture::on_hosts;

/// The longest time that a member's names may keep an old address.
const UPDATE_DEADLINE: Duration = Duration::from_secs(5);

/// A Corefile that detects the host's addresses.
const COREFILE: &str = "\
.:53 {
    docker-cluster {
        docker_socket DOCKER_SOCKET
        linger 0s
        unknown_action nxdomain
        cluster_enabled true
        cluster_seeds 10.99.0.1
        node_name NODE
    }
    health 127.0.0.1:8080
    ready 127.0.0.1:8080
}
";

/// Replaces the addresses of a host's interface.
fn set_addresses(host: &NetworkNamespace, v4: &str, v6: &str) -> anyhow::Result<()> {
    host.run(
        &["ip", "addr", "flush", "dev", "eth0", "scope", "global"],
        "",
    )?;
    let batch = format!(
        "addr add {v4}/24 brd + dev eth0\nroute replace default via 10.99.0.201\n\
         addr add {v6}/64 dev eth0 nodad\n"
    );
    host.run(&["ip", "-batch", "-"], &batch)?;
    host.run(
        &["ip", "-6", "route", "replace", "default", "dev", "eth0"],
        "",
    )?;
    Ok(())
}

/// Returns the IPv4 and IPv6 addresses that a node gives for `name`.
fn resolve(cluster: &TestCluster, node: usize, name: &str) -> anyhow::Result<Vec<IpAddr>> {
    let host = cluster.node(node).host();
    let mut found = Vec::new();
    for qtype in [RecordType::A, RecordType::AAAA] {
        let response = host.enter(|| DnsClient::udp(host.dns).query(name, qtype))?;
        let data = response.answers.iter().map(|record| &record.data);
        found.extend(data.filter_map(hickory_proto::rr::RData::ip_addr));
    }
    Ok(found)
}

#[test]
#[ignore = "needs namespaces, ip, iptables"]
fn other_members_learn_a_changed_address_timing() -> anyhow::Result<()> {
    let mut cluster = on_hosts(2)?;
    for (number, node) in cluster.nodes_mut().iter_mut().enumerate() {
        node.settings.corefile = Some(COREFILE.replace("NODE", &format!("node{number}")));
    }
    ensure!(COREFILE.contains(NodeSettings::DOCKER_SOCKET));
    let moving = cluster.network()?.namespace(1);
    moving.run(&["ip", "addr", "flush", "dev", "eth0"], "")?;
    for node in cluster.nodes_mut() {
        node.start()?;
    }
    cluster.node(0).await_ready()?;
    cluster.node(1).await_ready()?;
    let name = TestCluster::own_name(1);
    let is_known = |asked: usize, expected: &[IpAddr]| {
        resolve(&cluster, asked, &name).is_ok_and(|found| found == expected)
    };
    let mut gaps = Vec::new();
    for (v4, v6) in [
        ("10.99.0.2", "2001:db8:1::2"),
        ("10.99.0.52", "2001:db8:2::2"),
        ("10.99.0.53", "2001:db8:3::2"),
    ] {
        set_addresses(&moving, v4, v6)?;
        let start = clock();
        let expected: [IpAddr; 2] = [v4.parse()?, v6.parse()?];
        for asked in [1, 0] {
            eventually(|| is_known(asked, &expected).then_some(())).with_context(|| {
                let found = resolve(&cluster, asked, &name);
                format!(
                    "{asked} says {found:?}, not {v4}\n{}",
                    cluster.node(asked).output()
                )
            })?;
        }
        ensure!(
            start.elapsed() < time_limit(UPDATE_DEADLINE),
            "{v4}: {:?}",
            start.elapsed()
        );
        // The name keeps resolving while the member leaves and rejoins at its new address.
        let mut has_gap = false;
        eventually(|| {
            has_gap |= !is_known(0, &expected);
            let mut members = cluster.node(0).members()?;
            members.retain(|member| member.name == "node1" && member.served);
            let has_moved = |member: &MemberEntry| {
                member.complete && member.address == Some(format!("{v4}:7946"))
            };
            ensure!(
                matches!(&*members, [only] if has_moved(only)),
                "{members:?}"
            );
            Ok(())
        })?;
        gaps.extend(has_gap.then_some(v4));
    }
    // The others keep the records of a member that moves for three seconds, which a stall can use
    // up. A fault would leave a gap in both moves.
    ensure!(gaps.len() < 2, "{gaps:?}\n{}", cluster.node(0).output());
    Ok(())
}

#[test]
#[ignore = "needs namespaces, ip, iptables"]
fn each_reason_for_not_joining_yet_is_logged_once_timing() -> anyhow::Result<()> {
    let mut cluster = on_hosts(2)?;
    let late = cluster.network()?.namespace(1);
    late.run(&["ip", "addr", "flush", "dev", "eth0"], "")?;
    let taken = late.enter(|| Ok(TcpListener::bind((Ipv4Addr::UNSPECIFIED, 7946))?))?;
    let node = cluster.node_mut(1);
    node.settings.corefile = Some(COREFILE.replace("NODE", "late"));
    node.start()?;
    node.await_line(&["no member of the cluster yet"])?;
    set_addresses(&late, "10.99.0.2", "2001:db8:1::2")?;
    let count = || {
        let log = cluster.node(1).lines().join("\n");
        log.matches("no member of the cluster yet").count()
    };
    eventually(|| count() >= 2);
    // The node retries every second.
    pause(Duration::from_millis(2_500));
    ensure!(
        count() == 2,
        "no address, no port: {}",
        cluster.node(1).output()
    );
    drop(taken);
    cluster.node(1).await_line(&["Cluster started"]).map(drop)
}
