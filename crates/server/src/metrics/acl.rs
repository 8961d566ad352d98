//! What `acl` counts.

use prometheus::IntCounterVec;
use prometheus::Opts;
use prometheus::Registry;

/// `coredns_acl_*_requests_total`.
#[derive(Clone, Debug)]
pub(crate) struct AclFamilies {
    /// Questions that passed.
    pub(crate) allowed: IntCounterVec,
    /// Those that were refused.
    pub(crate) blocked: IntCounterVec,
    /// Those that were answered without records.
    pub(crate) filtered: IntCounterVec,
    /// Those that got no response.
    pub(crate) dropped: IntCounterVec,
}

// === impl AclFamilies ===

impl AclFamilies {
    /// Registers the families.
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
