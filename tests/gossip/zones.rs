//! Tests that all members use the same serial for the same zone contents, so that secondaries can
//! use any of them.

use anyhow::{Context as _, ensure};
use portolan_testkit::cluster::TestCluster;
use portolan_testkit::wait::{TEST_TIMEOUT, eventually};

use super::fixture::on_loopback;

/// Waits until the members in `at` have the same serial, greater than `above`, and returns it.
pub(super) fn agreed(cluster: &TestCluster, at: &[usize], above: f64) -> anyhow::Result<f64> {
    let serial = |number| {
        let node = cluster.node(number);
        let zone = "zone=\"cluster.test.\"";
        node.metric("portolan_zone_serial", &[zone]).ok()
    };
    let agreed = || {
        let serials: Vec<f64> = at.iter().copied().map(serial).collect::<Option<_>>()?;
        let first = *serials.first()?;
        (first > above && serials.iter().all(|it| it.total_cmp(&first).is_eq())).then_some(first)
    };
    eventually(agreed).with_context(|| {
        let serials: Vec<_> = at.iter().copied().map(serial).collect();
        format!("{serials:?} above {above}")
    })
}

#[test]
fn members_use_the_same_serial_for_the_same_contents() -> anyhow::Result<()> {
    let mut cluster = on_loopback(3)?;
    for node in cluster.nodes_mut() {
        node.settings
            .directives
            .push("zone cluster.test".to_owned());
    }
    cluster.start()?;
    let all = cluster.all();
    let mut serial = agreed(&cluster, &all, 0.0)?;
    for round in 0..6 {
        // Two members change at once, and each sees its own change first.
        for number in [round % 3, (round + 1) % 3] {
            let name = format!("round{round}-{number}.cluster.test");
            cluster.node_mut(number).run(&name, &[&name]);
        }
        cluster.settle(&all, &cluster.expected(&all), TEST_TIMEOUT)?;
        serial = agreed(&cluster, &all, serial)?;
    }
    // A restarted member adopts the others' serial.
    cluster.node_mut(1).kill()?;
    cluster.node_mut(1).start()?;
    cluster.node(1).await_ready()?;
    cluster.node_mut(1).run("more", &["more.cluster.test"]);
    cluster.settle(&all, &cluster.expected(&all), TEST_TIMEOUT)?;
    agreed(&cluster, &all, serial)?;
    for node in cluster.nodes() {
        let output = node.output();
        ensure!(
            !output.contains("members have different contents"),
            "{output}"
        );
    }
    Ok(())
}
