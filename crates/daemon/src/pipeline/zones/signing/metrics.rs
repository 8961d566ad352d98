//! What signing counts.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, Mutex, Weak};

use portolan_proto::Name;
use prometheus::{IntCounterVec, IntGauge, IntGaugeVec, Opts, Registry};

use super::lock;

/// The metric families of signing.
pub(super) struct SigningMetrics {
    /// Signatures by zone.
    pub(super) signatures: IntCounterVec,
    /// RRsets whose signatures were kept, by server.
    pub(super) hits: IntCounterVec,
    /// RRsets whose signatures were not.
    pub(super) misses: IntCounterVec,
    /// When the signatures of secondaries expire.
    pub(super) expiries: SignatureExpiryGauges,
    /// Entries of caches, by server.
    entries: IntGaugeVec,
}

/// The share of one cache in the entries of its server.
pub(super) struct CacheEntriesGauge {
    /// Those of the server.
    gauge: IntGauge,
    /// The share.
    own: AtomicI64,
}

/// When the first signature of each zone expires. Clones are the same.
#[derive(Clone)]
pub(super) struct SignatureExpiryGauges {
    /// The times by zone.
    family: IntGaugeVec,
    /// The series. Several blocks may have one zone.
    series: Arc<Mutex<BTreeMap<Name, Weak<ExpirySeriesGuard>>>>,
}

/// The series of a zone, which goes with this.
pub(super) struct ExpirySeriesGuard {
    /// Its family.
    family: IntGaugeVec,
    /// The zone.
    labels: [String; 1],
}

// === impl Families ===

impl SigningMetrics {
    /// Creates the families and adds them to a registry.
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

    /// The share of a new cache.
    pub(super) fn entries(&self, server: &str) -> CacheEntriesGauge {
        CacheEntriesGauge {
            gauge: self.entries.with_label_values(&[server, "signature"]),
            own: AtomicI64::new(0),
        }
    }
}

// === impl Entries ===

impl CacheEntriesGauge {
    /// The cache has so many now.
    pub(super) fn set(&self, count: usize) {
        let count = i64::try_from(count).unwrap_or_default();
        self.gauge
            .add(count - self.own.swap(count, Ordering::Relaxed));
    }
}

impl Drop for CacheEntriesGauge {
    fn drop(&mut self) {
        self.set(0);
    }
}

// === impl Expiries ===

impl SignatureExpiryGauges {
    /// Shows the time of a zone, for as long as somebody has its series.
    pub(super) fn set(&self, apex: &Name, time: u32) -> Arc<ExpirySeriesGuard> {
        let (mut series, labels) = (lock(&self.series), [apex.to_string()]);
        self.family.with_label_values(&labels).set(time.into());
        series.get(apex).and_then(Weak::upgrade).unwrap_or_else(|| {
            let expiry = Arc::new(ExpirySeriesGuard {
                family: self.family.clone(),
                labels,
            });
            series.retain(|_, it| it.strong_count() > 0);
            series.insert(apex.clone(), Arc::downgrade(&expiry));
            expiry
        })
    }
}

// === impl Expiry ===

impl Drop for ExpirySeriesGuard {
    fn drop(&mut self) {
        // Only a series that is not there cannot be removed.
        drop(self.family.remove_label_values(&self.labels));
    }
}
