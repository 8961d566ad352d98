//! The runtime form of a server block, and the selection of the block for a query.

pub(crate) mod access;
pub mod cancel;
pub(crate) mod failed_names;
pub(crate) mod id;
pub(crate) mod private_names;
pub(crate) mod refused_clients;
pub(crate) mod rejections;
pub(crate) mod routes;
pub(crate) mod routing;
pub(crate) mod startup;
pub(crate) mod tsig;
pub(crate) mod updates;
pub(crate) mod view;

use std::fmt;
use std::net::IpAddr;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use portolan_forward::Resolver;
use portolan_proto::{Class, Name, Qname, Query, Rtype, is_private};

use self::access::AccessRules;
use self::private_names::{PrivateClients, RootForwarder};
use self::routes::ZoneRoutes;
use crate::metrics::ServerBlockMetrics;
use crate::pipeline::writer::UDP_PAYLOAD;
use crate::{
    ClientNetworks, DnsRequest, ErrorLog, FailedNameLog, ForwardPolicy, LocalRecordLayer,
    LookupLog, NotifyHandler, QueryExclusions, QueryFilter, QueryLog, QueryStage, RefusedClientLog,
    ResponseFilter, SourceStartupProgress, TransferHandler, TsigPolicy, UpdateHandler,
    ViewConditions,
};

/// The components of a server block, in the order in which they process a query.
#[derive(Debug, Default)]
pub struct ServerBlockComponents {
    /// The view that selects the queries for this block.
    pub view: ViewConditions,
    /// Filters that allow, deny or rewrite a query before any stage sees it.
    pub query_filters: Vec<Arc<dyn QueryFilter>>,
    /// The clients that get private names even if they may not use a forwarder.
    pub private_clients: PrivateClients,
    /// The query handlers that run before the lookup in the local record table.
    pub early_stages: Vec<Arc<dyn QueryStage>>,
    /// The record table layers of the sources of names, in lookup order.
    pub local: Vec<LocalRecordLayer>,
    /// The query handlers that serve authoritative zones. They include the local names within them.
    pub zones: Vec<Arc<dyn QueryStage>>,
    /// The policy that blocks some of the queries that would be forwarded.
    pub forward_policy: Option<Arc<dyn ForwardPolicy>>,
    /// The resolver for `cache` and `forward`, if the block forwards.
    pub resolver: Option<Resolver>,
    /// The query handlers that run last, for queries that are not forwarded.
    pub late_stages: Vec<Arc<dyn QueryStage>>,
    /// Filters that modify responses before they are sent.
    pub response_filters: Vec<Arc<dyn ResponseFilter>>,
    /// The TSIG keys and policy, if the block handles signed messages.
    pub tsig: Option<Arc<TsigPolicy>>,
    /// The handler of outgoing zone transfers, if the block allows any.
    pub transfers: Option<Arc<TransferHandler>>,
    /// The maximum time to spend on a query; `None` to wait as long as the upstreams take.
    pub query_timeout: Option<Duration>,
    /// The handler of incoming NOTIFY messages, if any.
    pub notify_handler: Option<Arc<dyn NotifyHandler>>,
    /// The handler of dynamic updates, if any.
    pub update_handler: Option<Arc<dyn UpdateHandler>>,
    /// The initial loading progress of the block's record sources, such as containers and hosts
    /// files.
    pub startup: SourceStartupProgress,
    /// The logging and metrics hooks.
    pub hooks: ServerBlockTelemetry,
}

/// A server block: the filters, stages and resolver that process queries for a set of zones.
#[derive(Debug)]
pub struct RuntimeServerBlock {
    parts: ServerBlockComponents,
    /// Whether the fast path needs to know more about a query than its name and type, because the
    /// block has a view, rules or a log.
    needs_request: bool,
    /// Whether the fast path rotates the addresses of local names, for a source or for a filter.
    rotates_addresses: bool,
    /// Whether a response filter [only rotates](ResponseFilter::only_rotates).
    has_rotating_filter: bool,
    /// The maximum size of a UDP response, in octets.
    udp_payload: u16,
    /// The codes of the EDNS options that are passed on to upstreams.
    passed_options: Vec<u16>,
    /// All blocks of the same listener, including this one.
    listener_routes: OnceLock<Weak<ZoneRoutes>>,
    /// Whether the listener routes every query to this block.
    gets_all_queries: OnceLock<bool>,
    /// The access rules of the listener, if it has any.
    access: OnceLock<Arc<AccessRules>>,
    /// The listener's blocks for the root zone, whose forwarders decide who gets private names.
    root_forwarders: OnceLock<Arc<[RootForwarder]>>,
}

/// The logging and metrics hooks of a server block.
#[derive(Clone, Default)]
pub struct ServerBlockTelemetry {
    /// The query log of the `log` directive.
    pub log: Option<Arc<dyn QueryLog>>,
    /// The error log of the `errors` directive.
    pub errors: Option<Arc<dyn ErrorLog>>,
    /// The metrics of the `prometheus` directive.
    pub metrics: Option<Arc<ServerBlockMetrics>>,
    /// The hit and miss counters of the directives that answer from the local record table.
    pub lookups: Option<Arc<dyn LookupLog>>,
    /// The tracker of clients that were refused recursion or a private name.
    pub refused_clients: Arc<RefusedClientLog>,
    /// The counts of forwarded queries that have failed.
    pub failed_names: Arc<FailedNameLog>,
    /// The queries whose names only the directives `log` and `dnstap` may record.
    pub exclusions: QueryExclusions,
}

impl ServerBlockComponents {
    /// Returns whether the fast path needs to know more about a query than its name and type. The
    /// components are destructured exhaustively, so that adding one forces a decision on whether the
    /// fast path may skip it.
    fn needs_request(&self) -> bool {
        let Self {
            view,
            query_filters,
            early_stages,
            response_filters,
            tsig,
            hooks,
            // Transfers, NOTIFY messages and updates are not simple queries.
            transfers: _,
            notify_handler: _,
            update_handler: _,
            // The fast path either honors these components or exits before reaching them.
            private_clients: _,
            local: _,
            zones: _,
            forward_policy: _,
            resolver: _,
            late_stages: _,
            // These apply only to queries that have to wait.
            query_timeout: _,
            startup: _,
        } = self;
        let ServerBlockTelemetry {
            log,
            errors: _,
            metrics: _,
            lookups: _,
            refused_clients: _,
            failed_names: _,
            exclusions: _,
        } = hooks;

        !view.matches_all()
            || !query_filters.is_empty()
            || !early_stages.is_empty()
            || !response_filters.is_empty()
            || tsig.is_some()
            || log.is_some()
    }
}

impl RuntimeServerBlock {
    /// Creates a block from its components.
    pub fn new(mut parts: ServerBlockComponents) -> Self {
        // Drop a UDP size limit that equals the default, so that it does not disable the fast path.
        parts
            .query_filters
            .retain(|filter| filter.udp_limit() != Some(UDP_PAYLOAD));

        let orders_addresses = parts
            .response_filters
            .iter()
            .any(|filter| filter.orders_addresses());
        let has_rotating_filter = parts
            .response_filters
            .iter()
            .any(|filter| filter.only_rotates());
        let udp_limit = parts
            .query_filters
            .iter()
            .filter_map(|filter| filter.udp_limit())
            .min();
        let passed_options = parts
            .query_filters
            .iter()
            .flat_map(|filter| filter.passed_options())
            .collect();

        Self {
            passed_options,
            needs_request: parts.needs_request(),
            rotates_addresses: !orders_addresses,
            has_rotating_filter,
            udp_payload: udp_limit.unwrap_or(UDP_PAYLOAD),
            listener_routes: OnceLock::new(),
            gets_all_queries: OnceLock::new(),
            access: OnceLock::new(),
            root_forwarders: OnceLock::new(),
            parts,
        }
    }

    pub(crate) fn view(&self) -> &ViewConditions {
        &self.parts.view
    }

    pub(crate) fn query_filters(&self) -> &[Arc<dyn QueryFilter>] {
        &self.parts.query_filters
    }

    #[inline]
    pub(crate) fn private_clients(&self) -> &PrivateClients {
        &self.parts.private_clients
    }

    #[inline]
    fn root_forwarders(&self) -> &[RootForwarder] {
        self.root_forwarders.get().map_or(&[], |all| all)
    }

    pub(crate) fn early_stages(&self) -> &[Arc<dyn QueryStage>] {
        &self.parts.early_stages
    }

    #[inline]
    pub(crate) fn local(&self) -> &[LocalRecordLayer] {
        &self.parts.local
    }

    /// Returns the networks used to select answers by client address, if any of the block's record
    /// table layers has them.
    pub(crate) fn networks(&self) -> Option<&ClientNetworks> {
        ClientNetworks::of_block(&self.parts.local)
    }

    /// Returns the query handlers that serve authoritative zones.
    pub(crate) fn zones(&self) -> &[Arc<dyn QueryStage>] {
        &self.parts.zones
    }

    #[inline]
    pub(crate) fn resolver(&self) -> Option<&Resolver> {
        self.parts.resolver.as_ref()
    }

    #[inline]
    pub(crate) fn forward_policy(&self) -> Option<&dyn ForwardPolicy> {
        self.parts.forward_policy.as_deref()
    }

    pub(crate) fn late_stages(&self) -> &[Arc<dyn QueryStage>] {
        &self.parts.late_stages
    }

    pub(crate) fn response_filters(&self) -> &[Arc<dyn ResponseFilter>] {
        &self.parts.response_filters
    }

    pub(crate) fn tsig(&self) -> Option<&Arc<TsigPolicy>> {
        self.parts.tsig.as_ref()
    }

    pub(crate) fn notify_handler(&self) -> Option<&dyn NotifyHandler> {
        self.parts.notify_handler.as_deref()
    }

    pub(crate) fn update_handler(&self) -> Option<&dyn UpdateHandler> {
        self.parts.update_handler.as_deref()
    }

    /// Returns the transfer handler if `query` is an AXFR or IXFR request and the block allows
    /// transfers.
    pub(crate) fn transfer_handler_for(&self, query: &Query<'_>) -> Option<&Arc<TransferHandler>> {
        let is_transfer = matches!(query.qtype, Rtype::AXFR | Rtype::IXFR);
        if !is_transfer || query.qclass != Class::IN {
            return None;
        }
        self.parts.transfers.as_ref()
    }

    pub(crate) fn query_timeout(&self) -> Option<Duration> {
        self.parts.query_timeout
    }

    pub(crate) fn startup(&self) -> &SourceStartupProgress {
        &self.parts.startup
    }

    #[inline]
    pub(crate) fn hooks(&self) -> &ServerBlockTelemetry {
        &self.parts.hooks
    }

    #[inline]
    pub(crate) fn needs_request(&self) -> bool {
        self.needs_request
    }

    /// Returns whether a simple query may take the fast path, because no filter, early stage
    /// or TSIG requirement of the block can affect it. The fast path does the work of a filter that only rotates.
    pub fn allows_fast_path(&self, request: &DnsRequest<'_>) -> bool {
        let is_affected = self.may_intercept(request)
            || self
                .response_filters()
                .iter()
                .any(|filter| !filter.only_rotates() && filter.may_apply(request))
            || self.tsig().is_some_and(|tsig| tsig.requires(request.query));
        !is_affected
    }

    /// Returns whether the rule for private names, a query filter or an early stage may do anything
    /// but pass `request` on.
    #[inline]
    fn may_intercept(&self, request: &DnsRequest<'_>) -> bool {
        let Query { qname, qtype, .. } = request.query;
        self.may_hide(qname, *qtype, request.client.ip(), Some(request))
            || self
                .query_filters()
                .iter()
                .any(|filter| filter.may_apply(request))
            || self
                .early_stages()
                .iter()
                .any(|stage| stage.may_answer(request))
    }

    /// Returns whether a query for the target of a CNAME would come to this block, and reach its record
    /// table unchanged.
    pub(crate) fn reaches_table(self: &Arc<Self>, request: &DnsRequest<'_>) -> bool {
        self.zones().is_empty()
            && !self.may_intercept(request)
            && self
                .block_for_target(request)
                .is_some_and(|block| Arc::ptr_eq(&block, self))
    }

    /// Returns whether a response filter may change the response to `request`.
    pub(crate) fn filters_response(&self, request: &DnsRequest<'_>) -> bool {
        self.response_filters()
            .iter()
            .any(|filter| filter.may_apply(request))
    }

    pub(crate) fn rotates_addresses(&self) -> bool {
        self.rotates_addresses
    }

    pub(crate) fn has_rotating_filter(&self) -> bool {
        self.has_rotating_filter
    }

    /// Returns the server identifier for clients that send the NSID option, if one is configured.
    pub(crate) fn nsid(&self) -> Option<&[u8]> {
        self.parts
            .response_filters
            .iter()
            .find_map(|filter| filter.nsid())
    }

    /// Returns the maximum size of a UDP response to `client`, in octets. Public clients get at
    /// most the default, because fragments get lost outside private networks and large responses
    /// amplify floods (RFC 9715 §3.2).
    pub fn udp_payload(&self, client: IpAddr) -> u16 {
        if self.udp_payload > UDP_PAYLOAD && !is_private(client) {
            return UDP_PAYLOAD;
        }
        self.udp_payload
    }

    pub(crate) fn passed_options(&self) -> &[u16] {
        &self.passed_options
    }

    /// Returns whether the server block contains anything that can answer a query: a stage, a
    /// record table layer or a resolver.
    pub(crate) fn has_handler(&self) -> bool {
        let ServerBlockComponents {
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

    /// Returns whether `qname` is forwarded when no local source has it.
    pub(crate) fn claims(&self, qname: &Qname) -> bool {
        self.resolver()
            .is_some_and(|resolver| resolver.claims(qname))
    }

    /// Links the block to the routes, access rules and forwarders of its listener.
    fn attach_to_listener(
        &self,
        routes: &Arc<ZoneRoutes>,
        access: Option<&Arc<AccessRules>>,
        root_forwarders: &Arc<[RootForwarder]>,
    ) {
        // A block with several listeners stays linked to the first.
        self.listener_routes.get_or_init(|| Arc::downgrade(routes));
        self.gets_all_queries.get_or_init(|| {
            // The longest zones come first.
            routes.iter().next().is_some_and(|(zone, block)| {
                zone.is_root() && std::ptr::eq(&**block, self) && self.view().matches_all()
            })
        });
        self.root_forwarders
            .get_or_init(|| Arc::clone(root_forwarders));
        if let Some(access) = access {
            self.access.get_or_init(|| Arc::clone(access));
        }
    }

    #[inline]
    pub(crate) fn gets_all_queries(&self) -> bool {
        self.gets_all_queries.get() == Some(&true)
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
            .filter(|filter| filter.controls_access());
        Self::new(ServerBlockComponents {
            view: self.parts.view.clone(),
            query_filters: acls.cloned().collect(),
            tsig: self.parts.tsig.clone(),
            ..ServerBlockComponents::default()
        })
    }

    /// Returns whether the block's view matches `request`.
    #[inline]
    pub(crate) fn matches_view(&self, request: &DnsRequest<'_>) -> bool {
        self.parts.view.matches_all() || self.parts.view.matches(request)
    }

    /// Returns the block of the same listener that handles `request`, a follow-up query such as one
    /// for a CNAME target. Unless this block serves zones, it also stands in for a name that no block has.
    /// Returns `None` if views keep the query from all blocks that have the name.
    pub(crate) fn block_for_target(
        self: &Arc<Self>,
        request: &DnsRequest<'_>,
    ) -> Option<Arc<Self>> {
        // A reload may have dropped the other blocks.
        let Some(routes) = self.listener_routes.get().and_then(Weak::upgrade) else {
            return Some(Arc::clone(self));
        };
        if let Some((_, block)) = routes.find(request) {
            return Some(Arc::clone(block));
        }
        let Query { qname, qtype, .. } = request.query;
        let is_in_no_zone = routes.closest(qname, *qtype, None, |_| true).is_none();
        (is_in_no_zone && self.zones().is_empty()).then(|| Arc::clone(self))
    }

    /// Returns whether `request` has come to this block because of a zone other than the root.
    pub(crate) fn is_for_domain_of(&self, request: &DnsRequest<'_>) -> bool {
        let routes = self.listener_routes.get().and_then(Weak::upgrade);
        routes.is_some_and(|routes| {
            routes
                .find(request)
                .is_some_and(|(zone, _)| !zone.is_root())
        })
    }

    /// Returns whether the listener routes queries for a name to this server block, for at least
    /// some clients. Other blocks that have a view are ignored, since their view may not match.
    pub fn is_routed(&self, name: &Name, qtype: Rtype) -> bool {
        // The routing is gone only while a reload replaces it.
        let Some(routes) = self.listener_routes.get().and_then(Weak::upgrade) else {
            return true;
        };
        let is_self = |block: &Self| std::ptr::eq(block, self);
        let accepts = |block: &Self| is_self(block) || block.view().matches_all();
        routes
            .closest(&name.into(), qtype, None, accepts)
            .is_some_and(|(_, block)| is_self(block))
    }

    /// Returns whether the block has a resolver, which determines the RA flag.
    pub(crate) fn recursion_available(&self) -> bool {
        self.parts.resolver.is_some()
    }
}

impl fmt::Debug for ServerBlockTelemetry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ServerBlockTelemetry")
            .field("log", &self.log.is_some())
            .field("errors", &self.errors.is_some())
            .field("metrics", &self.metrics.is_some())
            .field("lookups", &self.lookups.is_some())
            .finish()
    }
}
