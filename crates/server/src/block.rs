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
use crate::ErrorLog;
use crate::Finisher;
use crate::Guard;
use crate::LocalLayer;
use crate::LookupLog;
use crate::Networks;
use crate::Notified;
use crate::QueryLog;
use crate::RefusedClients;
use crate::Request;
use crate::Stage;
use crate::Startup;
use crate::Transfers;
use crate::Tsig;
use crate::View;
use crate::metrics::BlockMetrics;
use crate::writer::UDP_PAYLOAD;

/// What a server block does with a query, in this order.
#[derive(Debug, Default)]
pub struct BlockParts {
    /// Which queries it is for.
    pub view: View,
    /// What lets queries pass or does not.
    pub guards: Vec<Arc<dyn Guard>>,
    /// What answers before the local layers.
    pub first: Vec<Arc<dyn Stage>>,
    /// `hosts`, `docker-cluster`, `traefik-externals`, one after another.
    pub local: Vec<LocalLayer>,
    /// Zones. They have their turn behind `hosts` and before the other local layers.
    pub zones: Vec<Arc<dyn Stage>>,
    /// `cache` and `forward`.
    pub resolver: Option<Resolver>,
    /// What answers where no upstream is asked.
    pub last: Vec<Arc<dyn Stage>>,
    /// What changes responses.
    pub finishers: Vec<Arc<dyn Finisher>>,
    /// Signed messages.
    pub tsig: Option<Arc<Tsig>>,
    /// Who gets the zones.
    pub transfers: Option<Arc<Transfers>>,
    /// How long a client waits at most; `None` for as long as upstreams take.
    pub patience: Option<Duration>,
    /// What hears that a zone has changed elsewhere.
    pub notified: Option<Arc<dyn Notified>>,
    /// How far the sources of the local layers have come.
    pub startup: Startup,
    /// What watches the block.
    pub hooks: Hooks,
}

/// Zones and their blocks.
pub(crate) type Routes = [(Name, Arc<Block>)];

/// One server block.
#[derive(Debug)]
pub struct Block {
    /// What it does.
    parts: BlockParts,
    /// Whether an ordinary query may be answered from the local layers, or go on to
    /// the upstreams, without a look at anything else.
    has_short_way: bool,
    /// Tell the names for which it may not.
    exceptions: Vec<fn(&Qname) -> bool>,
    /// Whether the addresses of local names take turns to be first.
    turns_addresses: bool,
    /// Most octets of a response over UDP.
    udp_payload: u16,
    /// Codes of the EDNS options that go on to upstreams.
    passed_options: Vec<u16>,
    /// The blocks of the same listener, this one among them.
    neighbors: OnceLock<Weak<Routes>>,
    /// The access rules of that listener, if it has any.
    access: OnceLock<Arc<AccessRules>>,
}

/// What watches a block.
#[derive(Clone, Default)]
pub struct Hooks {
    /// `log`.
    pub log: Option<Arc<dyn QueryLog>>,
    /// `errors`.
    pub errors: Option<Arc<dyn ErrorLog>>,
    /// `prometheus`.
    pub metrics: Option<Arc<BlockMetrics>>,
    /// Directives that count what they know.
    pub lookups: Option<Arc<dyn LookupLog>>,
    /// Clients that `forward` refused.
    pub refused_clients: Arc<RefusedClients>,
}

// === impl Block ===

impl Block {
    /// A block of these parts. Whoever adds a part has to say here whether the short
    /// way may pass it by.
    pub fn new(mut parts: BlockParts) -> Self {
        // A bound that changes nothing does not cost the short way.
        let has_effect = |guard: &Arc<dyn Guard>| guard.udp_limit() != Some(UDP_PAYLOAD);
        parts.guards.retain(has_effect);
        let BlockParts {
            view,
            guards,
            first,
            zones,
            finishers,
            tsig,
            hooks,
            // No transfer is an ordinary query, and no notice.
            transfers: _,
            notified: _,
            // The short way does as these say, or ends before them.
            local: _,
            resolver: _,
            last: _,
            // It is for those who wait.
            patience: _,
            startup: _,
        } = &parts;
        let Hooks {
            // Whoever watches single queries gets the whole of them.
            log,
            errors: _,
            metrics: _,
            lookups: _,
            refused_clients: _,
        } = hooks;
        // Whoever finds a block by its zone alone has to ask the views of all.
        let has_short_way = view.is_open()
            && guards.is_empty()
            && first.iter().all(|stage| stage.passes_ordinary())
            && zones.is_empty()
            && finishers.is_empty()
            && tsig.is_none()
            && log.is_none();
        let turns_addresses = !finishers.iter().any(|f| f.orders_addresses());
        let limits = guards.iter().filter_map(|guard| guard.udp_limit());
        let passed_options = guards.iter().flat_map(|guard| guard.passed_options());
        Self {
            passed_options: passed_options.collect(),
            has_short_way,
            exceptions: first.iter().filter_map(|stage| stage.exception()).collect(),
            turns_addresses,
            udp_payload: limits.min().unwrap_or(UDP_PAYLOAD),
            neighbors: OnceLock::new(),
            access: OnceLock::new(),
            parts,
        }
    }

    /// Which queries it is for.
    pub(crate) fn view(&self) -> &View {
        &self.parts.view
    }

    /// What lets queries pass or does not.
    pub(crate) fn guards(&self) -> &[Arc<dyn Guard>] {
        &self.parts.guards
    }

    /// What answers before the local layers.
    pub(crate) fn first(&self) -> &[Arc<dyn Stage>] {
        &self.parts.first
    }

    /// The local layers.
    #[inline]
    pub(crate) fn local(&self) -> &[LocalLayer] {
        &self.parts.local
    }

    /// The networks that clients are told apart by, if they are.
    pub(crate) fn networks(&self) -> Option<&Networks> {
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
    pub(crate) fn last(&self) -> &[Arc<dyn Stage>] {
        &self.parts.last
    }

    /// What changes responses.
    pub(crate) fn finishers(&self) -> &[Arc<dyn Finisher>] {
        &self.parts.finishers
    }

    /// What verifies messages.
    pub(crate) fn tsig(&self) -> Option<&Arc<Tsig>> {
        self.parts.tsig.as_ref()
    }

    /// What hears that a zone has changed elsewhere.
    pub(crate) fn notified(&self) -> Option<&dyn Notified> {
        self.parts.notified.as_deref()
    }

    /// What answers a query, if it asks for a transfer and there may be some.
    pub(crate) fn transfers_to(&self, query: &Query<'_>) -> Option<&Arc<Transfers>> {
        let is_transfer = matches!(query.qtype, Rtype::AXFR | Rtype::IXFR);
        let transfers = self.parts.transfers.as_ref();
        transfers.filter(|_| is_transfer && query.qclass == Class::IN)
    }

    /// How long a client waits at most.
    pub(crate) fn patience(&self) -> Option<Duration> {
        self.parts.patience
    }

    /// How far the sources of the local layers have come.
    pub(crate) fn startup(&self) -> &Startup {
        &self.parts.startup
    }

    /// What watches the block.
    #[inline]
    pub(crate) fn hooks(&self) -> &Hooks {
        &self.parts.hooks
    }

    /// Whether ordinary queries about a name may take the short way.
    #[inline]
    pub(crate) fn has_short_way(&self, qname: &Qname) -> bool {
        self.has_short_way && !self.exceptions.iter().any(|is_excepted| is_excepted(qname))
    }

    /// Whether the addresses of local names take turns to be first.
    pub(crate) fn turns_addresses(&self) -> bool {
        self.turns_addresses
    }

    /// The name that clients are told who ask for that of the server.
    pub(crate) fn nsid(&self) -> Option<&[u8]> {
        let mut finishers = self.parts.finishers.iter();
        finishers.find_map(|finisher| finisher.nsid())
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
        let BlockParts {
            first,
            local,
            zones,
            resolver,
            last,
            ..
        } = &self.parts;
        let stages = [first, zones, last];
        let has_stage = stages.iter().any(|stages| !stages.is_empty());
        has_stage || !local.is_empty() || resolver.is_some()
    }

    /// Whether a name is resolved elsewhere, if no local source knows it.
    pub(crate) fn claims(&self, qname: &Qname) -> bool {
        self.resolver()
            .is_some_and(|resolver| resolver.claims(qname))
    }

    /// Tells the block which others its listener has.
    pub(crate) fn meet(&self, neighbors: &Arc<Routes>, access: Option<&Arc<AccessRules>>) {
        // One that has several listeners stays with the first.
        self.neighbors.get_or_init(|| Arc::downgrade(neighbors));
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
        !self.parts.finishers.is_empty() || self.access().is_some()
    }

    pub(crate) fn has_access_rules(&self) -> bool {
        self.parts
            .guards
            .iter()
            .any(|guard| guard.controls_access())
            || self.tsig().is_some_and(|tsig| tsig.restricts_queries())
    }

    /// Returns a block that has only the view and the access rules of this one.
    pub(crate) fn access_rules_only(&self) -> Self {
        let acls = self.parts.guards.iter().filter(|it| it.controls_access());
        Self::new(BlockParts {
            view: self.parts.view.clone(),
            guards: acls.cloned().collect(),
            tsig: self.parts.tsig.clone(),
            ..BlockParts::default()
        })
    }

    /// Whether it is for a query, by its view.
    #[inline]
    pub(crate) fn takes(&self, request: &Request<'_>) -> bool {
        self.parts.view.is_open() || self.parts.view.takes(request)
    }

    /// The block that a question belongs to which this one leads to, if there is any.
    pub(crate) fn of_target(self: &Arc<Self>, request: &Request<'_>) -> Option<Arc<Self>> {
        // A reload may have ended the others.
        let Some(neighbors) = self.neighbors.get().and_then(Weak::upgrade) else {
            return Some(Arc::clone(self));
        };
        let found = of_query(&neighbors, request);
        found.map(|(_, block)| Arc::clone(block))
    }

    /// Returns whether the listener routes queries for a name to this block, for at least some
    /// clients. The view of another block may or may not match, so it takes no name away.
    pub fn is_routed(&self, name: &Name, qtype: Rtype) -> bool {
        // The routing is gone only while a reload replaces it.
        let Some(routes) = self.neighbors.get().and_then(Weak::upgrade) else {
            return true;
        };
        let is_self = |block: &Self| std::ptr::eq(block, self);
        let takes = |block: &Self| is_self(block) || block.view().is_open();
        closest(&routes, &name.into(), qtype, takes).is_some_and(|(_, block)| is_self(block))
    }

    /// Whether names are resolved elsewhere, too.
    pub(crate) fn recursion_available(&self) -> bool {
        self.parts.resolver.is_some()
    }
}

/// The zone and the block that a query belongs to.
pub(crate) fn of_query<'r>(
    zones: &'r Routes,
    request: &Request<'_>,
) -> Option<(&'r Name, &'r Arc<Block>)> {
    let query = request.query;
    closest(zones, &query.qname, query.qtype, |block| {
        block.takes(request)
    })
}

/// The zone that is closest to a name, and the first of its blocks that `takes` the query.
#[inline]
pub(crate) fn closest<'r>(
    zones: &'r Routes,
    qname: &Qname,
    qtype: Rtype,
    takes: impl Fn(&Block) -> bool,
) -> Option<(&'r Name, &'r Arc<Block>)> {
    let mut matching = zones
        .iter()
        .filter(|(zone, block)| qname.is_within(zone) && takes(block))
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

impl fmt::Debug for Hooks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Hooks")
            .field("log", &self.log.is_some())
            .field("errors", &self.errors.is_some())
            .field("metrics", &self.metrics.is_some())
            .field("lookups", &self.lookups.is_some())
            .finish()
    }
}
