//! The metrics of server blocks and their directives.

use std::collections::BTreeSet;

use portolan_basic::CounterRegistry;
use portolan_metrics::Metric as _;
use portolan_server::ServerMetrics;
use prometheus::{IntGaugeVec, Registry};

/// The metrics that the server blocks of all configurations share.
pub(crate) struct BlockMetrics {
    /// The counters of small directives such as `acl` and `rewrite`.
    pub(crate) directive_counters: CounterRegistry,
    /// The metrics of blocks with `prometheus`.
    pub(crate) exported: ServerMetrics,
    /// The metrics of blocks without `prometheus`, which only the console shows.
    pub(crate) unexported: ServerMetrics,
    /// The `coredns_plugin_enabled` metric.
    plugin_enabled: IntGaugeVec,
}

/// A directive that is in effect on one listener, as the labels of `coredns_plugin_enabled`.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct EnabledDirective {
    pub(crate) server: String,
    pub(crate) zone: String,
    pub(crate) view: String,
    pub(crate) name: &'static str,
}

impl BlockMetrics {
    /// Registers the metrics other than `exported`, which the server already has.
    pub(super) fn register(exported: ServerMetrics, registry: &Registry) -> anyhow::Result<Self> {
        Ok(Self {
            directive_counters: CounterRegistry::new(registry),
            exported,
            unexported: ServerMetrics::register(&Registry::new())?,
            plugin_enabled: register_plugin_enabled(registry)?,
        })
    }

    /// Replaces the directives that are reported as enabled.
    pub(crate) fn set_enabled(&self, directives: &BTreeSet<EnabledDirective>) {
        self.plugin_enabled.reset();
        for directive in directives {
            let labels = [
                &*directive.server,
                &directive.zone,
                &directive.view,
                directive.name,
            ];
            self.plugin_enabled.with_label_values(&labels).set(1);
        }
    }
}

fn register_plugin_enabled(registry: &Registry) -> prometheus::Result<IntGaugeVec> {
    let help = "Directives in effect, by server, zone and name.";
    let labels = ["server", "zone", "view", "name"];
    IntGaugeVec::declare(registry, ("coredns_plugin_enabled", help, labels))
}
