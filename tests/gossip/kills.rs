//! A long test that kills members of many small clusters: `just test-long`.

use std::env;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::ensure;
use portolan_testkit::cluster::{TestCluster, TestNode};
use portolan_testkit::wait::{TEST_TIMEOUT, clock, pause};

use super::fixture::binary;

/// The environment variable with the path to another binary to test.
const CHOSEN_BINARY: &str = "PORTOLAN_SOAK_BINARY";

/// The number of clusters. They have two or three members, because memberlist's defect is most
/// likely to affect a small cluster.
const CLUSTERS: usize = 10;

/// The number of times that dead members accumulate and are forgotten.
const ROUNDS: usize = 5;

/// The number of times that one member of each cluster is killed and restarted in a round.
const KILLS_PER_ROUND: usize = 4;

/// The time within which a killed member is declared dead and then forgotten.
const ROUND_TIME: Duration = Duration::from_secs(45);

#[test]
#[ignore = "takes five minutes: just test-long"]
fn two_hundred_kills_cause_no_panic_and_no_wrong_answer() -> anyhow::Result<()> {
    let program = env::var_os(CHOSEN_BINARY).map_or_else(|| binary().to_owned(), PathBuf::from);
    let mut clusters = Vec::new();
    for number in 0..CLUSTERS {
        let mut cluster = TestCluster::on_loopback(&program, 2 + number % 2)?;
        for node in cluster.nodes_mut() {
            node.settings.directives.push("debug".to_owned());
        }
        cluster.start()?;
        clusters.push(cluster);
    }
    let mut wrong = Vec::new();
    for round in 0..ROUNDS {
        for _ in 0..KILLS_PER_ROUND {
            kill_and_restart(&mut clusters, round)?;
        }
        let start = clock();
        while start.elapsed() < ROUND_TIME {
            for cluster in &clusters {
                let all = cluster.all();
                let diff = cluster.answer_diff(&all, &cluster.expected(&all))?;
                wrong.extend((!diff.is_match()).then(|| diff.to_string()));
            }
            pause(Duration::from_millis(500));
        }
    }

    let nodes: Vec<&TestNode> = clusters.iter().flat_map(TestCluster::nodes).collect();
    let lines: Vec<String> = nodes.iter().flat_map(|node| node.lines()).collect();
    let count = |text: &str| lines.iter().filter(|line| line.contains(text)).count();
    let kills = CLUSTERS * ROUNDS * KILLS_PER_ROUND;
    let panics = count("panic: ");
    let renewals = count("forgot dead members");
    let rejoins = count("Cluster started") - nodes.len() - kills;
    println!(
        "{kills} kills: {panics} panics, {rejoins} rejoins, {} wrong answers, {renewals} renewals",
        wrong.len()
    );
    ensure!(
        panics == 0 && rejoins == 0 && wrong.is_empty(),
        "{wrong:#?}"
    );
    ensure!(
        renewals >= CLUSTERS * ROUNDS,
        "dead members are not forgotten"
    );
    Ok(())
}

/// Kills and restarts the member whose turn it is in each cluster, and waits until all names are
/// served again.
fn kill_and_restart(clusters: &mut [TestCluster], round: usize) -> anyhow::Result<()> {
    for cluster in &mut *clusters {
        let node = cluster.node_mut(round % cluster.nodes().len());
        node.kill()?;
        node.start()?;
    }
    for cluster in clusters {
        cluster.nodes().iter().try_for_each(TestNode::await_ready)?;
        let all = cluster.all();
        cluster.settle(&all, &cluster.expected(&all), TEST_TIMEOUT)?;
    }
    Ok(())
}
