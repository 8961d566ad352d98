//! Prometheus metrics of all Kubernetes sources. The values of sources for the same cluster are
//! summed.

use std::time::UNIX_EPOCH;

use parking_lot::Mutex;
use portolan_metrics::metrics;
use prometheus::{IntCounterVec, IntGaugeVec};

use crate::kind::ResourceKind;
use crate::outcome::SkippedNameReason;
use crate::tracker::KindStats;

metrics! {
    /// The metrics that all Kubernetes sources of a process share.
    pub(crate) struct KubernetesMetrics {
        connected: IntGaugeVec = (
            "portolan_kubernetes_connected",
            "Whether the server is watching this kind of Kubernetes object.",
            ["cluster", "kind"],
        ),
        objects: IntGaugeVec =
            ("portolan_kubernetes_objects", "Objects with names.", ["cluster", "kind"]),
        names: IntGaugeVec = (
            "portolan_kubernetes_names",
            "DNS names of Kubernetes objects, counted once per object.",
            ["cluster", "kind"],
        ),
        left_out: IntGaugeVec = (
            "portolan_kubernetes_left_out",
            "Kubernetes objects with a name or a target that is ignored.",
            ["cluster", "kind", "reason"],
        ),
        last_sync: IntGaugeVec = (
            "portolan_kubernetes_last_sync_timestamp_seconds",
            "Unix time at which the last object list or event was received.",
            ["cluster"],
        ),
        pub(crate) events: IntCounterVec =
            ("portolan_kubernetes_events_total", "Events received.", ["cluster", "kind", "type"]),
        pub(crate) lists: IntCounterVec = (
            "portolan_kubernetes_lists_total",
            "Object lists loaded.",
            ["cluster", "kind", "reason"],
        ),
        pub(crate) errors: IntCounterVec = (
            "portolan_kubernetes_errors_total",
            "Failed list and watch requests to the Kubernetes API.",
            ["cluster", "kind", "code"],
        ),
        /// For each cluster and kind, the total number of watches and the number of connected ones.
        watches: Mutex<Vec<(String, ResourceKind, i32, i32)>>,
    }
}

impl KubernetesMetrics {
    /// Sets the last-sync gauge of `cluster` to the current time, after a list response or watch
    /// event.
    pub(crate) fn synced(&self, cluster: &str) {
        let seconds = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
        self.last_sync
            .with_label_values(&[cluster])
            .set(seconds.cast_signed());
    }

    /// Adjusts the total and connected numbers of watches by the deltas `all` and `connected`.
    pub(crate) fn count_watches(
        &self,
        cluster: &str,
        kind: ResourceKind,
        mut all: i32,
        mut connected: i32,
    ) {
        let mut watches = self.watches.lock();
        if let Some(index) = watches
            .iter()
            .position(|it| it.0 == cluster && it.1 == kind)
        {
            let (.., old_all, old_connected) = watches.swap_remove(index);
            all += old_all;
            connected += old_connected;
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

    /// Returns whether any watch of a cluster is connected.
    pub(crate) fn is_watched(&self, cluster: &str) -> bool {
        let watches = self.watches.lock();
        watches
            .iter()
            .any(|(own, .., connected)| own == cluster && *connected > 0)
    }

    /// Changes one source's contribution to the gauges of `kinds` from `before` to `now`.
    pub(crate) fn recount(
        &self,
        cluster: &str,
        kinds: &[ResourceKind],
        before: &[KindStats],
        now: &[KindStats],
    ) {
        for kind in ResourceKind::all().filter(|kind| kinds.contains(kind)) {
            let labels = [cluster, kind.name()];
            let before = before[kind as usize];
            let now = now[kind as usize];
            self.objects
                .with_label_values(&labels)
                .add(now.objects - before.objects);
            self.names
                .with_label_values(&labels)
                .add(now.names - before.names);
            for (index, reason) in SkippedNameReason::COUNTED.iter().enumerate() {
                self.left_out
                    .with_label_values(&[cluster, kind.name(), reason.label()])
                    .add(now.left_out[index] - before.left_out[index]);
            }
        }
    }
}
