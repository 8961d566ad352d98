//! Constructors and timeouts for test clusters.

use std::path::Path;
use std::time::Duration;

use portolan_testkit::cluster::{DurationSeries, TestCluster};

/// A wait that is longer than the interval between two full state exchanges.
pub(super) const FULL_EXCHANGE_WAIT: Duration = Duration::from_secs(17);

/// Creates a cluster of `count` nodes on loopback addresses.
pub(super) fn on_loopback(count: usize) -> anyhow::Result<TestCluster> {
    TestCluster::on_loopback(binary(), count)
}

/// Creates a cluster with one network namespace per node.
pub(super) fn on_hosts(count: usize) -> anyhow::Result<TestCluster> {
    TestCluster::on_hosts(binary(), count)
}

/// Returns the path of the binary under test.
pub(super) fn binary() -> &'static Path {
    Path::new(env!("CARGO_BIN_EXE_portolan"))
}

/// Prints a series of measured durations.
#[expect(clippy::print_stderr, reason = "figures are for people")]
pub(super) fn report(what: &str, series: &DurationSeries) {
    eprintln!("{what}: {series}");
}
