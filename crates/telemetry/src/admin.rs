//! HTTP endpoints: health, readiness, metrics, and the routes that are handed in.
//!
//! They live on a thread with a runtime of their own: whatever the rest of the
//! server is busy with, a probe is answered, and whatever a client does to these
//! endpoints, the rest of the server does not notice.
//!
//! Changing the endpoints takes two steps, so that a reload can fail before
//! anything has changed. [`Admin::prepare`] listens on the addresses that are
//! new; [`Admin::commit`] starts serving them, changes what the kept addresses
//! serve, and closes the others. A [`Prepared`] that is dropped leaves no trace.
//!
//! A port that another program has keeps nobody else from being served:
//! [`Admin::retry`] takes it once it is free.

mod access;
mod address;
mod connection;
mod engine;
mod health;
mod origin;
mod route;
mod routes;
mod sharing;
mod socket;
mod streams;

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};
use std::net::{self, Shutdown, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use prometheus::IntGauge;
use socket2::Socket;
use thiserror::Error;
use tokio::net::{TcpListener, UnixListener};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tracing::info;

use crate::metrics::{MetricsRegistry, prometheus};
use crate::readiness::Readiness;

use self::address::ListenAddress;
use self::connection::{AcceptLoop, ListenSocket};
use self::engine::AdminThread;
use self::health::{HealthMetrics, HealthSelfCheck};
use self::sharing::ReusePortGuard;

pub use self::access::AccessPolicy;
pub use self::address::ListenAddressError;
pub use self::route::{
    AdminRequest, AdminResponse, AdminRoute, RouteAccess, RouteHandler, RouteMethod, StreamEvent,
};
pub use self::socket::SOCKET_PREFIX;

/// The admin endpoints of the process.
#[derive(Debug)]
pub struct AdminServer {
    /// What the endpoints tell about.
    services: AdminServices,
    /// The addresses served now.
    listening: BTreeMap<ListenAddress, ActiveListener>,
    /// What is to be served as soon as its port is free.
    waiting: ListenerPlan,
    /// How much that is.
    waiting_count: IntGauge,
    /// The addresses at which `/health` is polled.
    polled: watch::Sender<Vec<SocketAddr>>,
    /// The thread that serves. Last, so that it ends after the listeners.
    engine: AdminThread,
}

/// One endpoint, as the configuration has it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AdminEndpoint {
    /// Where to listen, as `host:port`; no host means every address.
    pub addr: String,
    /// What is found there.
    pub serves: EndpointKind,
}

/// What an endpoint serves, beside the routes that are handed in for it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum EndpointKind {
    /// `/health`: the process is alive.
    Health,
    /// `/ready`: every part is ready.
    Ready,
    /// `/metrics`: the metrics of the process.
    Metrics,
    /// The pages and the API, by routes that are handed in.
    Console,
    /// The public address, by a route that is handed in.
    PublicAddress,
    /// A summary of the public address at `/`, unless the console has that path.
    PublicAddressPage,
    /// The version, by a route that is handed in. The server does without it: an
    /// address where only this is found may stay closed.
    Version,
}

/// Endpoints that are ready to be served.
#[derive(Debug)]
#[must_use = "endpoints are served when committed"]
pub struct PreparedEndpoints {
    /// What is to be served, and where.
    plan: ListenerPlan,
    /// Listeners on the addresses that are new.
    fresh: BTreeMap<ListenAddress, BoundListener>,
    /// The reasons why some addresses have to wait.
    taken: Vec<AdminBindError>,
    /// The optional endpoints that are left out: each address as typed, and the cause.
    skipped: Vec<(String, String)>,
    /// Ports shared with listeners that are to be closed.
    sharing: ReusePortGuard,
}

/// What the endpoints tell about.
#[derive(Debug, Clone)]
pub struct AdminServices {
    /// For `/metrics`.
    pub metrics: MetricsRegistry,
    /// For `/ready`.
    pub readiness: Readiness,
    /// What else is found at the endpoints: a path and method only once.
    pub routes: Vec<AdminRoute>,
    /// Who may read what is not for everybody.
    pub access_policy: AccessPolicy,
}

/// The endpoints could not be served.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum AdminBindError {
    /// An address of the configuration is none.
    #[error(transparent)]
    Address(#[from] ListenAddressError),
    /// An address cannot be listened on.
    #[error("cannot listen on {addr}")]
    Listen {
        /// The address as typed.
        addr: String,
        /// What the system says.
        source: io::Error,
    },
    /// The thread or its runtime did not start.
    #[error("cannot start the admin thread")]
    Thread(#[source] io::Error),
    /// Metrics of the endpoints are registered already.
    #[error("cannot register the metrics of /health")]
    Metrics(#[source] prometheus::Error),
}

/// The endpoints by address.
type ListenerPlan = BTreeMap<ListenAddress, PlannedListener>;

/// What the configuration wants of one address.
#[derive(Debug)]
struct PlannedListener {
    /// The address as typed first.
    typed: String,
    /// Everything that is found there.
    serves: BTreeSet<EndpointKind>,
}

/// A listener that is not served yet.
#[derive(Debug)]
struct BoundListener {
    /// The listener.
    listener: TcpListener,
    /// The same socket, for its options.
    socket: Arc<Socket>,
    /// The address it got.
    local: SocketAddr,
}

/// A listener that is served.
#[derive(Debug)]
struct ActiveListener {
    /// The address it got.
    local: SocketAddr,
    /// The endpoints at this address.
    serves: BTreeSet<EndpointKind>,
    /// The same socket, for its options.
    socket: Arc<Socket>,
    /// Replaces what is served.
    router: watch::Sender<Router>,
    /// Ends it.
    stop: CancellationToken,
}

/// How long connections may take to end when their listener is closed.
pub const CLOSE_GRACE: Duration = Duration::from_secs(1);

// === impl Admin ===

impl AdminServer {
    /// Starts the admin thread and serves `endpoints`.
    pub fn bind(
        services: AdminServices,
        endpoints: &[AdminEndpoint],
    ) -> Result<Self, AdminBindError> {
        let registry = services.metrics.registry();
        let health = HealthMetrics::register(registry).map_err(AdminBindError::Metrics)?;
        let waiting_count = IntGauge::new(
            "portolan_admin_endpoints_waiting",
            "Admin endpoints whose port is in use by another program.",
        );
        let waiting_count = waiting_count.map_err(AdminBindError::Metrics)?;
        let registered = registry.register(Box::new(waiting_count.clone()));
        registered.map_err(AdminBindError::Metrics)?;
        let engine = AdminThread::start().map_err(AdminBindError::Thread)?;
        let (polled, targets) = watch::channel(Vec::new());
        let mut admin = Self {
            services,
            listening: BTreeMap::new(),
            waiting: ListenerPlan::new(),
            waiting_count,
            polled,
            engine,
        };
        let prepared = admin.prepare(endpoints)?;
        admin.commit(prepared);
        let poll = HealthSelfCheck::new(health, targets);
        admin.engine.spawn(poll.run(admin.engine.stop.clone()));
        Ok(admin)
    }

    /// Listens on the addresses of `endpoints` that are not served yet.
    ///
    /// Nothing changes until the result is given to [`Admin::commit`]; of several
    /// results, only the first may be. Names other than `localhost` are looked up,
    /// which may block. An address that nobody waits for and that cannot be
    /// listened on is left out, and listed by [`Prepared::skipped`]. One that is in use, or
    /// that the host does not have yet, waits and is listed by [`Prepared::taken`].
    pub fn prepare(
        &self,
        endpoints: &[AdminEndpoint],
    ) -> Result<PreparedEndpoints, AdminBindError> {
        let mut skipped = Vec::new();
        let mut plan = plan(endpoints, &mut skipped)?;
        let mut fresh: BTreeMap<ListenAddress, BoundListener> = BTreeMap::new();
        let mut taken = Vec::new();
        let mut sharing = ReusePortGuard::default();
        let mut missing: Vec<ListenAddress> = plan
            .keys()
            .filter(|listen| !self.listening.contains_key(listen))
            .copied()
            .collect();
        // What has to be there takes the port first.
        missing.sort_by_key(|listen| plan.get(listen).is_some_and(PlannedListener::is_optional));
        for listen in missing {
            let bound = self.listen(listen, &plan, &mut sharing);
            match (bound, plan.get(&listen)) {
                (Ok(bound), _) => {
                    fresh.insert(listen, bound);
                }
                (Err(source), Some(wanted)) if !wanted.is_optional() => {
                    let can_wait = matches!(
                        source.kind(),
                        ErrorKind::AddrInUse | ErrorKind::AddrNotAvailable
                    );
                    let error = AdminBindError::Listen {
                        addr: wanted.typed.clone(),
                        source,
                    };
                    let is_ours = self.is_planned(listen, &plan)
                        || fresh.values().any(|fresh| listen.overlaps(fresh.local));
                    if !can_wait || is_ours {
                        return Err(error);
                    }
                    taken.push(error);
                }
                (Err(cause), wanted) => {
                    skipped.extend(wanted.map(|it| (it.typed.clone(), cause.to_string())));
                    plan.remove(&listen);
                }
            }
        }
        Ok(PreparedEndpoints {
            plan,
            fresh,
            taken,
            skipped,
            sharing,
        })
    }

    /// Serves exactly what was prepared.
    pub fn commit(&mut self, prepared: PreparedEndpoints) {
        let PreparedEndpoints {
            plan,
            mut fresh,
            taken: _,
            skipped: _,
            sharing,
        } = prepared;
        self.listening.retain(|listen, listening| {
            let keep = plan.contains_key(listen);
            if !keep {
                listening.close();
            }
            keep
        });
        self.waiting.clear();
        for (listen, wanted) in plan {
            if let Some(fresh) = fresh.remove(&listen) {
                self.open(listen, wanted, fresh);
            } else if let Some(listening) = self.listening.get_mut(&listen) {
                let router = routes::router(&wanted.serves, &self.services);
                drop(listening.router.send_replace(router));
                listening.serves = wanted.serves;
            } else {
                self.waiting.insert(listen, wanted);
            }
        }
        self.publish_state();
        drop(sharing);
    }

    /// Returns the addresses at which an endpoint is open. An address that waits for its port
    /// is not among them.
    pub fn addresses(&self, endpoint: EndpointKind) -> Vec<SocketAddr> {
        let listeners = self.listening.values();
        let serving = listeners.filter(|listener| listener.serves.contains(&endpoint));
        serving.map(|listener| listener.local).collect()
    }

    /// Whether something waits for its port.
    pub fn is_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }

    /// Serves what waits for its port, if that is free by now. Returns the addresses that
    /// were opened, as typed.
    pub fn retry(&mut self) -> Vec<String> {
        let mut opened = Vec::new();
        for (listen, wanted) in std::mem::take(&mut self.waiting) {
            let socket = listen.open(false).map(Arc::new);
            match socket.and_then(|socket| self.register_socket(socket)) {
                Ok(fresh) => {
                    info!(target: "plugin", "endpoint listening on {}", wanted.typed);
                    opened.push(wanted.typed.clone());
                    self.open(listen, wanted, fresh);
                }
                Err(_) => {
                    self.waiting.insert(listen, wanted);
                }
            }
        }
        self.publish_state();
        opened
    }

    /// Serves what is wanted of an address.
    fn open(&mut self, listen: ListenAddress, wanted: PlannedListener, fresh: BoundListener) {
        let PlannedListener { typed, serves } = wanted;
        if serves.contains(&EndpointKind::Version) {
            info!(target: "plugin", "version endpoint listening on {typed}");
        }
        let router = routes::router(&serves, &self.services);
        let listening = self.serve(serves, fresh, router);
        self.listening.insert(listen, listening);
    }

    /// Tells the self-poll and the metrics what is served, and what waits.
    fn publish_state(&self) {
        self.polled
            .send_replace(self.addresses(EndpointKind::Health));
        let waiting = i64::try_from(self.waiting.len()).unwrap_or(i64::MAX);
        self.waiting_count.set(waiting);
    }

    /// Serves programs beside this one, whatever is found at a `health` endpoint and the API, at a socket
    /// that is named after the port. Gives its name.
    ///
    /// # Errors
    ///
    /// What the system says, if there can be no such socket.
    pub fn open_socket(&self, port: u16) -> io::Result<String> {
        let (listener, name) = socket::listen(port)?;
        let listener = {
            let _context = self.engine.runtime.enter();
            ListenSocket::Unix(UnixListener::from_std(listener)?)
        };
        let serves = BTreeSet::from([EndpointKind::Health, EndpointKind::Console]);
        let router = routes::router(&serves, &self.services);
        // What is served there never changes.
        let (_, routes) = watch::channel(router);
        let stop = self.engine.stop.child_token();
        self.engine
            .spawn(AcceptLoop::new(listener, routes, stop).run());
        Ok(name)
    }

    /// Listens on one address, if need be beside a listener that `plan` closes.
    fn listen(
        &self,
        listen: ListenAddress,
        plan: &ListenerPlan,
        sharing: &mut ReusePortGuard,
    ) -> io::Result<BoundListener> {
        let socket = match listen.open(false) {
            Err(error) if error.kind() == ErrorKind::AddrInUse => {
                let closing = self.closing(listen, plan);
                if closing.is_empty() {
                    return Err(error);
                }
                sharing.open(closing)?;
                let socket = Arc::new(listen.open(true)?);
                sharing.add(Arc::clone(&socket));
                socket
            }
            opened => Arc::new(opened?),
        };
        self.register_socket(socket)
    }

    /// Makes a listener of a socket.
    fn register_socket(&self, socket: Arc<Socket>) -> io::Result<BoundListener> {
        let listener = net::TcpListener::from(socket.try_clone()?);
        let local = listener.local_addr()?;
        let _context = self.engine.runtime.enter();
        Ok(BoundListener {
            listener: TcpListener::from_std(listener)?,
            socket,
            local,
        })
    }

    /// Whether a listener that `plan` keeps stands in the way of `listen`.
    fn is_planned(&self, listen: ListenAddress, plan: &ListenerPlan) -> bool {
        let mut kept = self.listening.iter();
        kept.any(|(served, listening)| {
            listen.overlaps(listening.local) && plan.contains_key(served)
        })
    }

    /// The listeners that `plan` closes and that stand in the way of `listen`.
    fn closing(&self, listen: ListenAddress, plan: &ListenerPlan) -> Vec<Arc<Socket>> {
        let served = self.listening.iter();
        let closing = served.filter(|(served, listening)| {
            listen.overlaps(listening.local) && !plan.contains_key(served)
        });
        closing
            .map(|(_, listening)| Arc::clone(&listening.socket))
            .collect()
    }

    /// Starts serving a listener.
    fn serve(
        &self,
        serves: BTreeSet<EndpointKind>,
        fresh: BoundListener,
        router: Router,
    ) -> ActiveListener {
        let BoundListener {
            listener,
            socket,
            local,
        } = fresh;
        let (router, routes) = watch::channel(router);
        let stop = self.engine.stop.child_token();
        self.engine
            .spawn(AcceptLoop::new(ListenSocket::Tcp(listener), routes, stop.clone()).run());
        ActiveListener {
            local,
            serves,
            socket,
            router,
            stop,
        }
    }
}

// === impl Endpoint ===

impl AdminEndpoint {
    /// Whether it cannot be served beside a listener on `other`. What is wrong with
    /// its own address is said when it is prepared.
    pub fn overlaps(&self, other: SocketAddr) -> bool {
        let port = self
            .addr
            .rsplit(':')
            .next()
            .and_then(|port| port.parse().ok());
        // A name is looked up only where it matters: that may take seconds.
        port == Some(other.port())
            && ListenAddress::resolve(&self.addr).is_ok_and(|listen| listen.overlaps(other))
    }
}

// === impl Prepared ===

impl PreparedEndpoints {
    /// Why some endpoints have to wait: the port is in use, or the host lacks the address.
    pub fn waiting_errors(&mut self) -> Vec<AdminBindError> {
        std::mem::take(&mut self.taken)
    }

    /// Returns the optional endpoints that are left out: each address as typed, and the cause.
    pub fn skipped(&mut self) -> Vec<(String, String)> {
        std::mem::take(&mut self.skipped)
    }
}

// === impl BindError ===

impl AdminBindError {
    /// The address that it is about, as typed.
    pub fn addr(&self) -> Option<&str> {
        match self {
            Self::Address(error) => Some(error.addr()),
            Self::Listen { addr, .. } => Some(addr),
            Self::Thread(_) | Self::Metrics(_) => None,
        }
    }
}

// === impl Wanted ===

impl PlannedListener {
    /// Whether the server does without.
    fn is_optional(&self) -> bool {
        self.serves
            .iter()
            .all(|serves| *serves == EndpointKind::Version)
    }
}

// === impl Listening ===

impl ActiveListener {
    /// Takes no more connections from now on, and lets requests finish.
    fn close(&self) {
        self.stop.cancel();
        // The thread drops the socket in its own time; until then it would take
        // connections that are meant for the address that replaces it. An error
        // means that it is closed already.
        let _ = self.socket.shutdown(Shutdown::Both);
    }
}

/// Sorts endpoints by address. Optional ones without a valid address go to `skipped`.
fn plan(
    endpoints: &[AdminEndpoint],
    skipped: &mut Vec<(String, String)>,
) -> Result<ListenerPlan, ListenAddressError> {
    let mut plan = ListenerPlan::new();
    for AdminEndpoint { addr, serves } in endpoints {
        let listen = match ListenAddress::resolve(addr) {
            Err(cause) if *serves == EndpointKind::Version => {
                skipped.push((addr.clone(), cause.to_string()));
                continue;
            }
            resolved => resolved?,
        };
        let wanted = plan.entry(listen).or_insert_with(|| PlannedListener {
            typed: addr.clone(),
            serves: BTreeSet::new(),
        });
        wanted.serves.insert(*serves);
    }
    Ok(plan)
}
