//! Metrics of the Docker sources.

use portolan_metrics::metrics;
use prometheus::{Gauge, IntCounter, IntCounterVec, IntGauge, IntGaugeVec};

metrics! {
    /// The metric families of all Docker sources of a process.
    #[derive(Clone, Debug)]
    pub struct DockerMetrics {
        pub(crate) connected: IntGaugeVec = (
            "portolan_docker_connected",
            "Whether the Docker Engine is connected and its containers are known.",
            ["endpoint"],
        ),
        pub(crate) containers: IntGaugeVec =
            ("portolan_docker_containers", "Containers with names.", ["endpoint"]),
        pub(crate) events: IntCounterVec =
            ("portolan_docker_events_total", "Container events received.", ["endpoint", "action"]),
        pub(crate) legacy_events: IntCounter = (
            "external_dns_docker_docker_events_total",
            "Container events received from all Docker engines.",
        ),
        pub(crate) reconnects: IntCounter = (
            "portolan_docker_reconnects_total",
            "Connections to a Docker Engine that replaced a lost one.",
        ),
        pub(crate) sync_errors: IntCounter = (
            "portolan_docker_sync_errors_total",
            "Failed attempts to connect to a Docker Engine, to list or to inspect containers.",
        ),
        pub(crate) invalid_names: IntCounter = (
            "portolan_docker_invalid_names_total",
            "Names, targets and TTLs in container labels that were ignored.",
        ),
        pub(crate) last_sync: Gauge = (
            "portolan_docker_last_sync_timestamp_seconds",
            "Unix time at which a container list was last applied.",
        ),
        pub(crate) names: IntGauge =
            ("portolan_docker_names", "Names that containers provide, counted once per container."),
        pub(crate) mislabeled: IntGauge = (
            "portolan_docker_mislabeled_containers",
            "Running containers with labels that cannot be used.",
        ),
    }
}
