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

mod address;
mod connection;
mod engine;
mod health;
mod origin;
mod readers;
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

use crate::metrics::{Metrics, prometheus};
use crate::readiness::Readiness;

use self::address::Listen;
use self::connection::{Listener, Source};
use self::engine::Engine;
use self::health::{HealthMetrics, SelfPoll};
use self::sharing::PortSharing;

pub use self::address::AddressError;
pub use self::readers::Readers;
pub use self::route::{Access, Event, Handler, Method, Request, Response, Route};
pub use self::socket::SOCKETS;

/// The admin endpoints of the process.
#[derive(Debug)]
pub struct Admin {
    /// What the endpoints tell about.
    services: Services,
    /// The addresses served now.
    listening: BTreeMap<Listen, Listening>,
    /// What is to be served as soon as its port is free.
    waiting: Plan,
    /// How much that is.
    waiting_count: IntGauge,
    /// The addresses at which `/health` is polled.
    polled: watch::Sender<Vec<SocketAddr>>,
    /// The thread that serves. Last, so that it ends after the listeners.
    engine: Engine,
}

/// One endpoint, as the configuration has it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Endpoint {
    /// Where to listen, as `host:port`; no host means every address.
    pub addr: String,
    /// What is found there.
    pub serves: Serves,
}

/// What an endpoint serves, beside the routes that are handed in for it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Serves {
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
pub struct Prepared {
    /// What is to be served, and where.
    plan: Plan,
    /// Listeners on the addresses that are new.
    fresh: BTreeMap<Listen, Fresh>,
    /// The reasons why some addresses have to wait.
    taken: Vec<BindError>,
    /// The optional endpoints that are left out: each address as typed, and the cause.
    skipped: Vec<(String, String)>,
    /// Ports shared with listeners that are to be closed.
    sharing: PortSharing,
}

/// What the endpoints tell about.
#[derive(Debug, Clone)]
pub struct Services {
    /// For `/metrics`.
    pub metrics: Metrics,
    /// For `/ready`.
    pub readiness: Readiness,
    /// What else is found at the endpoints: a path and method only once.
    pub routes: Vec<Route>,
    /// Who may read what is not for everybody.
    pub readers: Readers,
}

/// The endpoints could not be served.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum BindError {
    /// An address of the configuration is none.
    #[error(transparent)]
    Address(#[from] AddressError),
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
type Plan = BTreeMap<Listen, Wanted>;

/// What the configuration wants of one address.
#[derive(Debug)]
struct Wanted {
    /// The address as typed first.
    typed: String,
    /// Everything that is found there.
    serves: BTreeSet<Serves>,
}

/// A listener that is not served yet.
#[derive(Debug)]
struct Fresh {
    /// The listener.
    listener: TcpListener,
    /// The same socket, for its options.
    socket: Arc<Socket>,
    /// The address it got.
    local: SocketAddr,
}

/// A listener that is served.
#[derive(Debug)]
struct Listening {
    /// The address it got.
    local: SocketAddr,
    /// The endpoints at this address.
    serves: BTreeSet<Serves>,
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

impl Admin {
    /// Starts the admin thread and serves `endpoints`.
    pub fn bind(services: Services, endpoints: &[Endpoint]) -> Result<Self, BindError> {
        let registry = services.metrics.registry();
        let health = HealthMetrics::register(registry).map_err(BindError::Metrics)?;
        let waiting_count = IntGauge::new(
            "portolan_admin_endpoints_waiting",
            "Admin endpoints whose port is in use by another program.",
        );
        let waiting_count = waiting_count.map_err(BindError::Metrics)?;
        let registered = registry.register(Box::new(waiting_count.clone()));
        registered.map_err(BindError::Metrics)?;
        let engine = Engine::start().map_err(BindError::Thread)?;
        let (polled, targets) = watch::channel(Vec::new());
        let mut admin = Self {
            services,
            listening: BTreeMap::new(),
            waiting: Plan::new(),
            waiting_count,
            polled,
            engine,
        };
        let prepared = admin.prepare(endpoints)?;
        admin.commit(prepared);
        let poll = SelfPoll::new(health, targets);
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
    pub fn prepare(&self, endpoints: &[Endpoint]) -> Result<Prepared, BindError> {
        let mut skipped = Vec::new();
        let mut plan = plan(endpoints, &mut skipped)?;
        let mut fresh: BTreeMap<Listen, Fresh> = BTreeMap::new();
        let mut taken = Vec::new();
        let mut sharing = PortSharing::default();
        let mut missing: Vec<Listen> = plan
            .keys()
            .filter(|listen| !self.listening.contains_key(listen))
            .copied()
            .collect();
        // What has to be there takes the port first.
        missing.sort_by_key(|listen| plan.get(listen).is_some_and(Wanted::is_optional));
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
                    let error = BindError::Listen {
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
        Ok(Prepared {
            plan,
            fresh,
            taken,
            skipped,
            sharing,
        })
    }

    /// Serves exactly what was prepared.
    pub fn commit(&mut self, prepared: Prepared) {
        let Prepared {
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
    pub fn addresses(&self, endpoint: Serves) -> Vec<SocketAddr> {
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
            match socket.and_then(|socket| self.fresh(socket)) {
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
    fn open(&mut self, listen: Listen, wanted: Wanted, fresh: Fresh) {
        let Wanted { typed, serves } = wanted;
        if serves.contains(&Serves::Version) {
            info!(target: "plugin", "version endpoint listening on {typed}");
        }
        let router = routes::router(&serves, &self.services);
        let listening = self.serve(serves, fresh, router);
        self.listening.insert(listen, listening);
    }

    /// Tells the self-poll and the metrics what is served, and what waits.
    fn publish_state(&self) {
        self.polled.send_replace(self.addresses(Serves::Health));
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
            Source::Socket(UnixListener::from_std(listener)?)
        };
        let serves = BTreeSet::from([Serves::Health, Serves::Console]);
        let router = routes::router(&serves, &self.services);
        // What is served there never changes.
        let (_, routes) = watch::channel(router);
        let stop = self.engine.stop.child_token();
        self.engine
            .spawn(Listener::new(listener, routes, stop).run());
        Ok(name)
    }

    /// Listens on one address, if need be beside a listener that `plan` closes.
    fn listen(&self, listen: Listen, plan: &Plan, sharing: &mut PortSharing) -> io::Result<Fresh> {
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
        self.fresh(socket)
    }

    /// Makes a listener of a socket.
    fn fresh(&self, socket: Arc<Socket>) -> io::Result<Fresh> {
        let listener = net::TcpListener::from(socket.try_clone()?);
        let local = listener.local_addr()?;
        let _context = self.engine.runtime.enter();
        Ok(Fresh {
            listener: TcpListener::from_std(listener)?,
            socket,
            local,
        })
    }

    /// Whether a listener that `plan` keeps stands in the way of `listen`.
    fn is_planned(&self, listen: Listen, plan: &Plan) -> bool {
        let mut kept = self.listening.iter();
        kept.any(|(served, listening)| {
            listen.overlaps(listening.local) && plan.contains_key(served)
        })
    }

    /// The listeners that `plan` closes and that stand in the way of `listen`.
    fn closing(&self, listen: Listen, plan: &Plan) -> Vec<Arc<Socket>> {
        let served = self.listening.iter();
        let closing = served.filter(|(served, listening)| {
            listen.overlaps(listening.local) && !plan.contains_key(served)
        });
        closing
            .map(|(_, listening)| Arc::clone(&listening.socket))
            .collect()
    }

    /// Starts serving a listener.
    fn serve(&self, serves: BTreeSet<Serves>, fresh: Fresh, router: Router) -> Listening {
        let Fresh {
            listener,
            socket,
            local,
        } = fresh;
        let (router, routes) = watch::channel(router);
        let stop = self.engine.stop.child_token();
        self.engine
            .spawn(Listener::new(Source::Port(listener), routes, stop.clone()).run());
        Listening {
            local,
            serves,
            socket,
            router,
            stop,
        }
    }
}

// === impl Endpoint ===

impl Endpoint {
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
            && Listen::resolve(&self.addr).is_ok_and(|listen| listen.overlaps(other))
    }
}

// === impl Prepared ===

impl Prepared {
    /// Why some endpoints have to wait: the port is in use, or the host lacks the address.
    pub fn taken(&mut self) -> Vec<BindError> {
        std::mem::take(&mut self.taken)
    }

    /// Returns the optional endpoints that are left out: each address as typed, and the cause.
    pub fn skipped(&mut self) -> Vec<(String, String)> {
        std::mem::take(&mut self.skipped)
    }
}

// === impl BindError ===

impl BindError {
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

impl Wanted {
    /// Whether the server does without.
    fn is_optional(&self) -> bool {
        self.serves.iter().all(|serves| *serves == Serves::Version)
    }
}

// === impl Listening ===

impl Listening {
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
fn plan(endpoints: &[Endpoint], skipped: &mut Vec<(String, String)>) -> Result<Plan, AddressError> {
    let mut plan = Plan::new();
    for Endpoint { addr, serves } in endpoints {
        let listen = match Listen::resolve(addr) {
            Err(cause) if *serves == Serves::Version => {
                skipped.push((addr.clone(), cause.to_string()));
                continue;
            }
            resolved => resolved?,
        };
        let wanted = plan.entry(listen).or_insert_with(|| Wanted {
            typed: addr.clone(),
            serves: BTreeSet::new(),
        });
        wanted.serves.insert(*serves);
    }
    Ok(plan)
}
