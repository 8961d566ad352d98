//! Prometheus metrics for hosts files.

use std::time::SystemTime;

use portolan_metrics::{GaugeShare, HeldGauge, HeldGaugeVec, metrics};
use prometheus::Gauge;

metrics! {
    /// The metrics of all `hosts` directives. Clones share the same metrics.
    #[derive(Clone, Debug)]
    pub struct HostsMetrics {
        entries: HeldGaugeVec = (
            "coredns_hosts_entries",
            "The combined number of entries in hosts and Corefile.",
            ["hostsfile"],
        ),
        bad_lines: HeldGaugeVec = (
            "portolan_hosts_bad_lines",
            "Lines of a hosts file that were ignored, wholly or in part.",
            ["hostsfile"],
        ),
        reloaded: Gauge = (
            "coredns_hosts_reload_timestamp_seconds",
            "The timestamp of the last reload of hosts file.",
        ),
    }
}

/// One directive's contribution to the gauges of one file. Several directives may serve the same
/// file, and the gauges hold the sum. Dropping this removes the contribution.
#[derive(Debug)]
pub(crate) struct HostsFileGauges {
    entries: GaugeShare,
    bad_lines: GaugeShare,
    _series: [HeldGauge; 2],
}

impl HostsMetrics {
    /// Returns a new contribution to the gauges of a file, initially zero.
    pub(crate) fn file(&self, path: &str) -> HostsFileGauges {
        let entries = self.entries.hold(&[path]);
        let bad_lines = self.bad_lines.hold(&[path]);
        HostsFileGauges {
            entries: GaugeShare::new(entries.gauge()),
            bad_lines: GaugeShare::new(bad_lines.gauge()),
            _series: [entries, bad_lines],
        }
    }

    /// Records the modification time of a file that was read.
    pub(crate) fn record_reload(&self, modified: SystemTime) {
        if let Ok(age) = modified.duration_since(SystemTime::UNIX_EPOCH) {
            self.reloaded.set(age.as_secs_f64());
        }
    }
}

impl HostsFileGauges {
    /// Sets the counts from the latest read of the file.
    pub(crate) fn set(&self, entries: usize, bad_lines: usize) {
        self.entries.set(entries);
        self.bad_lines.set(bad_lines);
    }
}

#[cfg(test)]
mod tests {
    use prometheus::Registry;

    use super::*;

    #[test]
    fn directives_with_the_same_file_add_up() {
        let registry = Registry::new();
        let families = HostsMetrics::register(&registry).unwrap();
        let one = families.file("/etc/hosts");
        let two = families.file("/etc/hosts");
        one.set(10, 1);
        two.set(5, 0);
        one.set(7, 0);
        assert_eq!(entries(&registry), [12.0]);
        drop(one);
        assert_eq!(entries(&registry), [5.0]);
        drop(two);
        assert_eq!(entries(&registry), [0.0; 0]);
    }

    /// Returns the values of `coredns_hosts_entries`.
    fn entries(registry: &Registry) -> Vec<f64> {
        registry
            .gather()
            .iter()
            .filter(|family| family.name() == "coredns_hosts_entries")
            .flat_map(|family| family.get_metric())
            .map(|metric| metric.get_gauge().get_value())
            .collect()
    }
}
