//! Tests of full and partial network partitions.

use std::time::Duration;

use portolan_testkit::cluster::{DurationSeries, TestCluster};
use portolan_testkit::wait::{TEST_TIMEOUT, clock, pause};

use super::fixture::{LONG_HOLD, on_hosts, report, with_dead_hold};

#[test]
#[ignore = "needs namespaces, ip, iptables"]
fn a_partition_of_20_seconds_heals() -> anyhow::Result<()> {
    let mut cluster = on_hosts(3)?;
    cluster.start()?;
    let start = clock();
    cluster.network()?.split(1)?;
    // Each side serves its own changes and withdraws the other side's names.
    cluster.node_mut(0).run("left", &["left.cluster.test"]);
    cluster.node_mut(1).run("right", &["right.cluster.test"]);
    cluster.node_mut(2).destroy("self");
    cluster.settle(&[0], &cluster.expected(&[0]), TEST_TIMEOUT)?;
    cluster.settle(&[1, 2], &cluster.expected(&[1, 2]), TEST_TIMEOUT)?;
    pause(Duration::from_secs(20).saturating_sub(start.elapsed()));
    cluster.network()?.heal()?;
    let all = cluster.all();
    let mut series = DurationSeries::default();
    series.add(cluster.settle(&all, &cluster.expected(&all), TEST_TIMEOUT)?);
    report("healed", &series);
    Ok(())
}

#[test]
#[ignore = "needs namespaces, ip, iptables"]
fn nodes_without_a_direct_link_sync_through_others() -> anyhow::Result<()> {
    let mut cluster = with_dead_hold(on_hosts(3)?, LONG_HOLD);
    cluster.start()?;
    let all = cluster.all();
    let mut series = DurationSeries::default();
    for (round, is_mutual) in [(0, false), (1, true)] {
        let network = cluster.network()?;
        if is_mutual {
            network.cut(0, 1)?;
        } else {
            network.block(0, 1)?;
        }
        // Run long enough that a node without indirect probes would be declared dead.
        for step in 0..6 {
            let name = format!("new{round}-{step}.cluster.test");
            cluster.node_mut(step % 2).run(&name, &[&name]);
            series.add(cluster.settle(&all, &cluster.expected(&all), TEST_TIMEOUT)?);
            pause(Duration::from_secs(1));
        }
        cluster.network()?.heal()?;
    }
    report("through others", &series);
    cluster.node_mut(0).destroy("self");
    cluster.await_propagation(&all, &TestCluster::own_name(0), &[], TEST_TIMEOUT)?;
    Ok(())
}
