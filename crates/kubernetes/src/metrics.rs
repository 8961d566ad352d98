//! Metrics of all sources. Those of one cluster add up.

use std::sync::{Mutex, PoisonError};
use std::time::UNIX_EPOCH;

use prometheus::{IntCounterVec, IntGaugeVec, Opts, Registry};

use crate::inventory::KindStats;
use crate::kind::ResourceKind;
use crate::outcome::OmissionReason;

/// The metric families.
pub(crate) struct KubernetesMetrics {
    /// Whether all watches of a kind stand.
    connected: IntGaugeVec,
    /// Objects with names.
    objects: IntGaugeVec,
    /// Their names.
    names: IntGaugeVec,
    /// Objects of which something is left out.
    left_out: IntGaugeVec,
    /// When a list or an event came last.
    last_sync: IntGaugeVec,
    /// Events received.
    pub(crate) events: IntCounterVec,
    /// Lists taken over.
    pub(crate) lists: IntCounterVec,
    /// Lists and watches that failed.
    pub(crate) errors: IntCounterVec,
    /// For a cluster and a kind, how many watches there are and how many stand.
    watches: Mutex<Vec<(String, ResourceKind, i32, i32)>>,
}

// === impl Families ===

impl KubernetesMetrics {
    /// Creates the families and registers them.
    pub(crate) fn register(registry: &Registry) -> prometheus::Result<Self> {
        let gauge = |name: &str, help: &str, labels: &[&str]| {
            let family = IntGaugeVec::new(Opts::new(name, help), labels)?;
            registry.register(Box::new(family.clone())).map(|()| family)
        };
        let counter = |name: &str, help: &str, label| {
            let family = IntCounterVec::new(Opts::new(name, help), &["cluster", "kind", label])?;
            registry.register(Box::new(family.clone())).map(|()| family)
        };
        let by_kind = ["cluster", "kind"];
        Ok(Self {
            connected: gauge(
                "portolan_kubernetes_connected",
                "Whether the server is watching this kind of Kubernetes object.",
                &by_kind,
            )?,
            objects: gauge(
                "portolan_kubernetes_objects",
                "Objects with names.",
                &by_kind,
            )?,
            names: gauge(
                "portolan_kubernetes_names",
                "DNS names of Kubernetes objects, counted once per object.",
                &by_kind,
            )?,
            left_out: gauge(
                "portolan_kubernetes_left_out",
                "Kubernetes objects with a name or a target that is ignored.",
                &["cluster", "kind", "reason"],
            )?,
            last_sync: gauge(
                "portolan_kubernetes_last_sync_timestamp_seconds",
                "Unix time at which the last object list or event was received.",
                &["cluster"],
            )?,
            events: counter(
                "portolan_kubernetes_events_total",
                "Events received.",
                "type",
            )?,
            lists: counter(
                "portolan_kubernetes_lists_total",
                "Object lists loaded.",
                "reason",
            )?,
            errors: counter(
                "portolan_kubernetes_errors_total",
                "Failed list and watch requests to the Kubernetes API.",
                "code",
            )?,
            watches: Mutex::default(),
        })
    }

    /// Notes that a list or an event has come.
    pub(crate) fn synced(&self, cluster: &str) {
        let seconds = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
        self.last_sync
            .with_label_values(&[cluster])
            .set(seconds.cast_signed());
    }

    /// Notes how many more watches there are, and how many more stand.
    pub(crate) fn count_watches(
        &self,
        cluster: &str,
        kind: ResourceKind,
        mut all: i32,
        mut connected: i32,
    ) {
        let mut watches = self.watches.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(index) = watches
            .iter()
            .position(|it| it.0 == cluster && it.1 == kind)
        {
            let (.., old_all, old_connected) = watches.swap_remove(index);
            (all, connected) = (all + old_all, connected + old_connected);
        }
        let labels = [cluster, kind.name()];
        if all == 0 {
            return drop(self.connected.remove_label_values(&labels));
        }
        self.connected
            .with_label_values(&labels)
            .set((connected == all).into());
        watches.push((cluster.to_owned(), kind, all, connected));
    }

    /// Whether any watch of a cluster stands.
    pub(crate) fn is_watched(&self, cluster: &str) -> bool {
        let watches = self.watches.lock().unwrap_or_else(PoisonError::into_inner);
        watches
            .iter()
            .any(|(own, .., connected)| own == cluster && *connected > 0)
    }

    /// Replaces what one source, which reads these kinds, adds to the gauges.
    pub(crate) fn recount(
        &self,
        cluster: &str,
        kinds: &[ResourceKind],
        before: &[KindStats],
        now: &[KindStats],
    ) {
        for kind in ResourceKind::all().filter(|kind| kinds.contains(kind)) {
            let labels = [cluster, kind.name()];
            let (before, now) = (before[kind as usize], now[kind as usize]);
            self.objects
                .with_label_values(&labels)
                .add(now.objects - before.objects);
            self.names
                .with_label_values(&labels)
                .add(now.names - before.names);
            for (index, reason) in OmissionReason::COUNTED.iter().enumerate() {
                self.left_out
                    .with_label_values(&[cluster, kind.name(), reason.label()])
                    .add(now.left_out[index] - before.left_out[index]);
            }
        }
    }
}
