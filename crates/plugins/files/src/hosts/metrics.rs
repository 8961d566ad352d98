//! Prometheus metrics for hosts files.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::SystemTime;

use parking_lot::Mutex;
use prometheus::{Gauge, IntGauge, IntGaugeVec, Opts, Registry};

/// The metrics of all `hosts` directives. Clones share the same metrics.
#[derive(Clone, Debug)]
pub struct HostsMetrics {
    /// The number of loaded rows per file.
    entries: IntGaugeVec,
    /// The number of skipped lines per file.
    bad_lines: IntGaugeVec,
    /// The modification time of the most recently read file.
    reloaded: Gauge,
    /// The number of directives that use each file. The last one to stop removes the file's series.
    holders: Arc<Mutex<BTreeMap<Arc<str>, usize>>>,
}

/// One directive's contribution to the gauges of one file. Several directives may serve the same
/// file, and the gauges hold the sum. Dropping this removes the contribution.
#[derive(Debug)]
pub(crate) struct HostsFileGauges {
    families: HostsMetrics,
    path: Arc<str>,
    entries: HostsGaugeContribution,
    bad_lines: HostsGaugeContribution,
}

/// One contribution to a gauge whose value is the sum of several.
#[derive(Debug)]
struct HostsGaugeContribution {
    gauge: IntGauge,
    value: i64,
}

impl HostsMetrics {
    /// Creates the metrics and adds them to `registry`.
    ///
    /// # Errors
    ///
    /// Fails if the registry already contains a metric with one of the names.
    pub fn register(registry: &Registry) -> Result<Self, prometheus::Error> {
        let entries = IntGaugeVec::new(
            Opts::new(
                "coredns_hosts_entries",
                "The combined number of entries in hosts and Corefile.",
            ),
            &["hostsfile"],
        )?;
        let bad_lines = IntGaugeVec::new(
            Opts::new(
                "portolan_hosts_bad_lines",
                "Lines of a hosts file that were ignored, wholly or in part.",
            ),
            &["hostsfile"],
        )?;
        let reloaded = Gauge::new(
            "coredns_hosts_reload_timestamp_seconds",
            "The timestamp of the last reload of hosts file.",
        )?;
        registry.register(Box::new(entries.clone()))?;
        registry.register(Box::new(bad_lines.clone()))?;
        registry.register(Box::new(reloaded.clone()))?;
        Ok(Self {
            entries,
            bad_lines,
            reloaded,
            holders: Arc::default(),
        })
    }

    /// Returns a new contribution to the gauges of a file, initially zero.
    pub(crate) fn file(&self, path: Arc<str>) -> HostsFileGauges {
        let mut holders = self.holders.lock();
        *holders.entry(Arc::clone(&path)).or_default() += 1;
        HostsFileGauges {
            families: self.clone(),
            entries: HostsGaugeContribution::new(&self.entries, &path),
            bad_lines: HostsGaugeContribution::new(&self.bad_lines, &path),
            path,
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
    pub(crate) fn set(&mut self, entries: usize, bad_lines: usize) {
        self.entries.set(entries);
        self.bad_lines.set(bad_lines);
    }
}

impl Drop for HostsFileGauges {
    fn drop(&mut self) {
        self.set(0, 0);
        let holders = &self.families.holders;
        let mut holders = holders.lock();
        let Some(count) = holders.get_mut(&self.path) else {
            return;
        };
        *count -= 1;
        if *count == 0 {
            holders.remove(&self.path);
            for family in [&self.families.entries, &self.families.bad_lines] {
                // Removal fails only if the series does not exist.
                let _ = family.remove_label_values(&[&*self.path]);
            }
        }
    }
}

impl HostsGaugeContribution {
    fn new(family: &IntGaugeVec, path: &str) -> Self {
        Self {
            gauge: family.with_label_values(&[path]),
            value: 0,
        }
    }

    fn set(&mut self, value: usize) {
        let value = i64::try_from(value).unwrap_or(i64::MAX);
        self.gauge.add(value - self.value);
        self.value = value;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn directives_with_the_same_file_add_up() {
        let registry = Registry::new();
        let families = HostsMetrics::register(&registry).unwrap();
        let mut one = families.file("/etc/hosts".into());
        let mut two = families.file("/etc/hosts".into());
        one.set(10, 1);
        two.set(5, 0);
        one.set(7, 0);
        assert_eq!(entries(&registry), [12.0]);
        drop(one);
        assert_eq!(entries(&registry), [5.0]);
        drop(two);
        assert_eq!(entries(&registry), [0.0; 0]);
    }

    #[test]
    fn names_can_be_registered_once() {
        let registry = Registry::new();
        HostsMetrics::register(&registry).unwrap();
        assert!(HostsMetrics::register(&registry).is_err());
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
