//! Tests of how nodes discover each other without seeds.

use portolan_testkit::cluster::TestCluster;
use portolan_testkit::wait::TEST_TIMEOUT;

use super::fixture::on_hosts;

/// Creates a cluster of `count` hosts without seeds.
fn without_seeds(count: usize) -> anyhow::Result<TestCluster> {
    let mut cluster = on_hosts(count)?;
    for node in cluster.nodes_mut() {
        node.settings.seeds.clear();
    }
    Ok(cluster)
}

#[test]
#[ignore = "needs namespaces, ip, iptables"]
fn broadcasts_make_a_cluster() -> anyhow::Result<()> {
    let mut cluster = without_seeds(3)?;
    cluster.start()?;
    Ok(())
}

#[test]
#[ignore = "needs namespaces, ip, iptables"]
fn two_clusters_merge_when_they_discover_each_other() -> anyhow::Result<()> {
    let mut cluster = without_seeds(4)?;
    cluster.network()?.split(2)?;
    for number in cluster.all() {
        cluster.node_mut(number).start()?;
    }
    for half in [[0, 1], [2, 3]] {
        cluster.settle(&half, &cluster.expected(&half), TEST_TIMEOUT)?;
    }
    cluster.network()?.heal()?;
    let all = cluster.all();
    cluster.settle(&all, &cluster.expected(&all), TEST_TIMEOUT)?;
    Ok(())
}
