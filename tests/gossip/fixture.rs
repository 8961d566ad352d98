//! Constructors, timeouts and checks for test clusters.

use std::fs;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use portolan_testkit::client::{LoadGenerator, LoadPlan};
use portolan_testkit::cluster::{AnswerBounds, DurationSeries, TestCluster, TestNode};
use portolan_testkit::wait::{TEST_TIMEOUT, eventually};
use serde_json::Value;
use tempfile::TempDir;

use crate::cli::fixture::{CommandOutput, run};

/// A wait that is longer than the interval between two full state exchanges.
pub(super) const FULL_EXCHANGE_WAIT: Duration = Duration::from_secs(17);

/// A value of `cluster_dead_hold` that is much longer than any stall, and shorter than the time
/// for which tests wait.
pub(super) const LONG_HOLD: &str = "20s";

/// The rate of a query load, in queries per second.
const LOAD_RATE: u32 = 100;

/// Creates a cluster of `count` nodes on loopback addresses.
pub(super) fn on_loopback(count: usize) -> anyhow::Result<TestCluster> {
    TestCluster::on_loopback(binary(), count)
}

/// Creates a cluster with one network namespace per node.
pub(super) fn on_hosts(count: usize) -> anyhow::Result<TestCluster> {
    TestCluster::on_hosts(binary(), count)
}

/// Creates hosts with a secret and state directories, whose only seed is the first.
pub(super) fn with_one_seed(count: usize) -> anyhow::Result<(TestCluster, TempDir)> {
    let mut cluster = on_hosts(count)?;
    for TestNode { settings, .. } in cluster.nodes_mut() {
        settings.seeds.truncate(1);
        settings.set("CLUSTER_SECRET", "0123456789abcdef");
    }
    with_state(cluster)
}

/// Gives each node a state directory below the one that is returned.
pub(super) fn with_state(mut cluster: TestCluster) -> anyhow::Result<(TestCluster, TempDir)> {
    let state = TempDir::new()?;
    for TestNode { settings, .. } in cluster.nodes_mut() {
        settings.set(
            "STATE_DIRECTORY",
            &state.path().join(&settings.name).to_string_lossy(),
        );
    }
    Ok((cluster, state))
}

/// Gives all nodes the same seeds.
pub(super) fn set_seeds(cluster: &mut TestCluster, seeds: &[&str]) {
    for node in cluster.nodes_mut() {
        node.settings.seeds = seeds.iter().map(|&seed| seed.to_owned()).collect();
    }
}

/// Waits until `node` has stored the host `other` in its directory below `state`.
pub(super) fn await_stored_host(state: &Path, node: &TestNode, other: &str) -> anyhow::Result<()> {
    let file = state
        .join(&node.settings.name)
        .join("recovery/cluster-7946.hosts");
    eventually(|| {
        ensure!(fs::read_to_string(&file)?.contains(other));
        Ok(())
    })
}

/// Waits until `node` lists its own address, and returns it.
pub(super) fn advertised_address(node: &TestNode) -> anyhow::Result<String> {
    eventually(|| {
        let own = node.members()?.into_iter().next();
        own.and_then(|member| member.address)
            .context("the member has no address")
    })
}

pub(super) fn command(node: &TestNode, line: &str) -> anyhow::Result<CommandOutput> {
    let arguments: Vec<_> = line.split(' ').collect();
    node.host().enter(|| run(&arguments, &[]))
}

pub(super) fn await_status(cluster: &TestCluster, at: &[usize], words: &str) -> anyhow::Result<()> {
    for node in at.iter().map(|number| cluster.node(*number)) {
        eventually(|| {
            let (_, status) = node.get("/api/v1/status")?;
            ensure!(status.contains(words), "no {words:?} in {status}");
            Ok(())
        })
        .with_context(|| node.output())?;
    }
    Ok(())
}

/// Starts a container on each of the `running` hosts, and waits until all have exactly their names.
pub(super) fn share_new_name(
    cluster: &mut TestCluster,
    running: &[usize],
    name: &str,
) -> anyhow::Result<()> {
    for number in running {
        cluster.node(*number).await_ready()?;
        cluster
            .node_mut(*number)
            .run(name, &[&format!("{name}.cluster.test")]);
    }
    cluster
        .settle(running, &cluster.expected(running), TEST_TIMEOUT)
        .map(drop)
}

/// Sets `cluster_dead_hold` on all nodes.
///
/// A node that a busy machine stalls for four seconds can be declared dead. Its names then stay
/// until it has refuted that, so a test that requires a name to resolve at all times needs this.
pub(super) fn with_dead_hold(mut cluster: TestCluster, hold: &str) -> TestCluster {
    for node in cluster.nodes_mut() {
        node.settings.set("CLUSTER_DEAD_HOLD", hold);
    }
    cluster
}

/// Waits until `node` lists a member called `name` whose names it holds.
pub(super) fn await_held(node: &TestNode, name: &str) -> anyhow::Result<()> {
    eventually(|| {
        let members: Vec<Value> = serde_json::from_str(&node.get("/members")?.1)?;
        let is_held = |member: &Value| member["name"] == name && member["held"] == true;
        ensure!(members.iter().any(is_held), "{members:?}");
        Ok(())
    })
    .with_context(|| node.output())
}

/// Queries `node` for `names` in turn until [`finish_load`] is called.
pub(super) fn start_load(
    node: &TestNode,
    names: Vec<String>,
    bounds: AnswerBounds,
) -> anyhow::Result<LoadGenerator> {
    let plan = LoadPlan {
        names,
        ..LoadPlan::new("", LOAD_RATE, Duration::from_mins(5))
    };
    let load = node.load(&plan, move |name, answer| bounds.check(name, answer))?;
    await_queries(&load)?;
    Ok(load)
}

/// Sends a few more queries, and checks that all queries of the load got correct answers.
pub(super) fn finish_load(load: LoadGenerator) -> anyhow::Result<()> {
    await_queries(&load)?;
    load.stop().ensure_all_correct(1)
}

/// Returns the path of the binary under test.
pub(super) fn binary() -> &'static Path {
    Path::new(env!("CARGO_BIN_EXE_portolan"))
}

/// Prints a series of measured durations.
pub(super) fn report(what: &str, series: &DurationSeries) {
    eprintln!("{what}: {series}");
}

/// Waits until the load has sent 25 more queries.
fn await_queries(load: &LoadGenerator) -> anyhow::Result<()> {
    let wanted = load.sent() + 25;
    ensure!(eventually(|| load.sent() >= wanted), "the load has ended");
    Ok(())
}
