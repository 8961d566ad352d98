//! Figures of pools. They are made for each scrape, so that thousands of pools keep no series
//! in memory, and none outlives its pool.

use prometheus::core::{Collector, Desc};
use prometheus::proto::MetricFamily;
use prometheus::{IntGaugeVec, Opts, Registry};

use crate::pools::Pools;
use crate::status::State;

/// Collects the figures.
struct Figures {
    /// The pools.
    pools: Pools,
    /// The families, without series.
    empty: [IntGaugeVec; 2],
}

// === impl Pools ===

impl Pools {
    /// Registers the figures.
    ///
    /// # Errors
    ///
    /// If they are registered already.
    pub fn register(&self, registry: &Registry) -> prometheus::Result<()> {
        registry.register(Box::new(Figures {
            pools: self.clone(),
            empty: families()?,
        }))
    }
}

// === impl Figures ===

impl Collector for Figures {
    fn desc(&self) -> Vec<&Desc> {
        self.empty.iter().flat_map(Collector::desc).collect()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        let Ok([targets, all_down]) = families() else {
            return Vec::new();
        };
        let (mut families, statuses) = (Vec::new(), self.pools.statuses());
        for pool in &statuses {
            let gauge = |state: State| targets.with_label_values(&[&*pool.name, state.as_str()]);
            gauge(State::Up).add(0);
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
