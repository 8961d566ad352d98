//! Tests a rolling restart of all nodes under a query load.

use anyhow::ensure;
use portolan_testkit::cluster::restart_all;

use super::fixture::{LONG_HOLD, on_loopback, report, with_dead_hold};

/// The query rate at each node, in queries per second.
const RATE: u32 = 50;

#[test]
#[ignore = "needs idle-cores"]
fn a_rolling_restart_loses_no_query_and_answers_none_wrongly() -> anyhow::Result<()> {
    let mut cluster = with_dead_hold(on_loopback(5)?, LONG_HOLD);
    for number in cluster.all() {
        let node = cluster.node_mut(number);
        for container in 0..5 {
            node.put(
                &format!("c{container}"),
                &[&format!("c{container}-{number}.cluster.test")],
            );
        }
        // One name that all nodes share, and one for each pair.
        node.put("all", &["all.cluster.test"]);
        node.put("pair", &[&format!("pair{}.cluster.test", number / 2)]);
    }
    cluster.start()?;
    let rolled = restart_all(&mut cluster, RATE)?;
    report("restarted", &rolled.restarts);
    report("settled", &rolled.settled);
    ensure!(rolled.sent > 1_000, "{} queries", rolled.sent);
    ensure!(
        rolled.lost == 0 && rolled.wrong.is_empty(),
        "{} of {} lost, wrong: {:#?}",
        rolled.lost,
        rolled.sent,
        rolled.wrong
    );
    Ok(())
}
