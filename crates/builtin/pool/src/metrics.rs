//! Prometheus metrics of pools. They are computed on each scrape, so that thousands of pools keep
//! no series in memory and no series outlives its pool.

use portolan_metrics::ScrapedGauges;
use prometheus::Registry;

use crate::pools::PoolRegistry;
use crate::status::TargetHealthState;

impl PoolRegistry {
    /// Registers the pool metrics.
    ///
    /// # Errors
    ///
    /// Fails if they are already registered.
    pub fn register(&self, registry: &Registry) -> prometheus::Result<()> {
        let gauges = [
            (
                "portolan_pool_targets",
                "Targets of a pool, by state.",
                &["pool", "state"][..],
            ),
            (
                "portolan_pool_all_down",
                "Whether no target of a pool is up.",
                &["pool"],
            ),
        ];
        let pools = self.clone();
        ScrapedGauges::register(registry, gauges, move |[targets, all_down]| {
            for pool in &pools.statuses() {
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
        })
    }
}
