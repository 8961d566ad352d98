//! Clusters to be tested, and how long they may take.

use std::path::Path;
use std::time::Duration;

use portolan_testkit::cluster::DurationSeries;
use portolan_testkit::cluster::TestCluster;
use portolan_testkit::netns;

use crate::support::needs;
use crate::support::needs_root;
use crate::support::skip;

/// How long a name may take to come or go everywhere before a test gives up.
pub(super) const CONVERGENCE_TIMEOUT: Duration = Duration::from_secs(10);

/// How long it may take until a node that says nothing is given up.
pub(super) const DETECTION_TIMEOUT: Duration = Duration::from_secs(25);

/// Longer than members wait between two full comparisons with another.
pub(super) const FULL_EXCHANGE_WAIT: Duration = Duration::from_secs(17);

/// Nodes on loopback addresses.
pub(super) fn on_loopback(count: usize) -> anyhow::Result<TestCluster> {
    TestCluster::on_loopback(binary(), count)
}

/// Nodes with a host each; nothing where that cannot be had, which is said.
pub(super) fn on_hosts(count: usize) -> anyhow::Result<Option<TestCluster>> {
    if !needs(&["ip", "iptables-restore"]) || !needs_root() {
        return Ok(None);
    }
    if let Err(reason) = netns::check() {
        skip(&format!("needs networks: {reason:#}"));
        return Ok(None);
    }
    TestCluster::on_hosts(binary(), count).map(Some)
}

/// The binary under test.
pub(super) fn binary() -> &'static Path {
    Path::new(env!("CARGO_BIN_EXE_portolan"))
}

/// Says how long something took.
#[expect(clippy::print_stderr, reason = "figures are for people")]
pub(super) fn report(what: &str, series: &DurationSeries) {
    eprintln!("{what}: {series}");
}
