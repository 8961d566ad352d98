//! The metrics of the `acl` directive.

use prometheus::IntCounterVec;

use crate::install::CounterRegistry;

/// The `coredns_acl_*_requests_total` counters.
#[derive(Clone, Debug)]
pub(super) struct AclMetrics {
    /// Queries that were allowed.
    pub(super) allowed: IntCounterVec,
    /// Queries that were refused.
    pub(super) blocked: IntCounterVec,
    /// Queries that were answered without records.
    pub(super) filtered: IntCounterVec,
    /// Queries that got no response.
    pub(super) dropped: IntCounterVec,
}

impl AclMetrics {
    pub(super) fn new(counters: &CounterRegistry) -> prometheus::Result<Self> {
        let labels = ["server", "zone", "view"];
        Ok(Self {
            allowed: counters.family(
                "coredns_acl_allowed_requests_total",
                "DNS requests that acl allowed.",
                &["server", "view"],
            )?,
            blocked: counters.family(
                "coredns_acl_blocked_requests_total",
                "DNS requests that acl refused.",
                &labels,
            )?,
            filtered: counters.family(
                "coredns_acl_filtered_requests_total",
                "DNS requests that acl answered without records.",
                &labels,
            )?,
            dropped: counters.family(
                "coredns_acl_dropped_requests_total",
                "DNS requests that acl did not answer.",
                &labels,
            )?,
        })
    }
}
