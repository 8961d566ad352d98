//! The metrics of encrypted listeners and of listeners behind proxies.

use prometheus::{IntCounter, IntCounterVec, Opts, Registry};

/// The metric families for TLS handshakes, PROXY headers, DNS over HTTPS and DNS over QUIC.
#[derive(Clone, Debug)]
pub(crate) struct ListenerMetrics {
    /// `portolan_tls_handshakes_failed_total`
    pub(crate) handshakes_failed: IntCounter,
    /// `portolan_proxy_headers_refused_total`
    pub(crate) headers_refused: IntCounter,
    /// `coredns_dns_https_responses_total`
    pub(crate) https: IntCounterVec,
    /// `coredns_dns_quic_responses_total`
    pub(crate) quic: IntCounterVec,
}

impl ListenerMetrics {
    pub(super) fn register(registry: &Registry) -> prometheus::Result<Self> {
        let counter = |name, help| {
            let counter = IntCounter::new(name, help)?;
            registry
                .register(Box::new(counter.clone()))
                .map(|()| counter)
        };
        let by_status = |name, help| {
            let family = IntCounterVec::new(Opts::new(name, help), &["server", "status"])?;
            registry.register(Box::new(family.clone())).map(|()| family)
        };
        Ok(Self {
            handshakes_failed: counter(
                "portolan_tls_handshakes_failed_total",
                "TLS handshakes that clients began and did not complete.",
            )?,
            headers_refused: counter(
                "portolan_proxy_headers_refused_total",
                "PROXY headers that were malformed, or from a sender that is not allowed.",
            )?,
            https: by_status(
                "coredns_dns_https_responses_total",
                "Responses of DNS over HTTPS, by server and HTTP status.",
            )?,
            quic: by_status(
                "coredns_dns_quic_responses_total",
                "Streams of DNS over QUIC, by server and error code.",
            )?,
        })
    }
}
