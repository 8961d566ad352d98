//! The metrics of DNSSEC signing.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use portolan_proto::Name;
use prometheus::{IntCounterVec, IntGauge, IntGaugeVec, Opts, Registry};

/// The metric families of signing.
pub(super) struct SigningMetrics {
    /// The number of signatures generated, by zone.
    pub(super) signatures: IntCounterVec,
    /// The number of RRsets whose signatures were cached, by server.
    pub(super) hits: IntCounterVec,
    /// The number of RRsets whose signatures were not cached, by server.
    pub(super) misses: IntCounterVec,
    /// The expiry times of the signatures sent to secondaries.
    pub(super) expiries: SignatureExpiryGauges,
    /// The number of signature cache entries, by server.
    entries: IntGaugeVec,
}

/// One signature cache's contribution to its server's entry gauge, which is withdrawn on drop.
pub(super) struct SignatureCacheGauge {
    /// The gauge of the total number of signature cache entries for this `server` label.
    gauge: IntGauge,
    /// The number of entries that this cache currently contributes to the shared gauge.
    own: AtomicI64,
}

/// The gauges for the earliest signature expiry of each zone. Clones share their series.
#[derive(Clone)]
pub(super) struct SignatureExpiryGauges {
    family: IntGaugeVec,
    /// The exported time series, by zone apex. Several server blocks may share one zone's series.
    series: Arc<Mutex<BTreeMap<Name, Weak<SignatureExpiryGaugeGuard>>>>,
}

/// A guard that removes a zone's expiry series when dropped.
pub(super) struct SignatureExpiryGaugeGuard {
    family: IntGaugeVec,
    labels: [String; 1],
}

impl SigningMetrics {
    /// Creates the DNSSEC signing metrics and adds them to `registry`.
    pub(super) fn register(registry: &Registry) -> prometheus::Result<Self> {
        let counter = |name: &str, help: &str, label: &str| {
            let counter = IntCounterVec::new(Opts::new(name, help), &[label])?;
            registry
                .register(Box::new(counter.clone()))
                .map(|()| counter)
        };
        let gauge = |name: &str, help: &str, labels: &[&str]| {
            let gauge = IntGaugeVec::new(Opts::new(name, help), labels)?;
            registry.register(Box::new(gauge.clone())).map(|()| gauge)
        };
        Ok(Self {
            signatures: counter(
                "portolan_signatures_total",
                "Signatures that were made.",
                "zone",
            )?,
            hits: counter(
                "coredns_dnssec_cache_hits_total",
                "RRsets that were sent with cached signatures.",
                "server",
            )?,
            misses: counter(
                "coredns_dnssec_cache_misses_total",
                "RRsets whose signatures were not in the cache.",
                "server",
            )?,
            expiries: SignatureExpiryGauges {
                family: gauge(
                    "portolan_signature_expiry_timestamp_seconds",
                    "Earliest expiry time of the signatures that are sent to secondaries.",
                    &["zone"],
                )?,
                series: Arc::default(),
            },
            entries: gauge(
                "coredns_dnssec_cache_entries",
                "RRsets whose signatures are cached.",
                &["server", "type"],
            )?,
        })
    }

    /// Creates the entry gauge for a new cache.
    pub(super) fn entries(&self, server: &str) -> SignatureCacheGauge {
        SignatureCacheGauge {
            gauge: self.entries.with_label_values(&[server, "signature"]),
            own: AtomicI64::new(0),
        }
    }
}

impl SignatureCacheGauge {
    /// Sets the number of entries in this cache.
    pub(super) fn set(&self, count: usize) {
        let count = i64::try_from(count).unwrap_or_default();
        self.gauge
            .add(count - self.own.swap(count, Ordering::Relaxed));
    }
}

impl Drop for SignatureCacheGauge {
    fn drop(&mut self) {
        self.set(0);
    }
}

impl SignatureExpiryGauges {
    /// Sets a zone's expiry time. The series is exported for as long as a returned guard is alive.
    pub(super) fn set(&self, apex: &Name, time: u32) -> Arc<SignatureExpiryGaugeGuard> {
        let (mut series, labels) = (self.series.lock(), [apex.to_string()]);
        self.family.with_label_values(&labels).set(time.into());
        series.get(apex).and_then(Weak::upgrade).unwrap_or_else(|| {
            let expiry = Arc::new(SignatureExpiryGaugeGuard {
                family: self.family.clone(),
                labels,
            });
            series.retain(|_, it| it.strong_count() > 0);
            series.insert(apex.clone(), Arc::downgrade(&expiry));
            expiry
        })
    }
}

impl Drop for SignatureExpiryGaugeGuard {
    fn drop(&mut self) {
        // Removal fails only if the series does not exist.
        drop(self.family.remove_label_values(&self.labels));
    }
}
