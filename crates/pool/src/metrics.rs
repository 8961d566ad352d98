//! Figures of pools. They are made for each scrape, so that thousands of pools keep no series
//! in memory, and none outlives its pool.

use prometheus::core::{Collector, Desc};
use prometheus::proto::MetricFamily;
use prometheus::{IntGaugeVec, Opts, Registry};

use crate::pools::PoolRegistry;
use crate::status::TargetState;

/// Collects the figures.
struct PoolCollector {
    /// The pools.
    pools: PoolRegistry,
    /// The families, without series.
    empty: [IntGaugeVec; 2],
}

// === impl Pools ===

impl PoolRegistry {
    /// Registers the figures.
    ///
    /// # Errors
    ///
    /// If they are registered already.
    pub fn register(&self, registry: &Registry) -> prometheus::Result<()> {
        registry.register(Box::new(PoolCollector {
            pools: self.clone(),
            empty: families()?,
        }))
    }
}

// === impl Figures ===

impl Collector for PoolCollector {
    fn desc(&self) -> Vec<&Desc> {
        self.empty.iter().flat_map(Collector::desc).collect()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        let Ok([targets, all_down]) = families() else {
            return Vec::new();
        };
        let (mut families, statuses) = (Vec::new(), self.pools.statuses());
        for pool in &statuses {
            let gauge =
                |state: TargetState| targets.with_label_values(&[&*pool.name, state.as_str()]);
            gauge(TargetState::Up).add(0);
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

/// The families, without series.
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
