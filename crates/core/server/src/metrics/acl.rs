//! The metrics of the `acl` directive.

use prometheus::IntCounterVec;
use prometheus::Opts;
use prometheus::Registry;

/// The `coredns_acl_*_requests_total` counters.
#[derive(Clone, Debug)]
pub(crate) struct AclFamilies {
    /// Queries that were allowed.
    pub(crate) allowed: IntCounterVec,
    /// Queries that were refused.
    pub(crate) blocked: IntCounterVec,
    /// Queries that were answered without records.
    pub(crate) filtered: IntCounterVec,
    /// Queries that got no response.
    pub(crate) dropped: IntCounterVec,
}

impl AclFamilies {
    pub(crate) fn register(registry: &Registry) -> prometheus::Result<Self> {
        let family = |name, help, labels: &[&str]| {
            let family = IntCounterVec::new(Opts::new(name, help), labels)?;
            registry.register(Box::new(family.clone()))?;
            prometheus::Result::Ok(family)
        };
        let labels = ["server", "zone", "view"];
        Ok(Self {
            allowed: family(
                "coredns_acl_allowed_requests_total",
                "DNS requests that acl allowed.",
                &["server", "view"],
            )?,
            blocked: family(
                "coredns_acl_blocked_requests_total",
                "DNS requests that acl refused.",
                &labels,
            )?,
            filtered: family(
                "coredns_acl_filtered_requests_total",
                "DNS requests that acl answered without records.",
                &labels,
            )?,
            dropped: family(
                "coredns_acl_dropped_requests_total",
                "DNS requests that acl did not answer.",
                &labels,
            )?,
        })
    }
}
