//! Tests with a typical first Corefile for a cluster.

use std::net::Ipv4Addr;

use portolan_testkit::cluster::{NodeSettings, TestCluster};
use portolan_testkit::wait::TEST_TIMEOUT;

use super::fixture::on_hosts;

/// The Corefile. `SEEDS` is replaced with the two other nodes, `NAME` with the node name, and
/// `UPSTREAM` with unused addresses.
const COREFILE: &str = "\
.:54 {
    docker-cluster {
        docker_socket DOCKER_SOCKET
        host_ip HOST_IP
        label coredns.host.name
        label joyride.host.name
        ttl 60

        # Clustering via memberlist (SWIM protocol)
        cluster_enabled true
        cluster_port 7946
        cluster_seeds SEEDS
        node_name NAME

        fallthrough
    }

    forward . UPSTREAM
    errors
    health :8080
    prometheus :9153
    cache 300
}
";

/// Creates three nodes that use `COREFILE`.
fn cluster() -> anyhow::Result<TestCluster> {
    let mut cluster = on_hosts(3)?;
    for number in cluster.all() {
        let seeds: Vec<String> = cluster
            .all_but(number)
            .into_iter()
            .map(|other| cluster.node(other).seed())
            .collect();
        let addresses = [
            cluster.network()?.address(198),
            cluster.network()?.address(199),
        ];
        let upstreams = addresses.map(|ip: Ipv4Addr| ip.to_string()).join(" ");
        let corefile = COREFILE
            .replace("SEEDS", &seeds.join(","))
            .replace("NAME", &format!("coredns-node-{}", number + 1))
            .replace("UPSTREAM", &upstreams);
        let node = cluster.node_mut(number);
        node.settings = NodeSettings {
            corefile: Some(corefile),
            ..node.settings.clone()
        };
        node.move_to(54)?;
    }
    Ok(cluster)
}

#[test]
#[ignore = "needs namespaces, ip, iptables"]
fn typical_corefile_forms_a_cluster() -> anyhow::Result<()> {
    let mut cluster = cluster()?;
    for number in cluster.all() {
        cluster.node_mut(number).start()?;
    }
    let all = cluster.all();
    for number in cluster.all() {
        let host_ip = cluster.node(number).settings.host_ip;
        cluster.await_propagation(
            &all,
            &TestCluster::own_name(number),
            &[host_ip],
            TEST_TIMEOUT,
        )?;
    }
    // Two nodes provide a name, and then one removes it.
    for number in [0, 1] {
        cluster.node_mut(number).run("both", &["both.ilude.com"]);
    }
    cluster.settle(&all, &cluster.expected(&all), TEST_TIMEOUT)?;
    cluster.node_mut(0).destroy("both");
    cluster.settle(&all, &cluster.expected(&all), TEST_TIMEOUT)?;
    Ok(())
}
