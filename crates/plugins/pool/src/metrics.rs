//! Prometheus metrics of pools. They are computed on each scrape, so that thousands of pools keep
//! no series in memory and no series outlives its pool.

use prometheus::core::{Collector, Desc};
use prometheus::proto::MetricFamily;
use prometheus::{IntGaugeVec, Opts, Registry};

use crate::pools::PoolRegistry;
use crate::status::TargetHealthState;

/// A Prometheus collector that computes the metrics of all pools on each scrape.
struct PoolMetricsCollector {
    pools: PoolRegistry,
    /// The metric families without any series, which provide the descriptors.
    empty: [IntGaugeVec; 2],
}

impl PoolRegistry {
    /// Registers the pool metrics.
    ///
    /// # Errors
    ///
    /// Fails if they are already registered.
    pub fn register(&self, registry: &Registry) -> prometheus::Result<()> {
        registry.register(Box::new(PoolMetricsCollector {
            pools: self.clone(),
            empty: families()?,
        }))
    }
}

impl Collector for PoolMetricsCollector {
    fn desc(&self) -> Vec<&Desc> {
        self.empty.iter().flat_map(Collector::desc).collect()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        let Ok([targets, all_down]) = families() else {
            return Vec::new();
        };
        let (mut families, statuses) = (Vec::new(), self.pools.statuses());
        for pool in &statuses {
            let gauge = |state: TargetHealthState| {
                targets.with_label_values(&[&*pool.name, state.as_str()])
            };
            gauge(TargetHealthState::Up).add(0);
            for (target, _) in &pool.targets {
                gauge(target.state).inc();
            }
            let gauge = all_down.with_label_values(&[&*pool.name]);
            gauge.set(gauge.get().max(pool.is_all_down.into()));
        }
        for family in [targets, all_down] {
            families.extend(family.collect());
        }
        families
    }
}

/// Creates the metric families, without any series.
fn families() -> prometheus::Result<[IntGaugeVec; 2]> {
    Ok([
        IntGaugeVec::new(
            Opts::new("portolan_pool_targets", "Targets of a pool, by state."),
            &["pool", "state"],
        )?,
        IntGaugeVec::new(
            Opts::new(
                "portolan_pool_all_down",
                "Whether no target of a pool is up.",
            ),
            &["pool"],
        )?,
    ])
}
