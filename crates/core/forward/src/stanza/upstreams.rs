//! The upstreams of a stanza, and the subset that is queried for private names.

use std::net::IpAddr;
use std::sync::Arc;

use crate::special_use;
use crate::special_use::{SpecialUseZone, SpecialUseZoneKind};
use crate::upstream::Upstream;

/// The upstreams of a `forward` directive, with the subset at private addresses.
#[derive(Debug)]
pub(crate) struct UpstreamSet {
    all: Arc<Vec<Arc<Upstream>>>,
    /// The upstreams at private addresses.
    private: Arc<Vec<Arc<Upstream>>>,
}

impl UpstreamSet {
    pub(crate) fn new(all: Vec<Arc<Upstream>>) -> Self {
        let private = all
            .iter()
            .filter(|upstream| special_use::is_private(address(upstream)))
            .cloned()
            .collect();
        Self {
            private: Arc::new(private),
            all: Arc::new(all),
        }
    }

    pub(crate) fn all(&self) -> &Arc<Vec<Arc<Upstream>>> {
        &self.all
    }

    /// Returns the upstreams to query for a name that may be in a special-use `zone`. Private names go
    /// only to private upstreams: a router may know them, whereas they would merely leak to public
    /// resolvers.
    pub(crate) fn for_zone<'q>(
        &self,
        zone: impl FnOnce() -> Option<SpecialUseZone<'q>>,
    ) -> &Arc<Vec<Arc<Upstream>>> {
        let is_private = || zone().is_some_and(|zone| zone.kind == SpecialUseZoneKind::Private);
        let is_mixed = self.has_private() && self.private.len() < self.all.len();
        if is_mixed && is_private() {
            &self.private
        } else {
            &self.all
        }
    }

    /// Returns whether any upstream may know the names of private networks.
    pub(crate) fn has_private(&self) -> bool {
        !self.private.is_empty()
    }

    /// Returns whether one of the upstreams has the address `sought`.
    pub(crate) fn contains_address(&self, sought: IpAddr) -> bool {
        self.all
            .iter()
            .any(|upstream| address(upstream).to_canonical() == sought)
    }
}

fn address(upstream: &Upstream) -> IpAddr {
    upstream.target().addr.ip()
}

#[cfg(test)]
mod tests {
    use portolan_proto::{Name, Qname};
    use portolan_runtime::Tasks;
    use prometheus::Registry;

    use super::*;
    use crate::upstream::settings::UpstreamSettings;
    use crate::upstream::target::UpstreamTarget;
    use crate::{ForwardConfig, ForwardContext, ForwardMetrics};

    #[test]
    fn private_names_go_only_to_private_upstreams() {
        let router = "192.168.1.1:53";
        let public = "203.0.113.53:53";
        let both: &[&str] = &[router, public];
        for (upstreams, name, expected) in [
            (both, "nas.home.arpa", &[router][..]),
            (both, "printer.local", &[router]),
            (both, "1.1.168.192.in-addr.arpa", &[router]),
            (both, "www.example.org", both),
            (both, "8.8.8.8.in-addr.arpa", both),
            (&[public, router], "nas.home.arpa", &[router]),
            (&[router], "nas.home.arpa", &[router]),
            (
                &[router, "[fd00::1]:53"],
                "nas.local",
                &[router, "[fd00::1]:53"],
            ),
        ] {
            let found = upstreams_at(upstreams);
            assert!(found.has_private());
            let name: Name = name.parse().unwrap();
            let qname = Qname::from(&name);
            let found: Vec<_> = found
                .for_zone(|| special_use::zone(&qname))
                .iter()
                .map(|upstream| upstream.target().addr.to_string())
                .collect();
            assert_eq!(found, expected, "{name}");
        }
        assert!(!upstreams_at(&[public]).has_private());
    }

    /// Builds upstreams that are never queried.
    fn upstreams_at(addresses: &[&str]) -> UpstreamSet {
        let families = ForwardMetrics::register(&Registry::new()).unwrap();
        let context = ForwardContext::new(&Tasks::default(), families);
        let token = context.token.clone();
        let settings = Arc::new(UpstreamSettings::new(
            &ForwardConfig::default(),
            &[],
            &context,
            token,
        ));
        let upstream = |address: &&str| {
            let target = UpstreamTarget::plain(address.parse().unwrap());
            Upstream::new(target, &settings, &[])
        };
        UpstreamSet::new(addresses.iter().map(upstream).collect())
    }
}
