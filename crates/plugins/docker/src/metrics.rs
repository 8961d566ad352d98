//! Metrics of the Docker sources.

use prometheus::{Gauge, IntCounter, IntCounterVec, IntGauge, IntGaugeVec, Opts, Registry};

/// The metric families of all Docker sources of a process.
#[derive(Clone, Debug)]
pub struct DockerMetrics {
    /// Whether an engine is connected and its containers are known.
    pub(crate) connected: IntGaugeVec,
    /// The number of containers that have DNS names.
    pub(crate) containers: IntGaugeVec,
    /// Events received.
    pub(crate) events: IntCounterVec,
    /// The event count under the metric name of external-dns-docker.
    pub(crate) legacy_events: IntCounter,
    /// Connections that replaced a lost one.
    pub(crate) reconnects: IntCounter,
    /// The number of failed connection attempts, list requests and inspections.
    pub(crate) sync_errors: IntCounter,
    /// Names and targets in labels that were ignored.
    pub(crate) invalid_names: IntCounter,
    /// The Unix time at which a container list was last applied.
    pub(crate) last_sync: Gauge,
    /// The number of names, summed over containers.
    pub(crate) names: IntGauge,
    /// Running containers with labels that cannot be used.
    pub(crate) mislabeled: IntGauge,
}

impl DockerMetrics {
    /// Creates the metric families and registers them.
    ///
    /// # Errors
    ///
    /// Fails if one of them is already registered.
    pub fn register(registry: &Registry) -> Result<Self, prometheus::Error> {
        let families = Self {
            connected: IntGaugeVec::new(
                Opts::new(
                    "portolan_docker_connected",
                    "Whether the Docker Engine is connected and its containers are known.",
                ),
                &["endpoint"],
            )?,
            containers: IntGaugeVec::new(
                Opts::new("portolan_docker_containers", "Containers with names."),
                &["endpoint"],
            )?,
            events: IntCounterVec::new(
                Opts::new("portolan_docker_events_total", "Container events received."),
                &["endpoint", "action"],
            )?,
            legacy_events: IntCounter::new(
                "external_dns_docker_docker_events_total",
                "Container events received from all Docker engines.",
            )?,
            reconnects: IntCounter::new(
                "portolan_docker_reconnects_total",
                "Connections to a Docker Engine that replaced a lost one.",
            )?,
            sync_errors: IntCounter::new(
                "portolan_docker_sync_errors_total",
                "Failed attempts to connect to a Docker Engine, to list or to inspect containers.",
            )?,
            invalid_names: IntCounter::new(
                "portolan_docker_invalid_names_total",
                "Names, targets and TTLs in container labels that were ignored.",
            )?,
            last_sync: Gauge::new(
                "portolan_docker_last_sync_timestamp_seconds",
                "Unix time at which a container list was last applied.",
            )?,
            mislabeled: IntGauge::new(
                "portolan_docker_mislabeled_containers",
                "Running containers with labels that cannot be used.",
            )?,
            names: IntGauge::new(
                "portolan_docker_names",
                "Names that containers provide, counted once per container.",
            )?,
        };
        registry.register(Box::new(families.connected.clone()))?;
        registry.register(Box::new(families.containers.clone()))?;
        registry.register(Box::new(families.events.clone()))?;
        registry.register(Box::new(families.reconnects.clone()))?;
        registry.register(Box::new(families.sync_errors.clone()))?;
        registry.register(Box::new(families.invalid_names.clone()))?;
        registry.register(Box::new(families.last_sync.clone()))?;
        registry.register(Box::new(families.names.clone()))?;
        registry.register(Box::new(families.mislabeled.clone()))?;
        registry.register(Box::new(families.legacy_events.clone()))?;
        Ok(families)
    }
}
