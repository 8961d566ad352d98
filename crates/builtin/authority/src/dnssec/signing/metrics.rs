//! The metrics of DNSSEC signing.

use portolan_metrics::{GaugeShare, HeldGaugeVec, metrics};
use prometheus::{IntCounterVec, IntGaugeVec};

metrics! {
    /// The metric families of signing.
    pub(super) struct SigningMetrics {
        pub(super) signatures: IntCounterVec =
            ("portolan_signatures_total", "Signatures that were made.", ["zone"]),
        pub(super) hits: IntCounterVec = (
            "coredns_dnssec_cache_hits_total",
            "RRsets that were sent with cached signatures.",
            ["server"],
        ),
        pub(super) misses: IntCounterVec = (
            "coredns_dnssec_cache_misses_total",
            "RRsets whose signatures were not in the cache.",
            ["server"],
        ),
        pub(super) expiries: HeldGaugeVec = (
            "portolan_signature_expiry_timestamp_seconds",
            "Earliest expiry time of the signatures that are sent to secondaries.",
            ["zone"],
        ),
        entries: IntGaugeVec = (
            "coredns_dnssec_cache_entries",
            "RRsets whose signatures are cached.",
            ["server", "type"],
        ),
    }
}

impl SigningMetrics {
    /// Returns a new cache's share of its server's gauge of entries.
    pub(super) fn entries(&self, server: &str) -> GaugeShare {
        GaugeShare::new(self.entries.with_label_values(&[server, "signature"]))
    }
}
