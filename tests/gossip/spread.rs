//! Tests of how quickly names are added and removed across the cluster.

use std::time::Duration;

use anyhow::ensure;
use portolan_testkit::cluster::{DurationSeries, ExpectedRecords, MemberEntry, TestCluster};
use portolan_testkit::wait::{TEST_TIMEOUT, clock, eventually, pause, time_limit};

use super::fixture::{LONG_HOLD, on_loopback, report, with_dead_hold};

/// The number of names on the node with many names.
const MANY: usize = 10_000;

/// Starts and stops a container on each node in turn, and checks that its name appears on all nodes
/// and disappears again within `limit`.
fn names_come_and_go(nodes: usize, rounds: usize, limit: Duration) -> anyhow::Result<()> {
    let mut cluster = with_dead_hold(on_loopback(nodes)?, LONG_HOLD);
    let mut joined = DurationSeries::default();
    joined.add(cluster.start()?);
    report("joined", &joined);
    let all = cluster.all();
    let mut added = DurationSeries::default();
    let mut removed = DurationSeries::default();
    for round in 0..rounds {
        let number = round % nodes;
        let name = format!("round{round}.cluster.test");
        cluster.node_mut(number).run(&name, &[&name]);
        let host_ip = cluster.node(number).settings.host_ip;
        let times = cluster.await_propagation(&all, &name, &[host_ip], TEST_TIMEOUT)?;
        added.extend(times.into_iter().max());
        // Consecutive changes are batched; pause to measure them individually.
        pause(Duration::from_millis(50));
        cluster.node_mut(number).destroy(&name);
        let times = cluster.await_propagation(&all, &name, &[], TEST_TIMEOUT)?;
        removed.extend(times.into_iter().max());
    }
    report(&format!("{nodes} nodes, added"), &added);
    report(&format!("{nodes} nodes, removed"), &removed);
    let worst = added.worst().max(removed.worst());
    ensure!(worst < time_limit(limit), "{worst:?}");
    cluster.settle(&all, &cluster.expected(&all), Duration::ZERO)?;
    Ok(())
}

#[test]
#[ignore = "needs idle-cores"]
fn timing_a_name_comes_and_goes_at_3_nodes() -> anyhow::Result<()> {
    names_come_and_go(3, 9, Duration::from_secs(1))
}

#[test]
#[ignore = "needs idle-cores"]
fn timing_a_name_comes_and_goes_at_10_nodes() -> anyhow::Result<()> {
    names_come_and_go(10, 6, Duration::from_secs(2))
}

#[test]
#[ignore = "needs idle-cores"]
fn timing_a_name_comes_and_goes_at_30_nodes() -> anyhow::Result<()> {
    names_come_and_go(30, 3, Duration::from_secs(5))
}

#[test]
#[ignore = "needs idle-cores"]
fn timing_a_node_with_10000_names_shares_them_all() -> anyhow::Result<()> {
    let mut cluster = with_dead_hold(on_loopback(10)?, LONG_HOLD);
    cluster.start()?;
    let origin = cluster.node_mut(0);
    origin.stop_engine();
    for number in 0..MANY {
        let name = format!("many{number}.cluster.test");
        origin.put(&name, &[&name]);
    }
    origin.resume_engine()?;
    let sample = sample(&cluster);
    cluster.settle(&[0], &sample, TEST_TIMEOUT)?;
    let start = clock();
    cluster.settle(&cluster.all_but(0), &sample, TEST_TIMEOUT)?;
    let mut series = DurationSeries::default();
    series.add(start.elapsed());
    report("10,000 names to 9 other nodes", &series);
    ensure!(
        series.worst() < time_limit(Duration::from_secs(5)),
        "{series}"
    );
    let all = cluster.all();
    cluster.settle(&[9], &cluster.expected(&all), TEST_TIMEOUT)?;
    for node in cluster.nodes() {
        eventually(|| {
            let members = node.members()?;
            let has_all = |member: &MemberEntry| member.served && member.records > MANY as u64;
            ensure!(members.iter().any(has_all), "{members:?}");
            Ok(())
        })?;
    }
    Ok(())
}

/// Returns the expected answers for every hundredth of the many names.
fn sample(cluster: &TestCluster) -> ExpectedRecords {
    let mut sample = ExpectedRecords::default();
    for number in (0..MANY).step_by(100).chain([MANY - 1]) {
        let name = format!("many{number}.cluster.test");
        sample.add(&name, cluster.node(0).settings.host_ip);
    }
    sample
}
