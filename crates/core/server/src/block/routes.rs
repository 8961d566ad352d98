//! The zones of a listener with their server blocks, indexed by name and client.

use std::cmp::Reverse;
use std::net::IpAddr;
use std::sync::Arc;

use portolan_proto::{Name, Qname, Rtype};

use crate::{DnsRequest, RuleIndex, RuntimeServerBlock};

/// A zone and a server block that serves it.
pub(crate) type Route<'a> = (&'a Name, &'a Arc<RuntimeServerBlock>);

/// The zones of a listener, each with its server block.
#[derive(Debug)]
pub(crate) struct ZoneRoutes {
    /// Longest zone first and otherwise in configuration order, so that the first match wins.
    routes: Vec<(Name, Arc<RuntimeServerBlock>)>,
    /// The positions in `routes`, by zone and by the client networks of the block's view.
    index: RuleIndex,
}

impl ZoneRoutes {
    pub(crate) fn new(routes: impl IntoIterator<Item = (Name, Arc<RuntimeServerBlock>)>) -> Self {
        let mut routes: Vec<_> = routes.into_iter().collect();
        routes.sort_by_cached_key(|(zone, _)| Reverse(zone.label_count()));
        let mut index = RuleIndex::default();
        for (position, (zone, block)) in routes.iter().enumerate() {
            index.insert(position, zone, &block.view().client_networks());
        }
        Self { routes, index }
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = Route<'_>> {
        self.routes.iter().map(|(zone, block)| (zone, block))
    }

    /// Returns the zone and the block that handle `request`, if any.
    pub(crate) fn find(&self, request: &DnsRequest<'_>) -> Option<Route<'_>> {
        let query = request.query;
        let client = request.client.ip();
        self.closest(&query.qname, query.qtype, Some(client), |block| {
            block.matches_view(request)
        })
    }

    /// Returns the closest enclosing zone of `qname` and the first of its blocks for which
    /// `accepts` returns true. Blocks whose view is for the networks of other clients are skipped.
    ///
    /// A DS query belongs to the parent side of a zone cut (RFC 4035 §3.1.4.1), so it goes to the
    /// shortest matching zone other than the root.
    #[inline]
    pub(crate) fn closest(
        &self,
        qname: &Qname,
        qtype: Rtype,
        client: Option<IpAddr>,
        accepts: impl Fn(&RuntimeServerBlock) -> bool,
    ) -> Option<Route<'_>> {
        let route = |position: usize| self.routes.get(position).map(|(zone, block)| (zone, block));
        let is_accepted = |position| route(position).is_some_and(|(_, block)| accepts(block));
        let parent_route = |child: &Name| {
            let is_parent =
                |zone: &Name| !zone.is_root() && zone.label_count() < child.label_count();
            let position = self.index.first(qname, client, |position| {
                route(position).is_some_and(|(zone, block)| is_parent(zone) && accepts(block))
            })?;
            route(position)
        };

        let mut found = route(self.index.first(qname, client, is_accepted)?)?;
        // DS records belong to the parent side of a zone cut.
        while qtype == Rtype::DS
            && let Some(parent) = parent_route(found.0)
        {
            found = parent;
        }
        Some(found)
    }
}
