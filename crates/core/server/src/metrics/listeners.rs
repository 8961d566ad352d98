//! The metrics of encrypted listeners and of listeners behind proxies.

use portolan_metrics::metrics;
use prometheus::{IntCounter, IntCounterVec};

metrics! {
    /// The metric families for TLS handshakes, PROXY headers, DNS over HTTPS and DNS over QUIC.
    #[derive(Clone, Debug)]
    pub(crate) struct ListenerMetrics {
        pub(crate) handshakes_failed: IntCounter = (
            "portolan_tls_handshakes_failed_total",
            "TLS handshakes that clients began and did not complete.",
        ),
        pub(crate) headers_refused: IntCounter = (
            "portolan_proxy_headers_refused_total",
            "PROXY headers that were malformed, or from a sender that is not allowed.",
        ),
        pub(crate) https: IntCounterVec = (
            "coredns_dns_https_responses_total",
            "Responses of DNS over HTTPS, by server and HTTP status.",
            ["server", "status"],
        ),
        pub(crate) quic: IntCounterVec = (
            "coredns_dns_quic_responses_total",
            "Streams of DNS over QUIC, by server and error code.",
            ["server", "status"],
        ),
    }
}
