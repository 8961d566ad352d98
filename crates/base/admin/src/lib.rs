//! The admin HTTP server: health, readiness, metrics, and routes that other crates supply.
//!
//! It runs on its own thread and runtime, so probes are answered however busy the DNS server is,
//! and admin clients cannot slow down DNS.
//!
//! Endpoints are changed in two steps, so that a reload can fail before anything has changed.
//! [`AdminServer::prepare`] binds the new addresses; [`AdminServer::commit`] starts serving them,
//! updates the routes of the existing addresses and closes the others. Dropping a
//! [`PreparedEndpoints`] undoes the preparation.
//!
//! A port that another program is using does not block the other endpoints: [`AdminServer::retry`]
//! binds it once it is free.

#![forbid(unsafe_code)]

mod access;
pub mod accounts;
mod activity;
mod address;
mod attempts;
mod authorization;
mod commands;
mod connection;
mod credentials;
mod dispatch;
mod engine;
pub mod error;
pub mod fields;
pub mod handler;
mod health;
mod identity;
mod named_token;
mod origin;
mod peer;
mod route;
mod routes;
pub mod settings;
mod setup_code;
mod sharing;
mod socket;
mod socket_file;
mod streams;
mod upload;
pub mod url;

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::io::{
    ErrorKind, {self},
};
use std::net::{
    Shutdown, SocketAddr, {self},
};
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use portolan_metrics::gauge_value;
use portolan_runtime::readiness::Readiness;
use portolan_telemetry::metrics::{MetricsRegistry, prometheus};
use prometheus::IntGauge;
use socket2::Socket;
use thiserror::Error;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tracing::info;

pub use self::access::{AdminAccessPolicy, AdminTlsConfig};
use self::address::ListenAddress;
pub use self::address::ListenAddressError;
use self::connection::{AcceptLoop, ListenSocket};
pub use self::credentials::{AdminCredentials, LOGIN_LIFETIME, MAX_LOGINS, TokenRejection};
use self::engine::AdminThread;
use self::health::{HealthSelfCheck, HealthSelfCheckMetrics};
pub use self::identity::{ChangeAuthor, RequestIdentity};
pub use self::named_token::{NamedToken, NamedTokenAccess};
pub use self::route::{
    AdminRequest, AdminResponse, AdminRoute, FALLBACK_PATH, RouteAccessLevel, RouteHandler,
    RouteMethod, ServerSentEvent,
};
use self::sharing::ReusePortGuard;
pub use self::socket::{SOCKET_PREFIX, STARTING_SOCKET_PREFIX, is_server_running};
use self::socket_file::SocketFile;
pub use self::socket_file::{SOCKET_FILE_ROUTE, descriptor_path, is_socket_file_name};
pub use self::upload::UploadError;

/// The HTTP server for the admin endpoints of the process: health, readiness, metrics and console.
#[derive(Debug)]
pub struct AdminServer {
    services: AdminServices,
    /// The active listeners, by address.
    listening: BTreeMap<ListenAddress, ActiveListener>,
    /// The endpoints that are waiting for their port to become free.
    waiting: ListenerPlan,
    /// The addresses that a waiting endpoint must not take.
    reserved: Vec<SocketAddr>,
    /// The gauge for the number of waiting addresses.
    waiting_count: IntGauge,
    /// The addresses at which `/health` is polled.
    polled: watch::Sender<Vec<SocketAddr>>,
    socket_file: Option<Arc<SocketFile>>,
    /// The serving thread. It is dropped after the listeners.
    engine: AdminThread,
    /// The thread that runs the handlers of the console, so that `/health` never waits for them. It
    /// is dropped after the last connection.
    console: AdminThread,
}

/// A configured admin endpoint: an address and the service offered there.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AdminEndpoint {
    /// The listen address as `host:port`; an empty host means all addresses.
    pub addr: String,
    /// The service offered at the address.
    pub serves: EndpointKind,
}

/// The kind of service that an admin endpoint offers, which selects its routes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum EndpointKind {
    /// `/health`: the process is alive.
    Health,
    /// `/ready`: every component is ready.
    Ready,
    /// `/metrics`: the metrics of the process.
    Metrics,
    /// The console pages and the API, through supplied routes.
    Console,
    /// The public address, through a supplied route.
    PublicAddress,
    /// A summary of the public address at `/`, unless the console uses that path.
    PublicAddressPage,
    /// The version, through a supplied route. This endpoint is optional: an address that serves
    /// nothing else is skipped if it cannot be bound.
    Version,
}

/// A set of admin endpoints that are bound but not served until they are committed.
#[derive(Debug)]
#[must_use = "endpoints are served when committed"]
pub struct PreparedEndpoints {
    plan: ListenerPlan,
    /// The listeners on new addresses.
    fresh: BTreeMap<ListenAddress, BoundListener>,
    /// The errors of the addresses that have to wait for their port.
    taken: Vec<AdminBindError>,
    /// The optional endpoints that are left out: each address as configured, and the cause.
    skipped: Vec<(String, String)>,
    /// Ports shared with listeners that are to be closed.
    sharing: ReusePortGuard,
}

/// The data sources, routes and access policy behind the admin endpoints.
#[derive(Debug, Clone)]
pub struct AdminServices {
    /// The metrics that `/metrics` exports.
    pub metrics: MetricsRegistry,
    /// The readiness that `/ready` reports.
    pub readiness: Readiness,
    /// Additional routes. Each combination of path and method may appear only once.
    pub routes: Vec<AdminRoute>,
    /// The access policy of the console and the API.
    pub access_policy: AdminAccessPolicy,
}

/// The error for admin endpoints that cannot be started.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum AdminBindError {
    /// A configured address is invalid.
    #[error(transparent)]
    Address(#[from] ListenAddressError),
    /// An address cannot be listened on.
    #[error("cannot listen on {addr}")]
    Listen {
        /// The address as configured.
        addr: String,
        /// The operating system's error.
        source: io::Error,
    },
    /// The thread or its runtime did not start.
    #[error("cannot start the admin thread")]
    Thread(#[source] io::Error),
    /// The endpoints' metrics are already registered.
    #[error("cannot register the metrics of /health")]
    Metrics(#[source] prometheus::Error),
}

/// The configured admin endpoints, grouped by listen address.
type ListenerPlan = BTreeMap<ListenAddress, PlannedListener>;

/// The endpoints that are configured for one listen address.
#[derive(Debug)]
struct PlannedListener {
    /// The address as it was first written in the configuration.
    typed: String,
    /// The services offered at the address.
    serves: BTreeSet<EndpointKind>,
}

/// A listener that is bound but not yet accepting connections.
#[derive(Debug)]
struct BoundListener {
    listener: TcpListener,
    /// A second handle to the socket, for setting options.
    socket: Arc<Socket>,
    /// The bound local address.
    local: SocketAddr,
}

/// The handle to a running admin listener.
#[derive(Debug)]
struct ActiveListener {
    /// The bound local address.
    local: SocketAddr,
    /// The endpoints at this address.
    serves: BTreeSet<EndpointKind>,
    /// A second handle to the socket, for setting options and shutting it down.
    socket: Arc<Socket>,
    /// Replaces the listener's routes.
    router: watch::Sender<Router>,
    stop: CancellationToken,
}

/// The time that connections get to finish after their listener is closed.
pub const CLOSE_GRACE: Duration = Duration::from_secs(1);

impl AdminServer {
    /// Starts the admin thread and serves `endpoints`.
    pub fn bind(
        services: AdminServices,
        endpoints: &[AdminEndpoint],
    ) -> Result<Self, AdminBindError> {
        let registry = services.metrics.registry();
        let health = HealthSelfCheckMetrics::register(registry).map_err(AdminBindError::Metrics)?;
        let waiting_count = IntGauge::new(
            "portolan_admin_endpoints_waiting",
            "Admin endpoints whose port is in use by another program.",
        )
        .map_err(AdminBindError::Metrics)?;
        registry
            .register(Box::new(waiting_count.clone()))
            .map_err(AdminBindError::Metrics)?;
        let engine = AdminThread::start("admin").map_err(AdminBindError::Thread)?;
        let console = AdminThread::start("console").map_err(AdminBindError::Thread)?;
        let (polled, targets) = watch::channel(Vec::new());
        let mut admin = Self {
            services,
            listening: BTreeMap::new(),
            waiting: ListenerPlan::new(),
            reserved: Vec::new(),
            waiting_count,
            polled,
            socket_file: None,
            engine,
            console,
        };
        let prepared = admin.prepare(endpoints)?;
        admin.commit(prepared);
        let poll = HealthSelfCheck::new(health, targets);
        admin.engine.spawn(poll.run(admin.engine.stop.clone()));
        Ok(admin)
    }

    /// Binds the addresses of `endpoints` that are not served yet.
    ///
    /// Nothing changes until the result is passed to [`AdminServer::commit`]; of several results,
    /// only the first may be committed. Host names other than `localhost` are resolved, which may
    /// block. An optional address that cannot be bound is listed by [`PreparedEndpoints::skipped`],
    /// and is retried only if it is reserved. Any other address that is in use, or that the host does not have
    /// yet, waits and is listed by [`PreparedEndpoints::waiting_errors`].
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
        // Required endpoints get their ports before optional ones.
        missing.sort_by_key(|listen| plan.get(listen).is_some_and(PlannedListener::is_optional));
        for listen in missing {
            let bound = if self.is_reserved(listen) {
                Err(ErrorKind::AddrInUse.into())
            } else {
                self.listen(listen, &plan, &mut sharing)
            };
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
                    // A retry could take the port from a program that only restarts. A container
                    // is safe from that, so the endpoint waits for the end of its reservation.
                    if !self.is_reserved(listen) {
                        plan.remove(&listen);
                    }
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

    /// Switches to the prepared endpoints and closes all others.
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
                let router = routes::router(&wanted.serves, &self.services, &self.console.runtime);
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
        self.listening
            .values()
            .filter(|listener| listener.serves.contains(&endpoint))
            .map(|listener| listener.local)
            .collect()
    }

    /// Returns whether any endpoint is waiting for its port.
    pub fn is_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }

    /// Sets the addresses that belong to other programs even while they are free. An endpoint that
    /// is not open yet waits for them.
    pub fn set_reserved(&mut self, addresses: Vec<SocketAddr>) {
        self.reserved = addresses;
    }

    fn is_reserved(&self, listen: ListenAddress) -> bool {
        self.reserved
            .iter()
            .any(|address| listen.overlaps(*address))
    }

    /// Tries again to bind the waiting endpoints. Returns the addresses that were opened, as
    /// configured.
    pub fn retry(&mut self) -> Vec<String> {
        let mut opened = Vec::new();
        for (listen, wanted) in std::mem::take(&mut self.waiting) {
            if self.is_reserved(listen) {
                self.waiting.insert(listen, wanted);
                continue;
            }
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

    /// Starts serving the planned endpoints on a bound listener.
    fn open(&mut self, listen: ListenAddress, wanted: PlannedListener, fresh: BoundListener) {
        let PlannedListener { typed, serves } = wanted;
        if serves.contains(&EndpointKind::Version) {
            info!(target: "plugin", "version endpoint listening on {typed}");
        }
        let router = routes::router(&serves, &self.services, &self.console.runtime);
        let listening = self.serve(serves, fresh, router);
        self.listening.insert(listen, listening);
    }

    /// Updates the targets of the health self-check and the gauge of waiting addresses.
    fn publish_state(&self) {
        self.polled
            .send_replace(self.addresses(EndpointKind::Health));
        let waiting = gauge_value(self.waiting.len());
        self.waiting_count.set(waiting);
    }

    /// Binds one address, temporarily sharing the port with listeners that `plan` closes if
    /// necessary.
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

    fn tls(&self) -> AdminTlsConfig {
        Arc::clone(&self.services.access_policy.tls)
    }

    /// Registers a listening socket with the admin runtime.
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

    /// Returns whether a listener that `plan` keeps conflicts with `listen`.
    fn is_planned(&self, listen: ListenAddress, plan: &ListenerPlan) -> bool {
        self.listening.iter().any(|(served, listening)| {
            listen.overlaps(listening.local) && plan.contains_key(served)
        })
    }

    /// Returns the sockets that conflict with `listen` and that `plan` closes.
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
        self.engine.spawn(
            AcceptLoop::new(
                ListenSocket::Tcp(listener),
                routes,
                self.tls(),
                stop.clone(),
            )
            .run(),
        );
        ActiveListener {
            local,
            serves,
            socket,
            router,
            stop,
        }
    }
}

impl AdminEndpoint {
    /// Returns the port, unless the address is invalid.
    pub fn port(&self) -> Option<u16> {
        self.addr.rsplit(':').next()?.parse().ok()
    }

    /// Returns whether this endpoint conflicts with a listener on `other`. An invalid address
    /// returns `false` here and is reported when it is prepared.
    pub fn overlaps(&self, other: SocketAddr) -> bool {
        // Resolve the name only if the ports match, because that may take seconds.
        self.port() == Some(other.port())
            && ListenAddress::resolve(&self.addr).is_ok_and(|listen| listen.overlaps(other))
    }
}

impl PreparedEndpoints {
    /// Takes the errors of the endpoints that have to wait, because the port is in use or the host
    /// lacks the address.
    pub fn waiting_errors(&mut self) -> Vec<AdminBindError> {
        std::mem::take(&mut self.taken)
    }

    /// Lists an optional endpoint that the caller has left out.
    pub fn skip(&mut self, addr: String, cause: &str) {
        self.skipped.push((addr, cause.to_owned()));
    }

    /// Returns the optional endpoints that are left out: each address as configured, and the cause.
    pub fn skipped(&mut self) -> Vec<(String, String)> {
        std::mem::take(&mut self.skipped)
    }
}

impl AdminBindError {
    /// Returns the affected address as configured, if the error concerns one.
    pub fn addr(&self) -> Option<&str> {
        match self {
            Self::Address(error) => Some(error.addr()),
            Self::Listen { addr, .. } => Some(addr),
            Self::Thread(_) | Self::Metrics(_) => None,
        }
    }
}

impl PlannedListener {
    /// Returns whether the server can run without this listener.
    fn is_optional(&self) -> bool {
        self.serves
            .iter()
            .all(|serves| *serves == EndpointKind::Version)
    }
}

impl ActiveListener {
    /// Stops accepting connections, and lets running requests finish.
    fn close(&self) {
        self.stop.cancel();
        // The admin thread drops the socket later, and until then it would accept connections meant
        // for its replacement. An error means that it is already closed.
        let _ = self.socket.shutdown(Shutdown::Both);
    }
}

/// Groups endpoints by address. Optional ones without a valid address go to `skipped`.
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
