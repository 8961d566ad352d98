//! Tests that one cause is shown as one problem, while the JSON and the metrics keep each of its codes.

use anyhow::{Context as _, ensure};
use portolan_testkit::cluster::TestNode;
use portolan_testkit::wait::eventually;
use serde_json::Value;

use super::fixture::{await_stored_host, command, with_one_seed};

#[test]
#[ignore = "needs namespaces, ip, iptables"]
fn a_wrong_secret_is_one_problem() -> anyhow::Result<()> {
    let (mut cluster, _state) = with_one_seed(2)?;
    let stranger = &mut cluster.node_mut(1).settings;
    stranger.set("CLUSTER_SECRET", "fedcba9876543210");
    cluster
        .nodes_mut()
        .iter_mut()
        .try_for_each(TestNode::start)?;
    for node in cluster.nodes() {
        await_one_problem(node, "alone", "member_refused")?;
    }
    Ok(())
}

#[test]
#[ignore = "needs namespaces, ip, iptables"]
fn an_absent_seed_is_one_problem() -> anyhow::Result<()> {
    let (mut cluster, state) = with_one_seed(3)?;
    cluster.start()?;
    for other in ["node1", "node3"] {
        await_stored_host(state.path(), cluster.node(1), other)?;
    }
    // A running member could tell a restarted one that the seed is alive, which leads to `member_failed`.
    for node in cluster.nodes_mut() {
        node.stop()?;
    }
    cluster.node_mut(2).start()?;
    // A member that starts tries its seed at once.
    cluster.node_mut(1).start()?;
    await_one_problem(cluster.node(1), "member_missing", "seed_unreachable")
}

/// Waits until `node` has a problem with each of the two codes, and `status` prints only the first.
fn await_one_problem(node: &TestNode, shown: &str, duplicate: &str) -> anyhow::Result<()> {
    eventually(|| {
        let status: Value = serde_json::from_str(&command(node, "status --json")?.stdout)?;
        let problems = status["problems"].as_array().context("no problems")?;
        let text = command(node, "status")?.stdout;
        for code in [shown, duplicate] {
            let problem = problems
                .iter()
                .find(|problem| problem["code"] == code)
                .with_context(|| format!("no {code} in {status}"))?;
            let title = problem["title"].as_str().context("no title")?;
            ensure!(text.contains(title) == (code == shown), "{code}: {text}");
            ensure!(
                (problem["duplicate"] == true) == (code == duplicate),
                "{status}"
            );
            let label = format!("code=\"{code}\"");
            ensure!(node.metric("portolan_problems", &[&label])? > 0.0);
        }
        Ok(())
    })
    .with_context(|| node.output())
}
