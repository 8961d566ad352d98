//! Tests of container churn across the cluster. In a Joyride cluster of five or more nodes, the
//! names of stopped containers come back permanently.

use std::time::Duration;

use portolan_testkit::cluster::{ContainerChurn, DurationSeries, TestCluster};
use portolan_testkit::wait::{TEST_TIMEOUT, pause};

use super::fixture::{
    FULL_EXCHANGE_WAIT, LONG_HOLD, on_hosts, on_loopback, report, with_dead_hold,
};

/// The number of container changes per second.
const RATE: u32 = 40;

/// Makes `changes` random container changes, then checks that the answers converge and stay
/// correct.
fn stays_right(cluster: &mut TestCluster, changes: u32) -> anyhow::Result<()> {
    let mut churn = ContainerChurn::new(u64::from(changes), 40);
    for _ in 0..changes {
        churn.step(cluster);
        pause(Duration::from_secs(1) / RATE);
    }
    let all = cluster.all();
    let expected = cluster.expected(&all);
    let mut series = DurationSeries::default();
    series.add(cluster.settle(&all, &expected, TEST_TIMEOUT)?);
    report(&format!("after {changes} changes"), &series);
    pause(FULL_EXCHANGE_WAIT);
    cluster.settle(&all, &expected, Duration::ZERO)?;
    Ok(())
}

#[test]
fn stopped_containers_never_come_back() -> anyhow::Result<()> {
    let mut cluster = with_dead_hold(on_loopback(6)?, LONG_HOLD);
    cluster.start()?;
    stays_right(&mut cluster, 200)
}

#[test]
#[ignore = "needs namespaces, ip, iptables"]
fn lost_packets_lose_no_name_and_bring_none_back() -> anyhow::Result<()> {
    let mut cluster = with_dead_hold(on_hosts(6)?, LONG_HOLD);
    cluster.network()?.lose(0.02)?;
    cluster.start()?;
    stays_right(&mut cluster, 200)
}
