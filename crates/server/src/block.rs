//! A server block at work.

pub(crate) mod access;

use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::OnceLock;
use std::sync::Weak;
use std::time::Duration;

use portolan_forward::Resolver;
use portolan_proto::Class;
use portolan_proto::Name;
use portolan_proto::Qname;
use portolan_proto::Query;
use portolan_proto::Rtype;
use portolan_proto::is_private;

use self::access::AccessRules;
use crate::ClientNetworks;
use crate::DnsRequest;
use crate::ErrorLog;
use crate::LocalLayer;
use crate::LookupLog;
use crate::NotifyHandler;
use crate::QueryFilter;
use crate::QueryLog;
use crate::RefusedClientLog;
use crate::ResponseFilter;
use crate::Stage;
use crate::StartupProgress;
use crate::TransferHandler;
use crate::TsigPolicy;
use crate::ViewConditions;
use crate::metrics::BlockMetrics;
use crate::writer::UDP_PAYLOAD;

/// What a server block does with a query, in this order.
#[derive(Debug, Default)]
pub struct BlockComponents {
    /// Which queries it is for.
    pub view: ViewConditions,
    /// What lets queries pass or does not.
    pub query_filters: Vec<Arc<dyn QueryFilter>>,
    /// What answers before the local layers.
    pub early_stages: Vec<Arc<dyn Stage>>,
    /// `hosts`, `docker-cluster`, `traefik-externals`, one after another.
    pub local: Vec<LocalLayer>,
    /// Zones. They have their turn behind `hosts` and before the other local layers.
    pub zones: Vec<Arc<dyn Stage>>,
    /// `cache` and `forward`.
    pub resolver: Option<Resolver>,
    /// What answers where no upstream is asked.
    pub late_stages: Vec<Arc<dyn Stage>>,
    /// What changes responses.
    pub response_filters: Vec<Arc<dyn ResponseFilter>>,
    /// Signed messages.
    pub tsig: Option<Arc<TsigPolicy>>,
    /// Who gets the zones.
    pub transfers: Option<Arc<TransferHandler>>,
    /// How long a client waits at most; `None` for as long as upstreams take.
    pub query_timeout: Option<Duration>,
    /// What hears that a zone has changed elsewhere.
    pub notify_handler: Option<Arc<dyn NotifyHandler>>,
    /// How far the sources of the local layers have come.
    pub startup: StartupProgress,
    /// What watches the block.
    pub hooks: BlockHooks,
}

/// Zones and their blocks.
pub(crate) type ZoneRoutes = [(Name, Arc<RuntimeBlock>)];

/// One server block.
#[derive(Debug)]
pub struct RuntimeBlock {
    /// What it does.
    parts: BlockComponents,
    /// Whether an ordinary query may be answered from the local layers, or go on to
    /// the upstreams, without a look at anything else.
    allows_fast_path: bool,
    /// Tell the names for which it may not.
    fast_path_exceptions: Vec<fn(&Qname) -> bool>,
    /// Whether the addresses of local names take turns to be first.
    rotates_addresses: bool,
    /// Most octets of a response over UDP.
    udp_payload: u16,
    /// Codes of the EDNS options that go on to upstreams.
    passed_options: Vec<u16>,
    /// The blocks of the same listener, this one among them.
    listener_routes: OnceLock<Weak<ZoneRoutes>>,
    /// The access rules of that listener, if it has any.
    access: OnceLock<Arc<AccessRules>>,
}

/// What watches a block.
#[derive(Clone, Default)]
pub struct BlockHooks {
    /// `log`.
    pub log: Option<Arc<dyn QueryLog>>,
    /// `errors`.
    pub errors: Option<Arc<dyn ErrorLog>>,
    /// `prometheus`.
    pub metrics: Option<Arc<BlockMetrics>>,
    /// Directives that count what they know.
    pub lookups: Option<Arc<dyn LookupLog>>,
    /// Clients that `forward` refused.
    pub refused_clients: Arc<RefusedClientLog>,
}

// === impl Block ===

impl RuntimeBlock {
    /// A block of these parts. Whoever adds a part has to say here whether the short
    /// way may pass it by.
    pub fn new(mut parts: BlockComponents) -> Self {
        // A bound that changes nothing does not cost the short way.
        let has_effect = |filter: &Arc<dyn QueryFilter>| filter.udp_limit() != Some(UDP_PAYLOAD);
        parts.query_filters.retain(has_effect);
        let BlockComponents {
            view,
            query_filters,
            early_stages,
            zones,
            response_filters,
            tsig,
            hooks,
            // No transfer is an ordinary query, and no notice.
            transfers: _,
            notify_handler: _,
            // The short way does as these say, or ends before them.
            local: _,
            resolver: _,
            late_stages: _,
            // It is for those who wait.
            query_timeout: _,
            startup: _,
        } = &parts;
        let BlockHooks {
            // Whoever watches single queries gets the whole of them.
            log,
            errors: _,
            metrics: _,
            lookups: _,
            refused_clients: _,
        } = hooks;
        // Whoever finds a block by its zone alone has to ask the views of all.
        let allows_fast_path = view.matches_all()
            && query_filters.is_empty()
            && early_stages.iter().all(|stage| stage.allows_fast_path())
            && zones.is_empty()
            && response_filters.is_empty()
            && tsig.is_none()
            && log.is_none();
        let rotates_addresses = !response_filters.iter().any(|f| f.orders_addresses());
        let limits = query_filters.iter().filter_map(|filter| filter.udp_limit());
        let passed_options = query_filters
            .iter()
            .flat_map(|filter| filter.passed_options());
        Self {
            passed_options: passed_options.collect(),
            allows_fast_path,
            fast_path_exceptions: early_stages
                .iter()
                .filter_map(|stage| stage.fast_path_exception())
                .collect(),
            rotates_addresses,
            udp_payload: limits.min().unwrap_or(UDP_PAYLOAD),
            listener_routes: OnceLock::new(),
            access: OnceLock::new(),
            parts,
        }
    }

    /// Which queries it is for.
    pub(crate) fn view(&self) -> &ViewConditions {
        &self.parts.view
    }

    /// What lets queries pass or does not.
    pub(crate) fn query_filters(&self) -> &[Arc<dyn QueryFilter>] {
        &self.parts.query_filters
    }

    /// What answers before the local layers.
    pub(crate) fn early_stages(&self) -> &[Arc<dyn Stage>] {
        &self.parts.early_stages
    }

    /// The local layers.
    #[inline]
    pub(crate) fn local(&self) -> &[LocalLayer] {
        &self.parts.local
    }

    /// The networks that clients are told apart by, if they are.
    pub(crate) fn networks(&self) -> Option<&ClientNetworks> {
        let mut layers = self.parts.local.iter();
        layers.find_map(|layer| layer.networks.as_ref())
    }

    /// The stages behind `hosts`.
    pub(crate) fn zones(&self) -> &[Arc<dyn Stage>] {
        &self.parts.zones
    }

    /// What asks upstreams.
    #[inline]
    pub(crate) fn resolver(&self) -> Option<&Resolver> {
        self.parts.resolver.as_ref()
    }

    /// What answers where no upstream is asked.
    pub(crate) fn late_stages(&self) -> &[Arc<dyn Stage>] {
        &self.parts.late_stages
    }

    /// What changes responses.
    pub(crate) fn response_filters(&self) -> &[Arc<dyn ResponseFilter>] {
        &self.parts.response_filters
    }

    /// What verifies messages.
    pub(crate) fn tsig(&self) -> Option<&Arc<TsigPolicy>> {
        self.parts.tsig.as_ref()
    }

    /// What hears that a zone has changed elsewhere.
    pub(crate) fn notify_handler(&self) -> Option<&dyn NotifyHandler> {
        self.parts.notify_handler.as_deref()
    }

    /// What answers a query, if it asks for a transfer and there may be some.
    pub(crate) fn transfer_handler_for(&self, query: &Query<'_>) -> Option<&Arc<TransferHandler>> {
        let is_transfer = matches!(query.qtype, Rtype::AXFR | Rtype::IXFR);
        let transfers = self.parts.transfers.as_ref();
        transfers.filter(|_| is_transfer && query.qclass == Class::IN)
    }

    /// How long a client waits at most.
    pub(crate) fn query_timeout(&self) -> Option<Duration> {
        self.parts.query_timeout
    }

    /// How far the sources of the local layers have come.
    pub(crate) fn startup(&self) -> &StartupProgress {
        &self.parts.startup
    }

    /// What watches the block.
    #[inline]
    pub(crate) fn hooks(&self) -> &BlockHooks {
        &self.parts.hooks
    }

    /// Whether ordinary queries about a name may take the short way.
    #[inline]
    pub(crate) fn allows_fast_path(&self, qname: &Qname) -> bool {
        self.allows_fast_path
            && !self
                .fast_path_exceptions
                .iter()
                .any(|is_excepted| is_excepted(qname))
    }

    /// Whether the addresses of local names take turns to be first.
    pub(crate) fn rotates_addresses(&self) -> bool {
        self.rotates_addresses
    }

    /// The name that clients are told who ask for that of the server.
    pub(crate) fn nsid(&self) -> Option<&[u8]> {
        let mut response_filters = self.parts.response_filters.iter();
        response_filters.find_map(|filter| filter.nsid())
    }

    /// Most octets of a response over UDP to a client. Elsewhere than in private networks fragments
    /// get lost, and large responses serve floods (RFC 9715 §3.2).
    pub(crate) fn udp_payload(&self, client: IpAddr) -> u16 {
        if self.udp_payload > UDP_PAYLOAD && !is_private(client) {
            return UDP_PAYLOAD;
        }
        self.udp_payload
    }

    /// Codes of the EDNS options that go on to upstreams.
    pub(crate) fn passed_options(&self) -> &[u16] {
        &self.passed_options
    }

    /// Whether the block answers anything.
    pub(crate) fn has_handler(&self) -> bool {
        let BlockComponents {
            early_stages,
            local,
            zones,
            resolver,
            late_stages,
            ..
        } = &self.parts;
        let stages = [early_stages, zones, late_stages];
        let has_stage = stages.iter().any(|stages| !stages.is_empty());
        has_stage || !local.is_empty() || resolver.is_some()
    }

    /// Whether a name is resolved elsewhere, if no local source knows it.
    pub(crate) fn claims(&self, qname: &Qname) -> bool {
        self.resolver()
            .is_some_and(|resolver| resolver.claims(qname))
    }

    /// Tells the block which others its listener has.
    pub(crate) fn attach_to_listener(
        &self,
        routes: &Arc<ZoneRoutes>,
        access: Option<&Arc<AccessRules>>,
    ) {
        // One that has several listeners stays with the first.
        self.listener_routes.get_or_init(|| Arc::downgrade(routes));
        if let Some(access) = access {
            self.access.get_or_init(|| Arc::clone(access));
        }
    }

    /// Returns the access rules of the listener, which apply to all responses of this block.
    #[inline]
    pub(crate) fn access(&self) -> Option<&AccessRules> {
        self.access.get().map(Arc::as_ref)
    }

    /// Returns whether a response may be changed after it has been written.
    pub(crate) fn changes_responses(&self) -> bool {
        !self.parts.response_filters.is_empty() || self.access().is_some()
    }

    pub(crate) fn has_access_rules(&self) -> bool {
        self.parts
            .query_filters
            .iter()
            .any(|filter| filter.controls_access())
            || self.tsig().is_some_and(|tsig| tsig.restricts_queries())
    }

    /// Returns a block that has only the view and the access rules of this one.
    pub(crate) fn access_rules_only(&self) -> Self {
        let acls = self
            .parts
            .query_filters
            .iter()
            .filter(|it| it.controls_access());
        Self::new(BlockComponents {
            view: self.parts.view.clone(),
            query_filters: acls.cloned().collect(),
            tsig: self.parts.tsig.clone(),
            ..BlockComponents::default()
        })
    }

    /// Whether it is for a query, by its view.
    #[inline]
    pub(crate) fn matches_view(&self, request: &DnsRequest<'_>) -> bool {
        self.parts.view.matches_all() || self.parts.view.matches(request)
    }

    /// The block that a question belongs to which this one leads to, if there is any.
    pub(crate) fn block_for_target(
        self: &Arc<Self>,
        request: &DnsRequest<'_>,
    ) -> Option<Arc<Self>> {
        // A reload may have ended the others.
        let Some(routes) = self.listener_routes.get().and_then(Weak::upgrade) else {
            return Some(Arc::clone(self));
        };
        let found = route_query(&routes, request);
        found.map(|(_, block)| Arc::clone(block))
    }

    /// Returns whether the listener routes queries for a name to this block, for at least some
    /// clients. The view of another block may or may not match, so it takes no name away.
    pub fn is_routed(&self, name: &Name, qtype: Rtype) -> bool {
        // The routing is gone only while a reload replaces it.
        let Some(routes) = self.listener_routes.get().and_then(Weak::upgrade) else {
            return true;
        };
        let is_self = |block: &Self| std::ptr::eq(block, self);
        let accepts = |block: &Self| is_self(block) || block.view().matches_all();
        closest_route(&routes, &name.into(), qtype, accepts)
            .is_some_and(|(_, block)| is_self(block))
    }

    /// Whether names are resolved elsewhere, too.
    pub(crate) fn recursion_available(&self) -> bool {
        self.parts.resolver.is_some()
    }
}

/// The zone and the block that a query belongs to.
pub(crate) fn route_query<'r>(
    zones: &'r ZoneRoutes,
    request: &DnsRequest<'_>,
) -> Option<(&'r Name, &'r Arc<RuntimeBlock>)> {
    let query = request.query;
    closest_route(zones, &query.qname, query.qtype, |block| {
        block.matches_view(request)
    })
}

/// The zone that is closest to a name, and the first of its blocks that `takes` the query.
#[inline]
pub(crate) fn closest_route<'r>(
    zones: &'r ZoneRoutes,
    qname: &Qname,
    qtype: Rtype,
    accepts: impl Fn(&RuntimeBlock) -> bool,
) -> Option<(&'r Name, &'r Arc<RuntimeBlock>)> {
    let mut matching = zones
        .iter()
        .filter(|(zone, block)| qname.is_within(zone) && accepts(block))
        .map(|(z, b)| (z, b));
    if qtype != Rtype::DS {
        return matching.next();
    }
    let mut last: Option<(&Name, _)> = None;
    for found in matching {
        if found.0.is_root() && last.is_some() {
            break;
        }
        if last.is_none_or(|(zone, _)| zone != found.0) {
            last = Some(found);
        }
    }
    last
}

// === impl Hooks ===

impl fmt::Debug for BlockHooks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Hooks")
            .field("log", &self.log.is_some())
            .field("errors", &self.errors.is_some())
            .field("metrics", &self.metrics.is_some())
            .field("lookups", &self.lookups.is_some())
            .finish()
    }
}
