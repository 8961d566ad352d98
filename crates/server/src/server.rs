//! The listeners of the server, and changing them while it runs.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::fmt;
use std::net::UdpSocket;
use std::sync::Arc;
use std::sync::Mutex;
use std::sync::PoisonError;
use std::sync::Weak;
use std::thread;
use std::thread::JoinHandle;
use std::time::Duration;

use arc_swap::ArcSwap;
use portolan_problems::ProblemReporter;
use portolan_proto::Name;
use portolan_table::RecordTable;
use tokio::runtime::Handle;
use tokio_util::sync::CancellationToken;

use crate::BindError;
use crate::ClientLimits;
use crate::Families;
use crate::ListenAddr;
use crate::ListenScheme;
use crate::ListenerRouting;
use crate::QueryTrace;
use crate::SocketOptions;
use crate::TraceRequest;
use crate::clock::now;
use crate::connection::ListenerContext;
use crate::connections::ConnectionRegistry;
use crate::handshakes::HandshakeLimiter;
use crate::listen::ListenerSockets;
use crate::problems;
use crate::queries::QueryRunner;
use crate::quic;
use crate::received::ServerState;
use crate::rotation::RotationCounters;
use crate::tcp;
use crate::top_names::TopNames;
use crate::trace;
use crate::udp::UdpWorker;

/// The running server: its listeners, and what they share.
///
/// A change comes in two steps. [`Server::prepare`] opens what is not open
/// yet and can fail without a trace; [`Server::commit`] cannot fail. A socket
/// that stays is not touched, so that no query is lost.
pub struct Server {
    /// What all listeners share.
    shared: Arc<ServerState>,
    /// Where queries wait for upstreams.
    queries: Arc<QueryRunner>,
    /// Open TCP connections.
    connections: Arc<ConnectionRegistry>,
    /// TLS handshakes.
    handshakes: Arc<HandshakeLimiter>,
    /// Bounds on clients.
    limits: ClientLimits,
    /// UDP workers of each listener that is not told how many it has.
    workers: usize,
    /// The listeners.
    listeners: Mutex<BTreeMap<ListenAddr, ActiveListener>>,
    /// Ports and sockets of listeners that have ended. A socket is closed once
    /// its worker has looked up and the last query from it is answered.
    stopped: Mutex<Vec<(u16, Weak<UdpSocket>)>>,
}

/// Sockets that are open and not yet served.
#[derive(Debug)]
pub struct PreparedListeners {
    /// Sockets of new listeners.
    opened: BTreeMap<ListenAddr, ListenerSockets>,
    /// All listeners and what they route.
    routings: BTreeMap<ListenAddr, ListenerRouting>,
}

/// One listener at work.
struct ActiveListener {
    /// Which block answers.
    routing: Arc<ArcSwap<ListenerRouting>>,
    /// Ends the listener.
    stop: CancellationToken,
    /// As what its sockets were opened.
    options: SocketOptions,
    /// Its UDP sockets.
    sockets: Vec<Arc<UdpSocket>>,
    /// Its UDP workers.
    workers: Vec<JoinHandle<()>>,
    reporter: ProblemReporter,
}

// === impl Server ===

impl Server {
    /// A server without listeners, whose queries wait on `runtime`.
    pub fn new(
        runtime: Handle,
        table: Arc<RecordTable>,
        families: Families,
        limits: ClientLimits,
        workers: usize,
    ) -> Self {
        Self {
            connections: Arc::new(ConnectionRegistry::new(limits, families.clone())),
            shared: Arc::new(ServerState {
                table,
                families,
                rotation: RotationCounters::default(),
                top_names: TopNames::default(),
            }),
            queries: Arc::new(QueryRunner::new(runtime, &limits)),
            handshakes: Arc::new(HandshakeLimiter::new()),
            limits,
            workers: workers.max(1),
            listeners: Mutex::default(),
            stopped: Mutex::default(),
        }
    }

    /// Opens the sockets of the listeners that are not there yet.
    ///
    /// # Errors
    ///
    /// [`BindError`] for the first that cannot be opened; those that could
    /// are closed again.
    pub fn prepare(
        &self,
        routings: BTreeMap<ListenAddr, ListenerRouting>,
    ) -> Result<PreparedListeners, BindError> {
        let current: BTreeSet<ListenAddr> = self.lock().keys().copied().collect();
        let mut opened = BTreeMap::new();
        let is_new = |(addr, _): &(&ListenAddr, &ListenerRouting)| !current.contains(addr);
        for (addr, routing) in routings.iter().filter(is_new) {
            // Where this process holds the port already, it is no stranger.
            let exclusive =
                current.iter().all(|other| other.port != addr.port) && !self.is_closing(addr.port);
            opened.insert(
                *addr,
                addr.bind(routing.sockets(), self.workers, exclusive)?,
            );
        }
        Ok(PreparedListeners { opened, routings })
    }

    /// Serves the prepared listeners from now on and ends all others.
    pub fn commit(&self, prepared: PreparedListeners) {
        let PreparedListeners {
            mut opened,
            routings,
        } = prepared;
        let mut listeners = self.lock();
        let mut stopped = self.stopped.lock().unwrap_or_else(PoisonError::into_inner);
        stopped.retain(|(_, socket)| socket.strong_count() > 0);
        listeners.retain(|addr, listener| {
            let stays = routings.contains_key(addr);
            if !stays {
                listener.shut_down();
                let sockets = listener.sockets.iter().map(Arc::downgrade);
                stopped.extend(sockets.map(|socket| (addr.port, socket)));
            }
            stays
        });
        drop(stopped);
        for (addr, routing) in routings {
            match (listeners.get(&addr), opened.remove(&addr)) {
                (Some(listener), _) => {
                    let has_changed = listener.options != routing.sockets();
                    let pending = has_changed.then(|| problems::socket_options_pending(addr));
                    listener
                        .reporter
                        .replace(problems::SOCKET_OPTIONS_PENDING, pending);
                    listener.routing.store(Arc::new(routing));
                }
                (None, Some(sockets)) => {
                    listeners.insert(addr, self.start(addr, sockets, routing));
                }
                (None, None) => {}
            }
        }
    }

    /// How a question would be answered at a listener, the first one if none is named;
    /// `None` if that is not there. Nobody notices.
    pub fn trace(&self, request: &TraceRequest, to: Option<ListenAddr>) -> Option<QueryTrace> {
        let (listener, routing) = {
            let listeners = self.lock();
            let mut listeners = listeners.iter();
            let found = listeners.find(|(addr, _)| to.is_none_or(|to| **addr == to))?;
            (*found.0, found.1.routing.load_full())
        };
        Some(trace::trace(
            &self.shared.table,
            &routing,
            listener,
            request,
        ))
    }

    /// The same once the upstreams have been asked that it ends with, as those of a client
    /// would be.
    pub async fn resolve(&self, trace: QueryTrace) -> Option<QueryTrace> {
        self.queries.run_untracked(trace.resolve()).await
    }

    /// Where queries are answered.
    pub fn listeners(&self) -> Vec<ListenAddr> {
        self.lock().keys().copied().collect()
    }

    /// The record table.
    pub fn table(&self) -> &Arc<RecordTable> {
        &self.shared.table
    }

    /// The names that clients ask for most over UDP, and how often each was noted since somebody
    /// watches. Whoever calls this watches for a few seconds more.
    pub fn watch_names(&self, limit: usize) -> Vec<(Name, u64)> {
        self.shared.top_names.watch(now(), limit)
    }

    /// Ends all listeners: what has been read is answered, for `grace` at
    /// most. Says whether all was answered.
    pub async fn shut_down(&self, grace: Duration) -> bool {
        let listeners = std::mem::take(&mut *self.lock());
        let mut workers = Vec::new();
        for listener in listeners.into_values() {
            listener.shut_down();
            workers.extend(listener.workers);
        }
        let joined = tokio::task::spawn_blocking(move || {
            for worker in workers {
                drop(worker.join());
            }
        });
        let drained = async {
            drop(joined.await);
            self.queries.finish().await;
        };
        tokio::time::timeout(grace, drained).await.is_ok()
    }

    /// Starts the workers of a listener.
    fn start(
        &self,
        addr: ListenAddr,
        sockets: ListenerSockets,
        routing: ListenerRouting,
    ) -> ActiveListener {
        let options = routing.sockets();
        let routing = Arc::new(ArcSwap::from_pointee(routing));
        let stop = CancellationToken::new();
        let reporter = ProblemReporter::new();
        let context = Arc::new(ListenerContext {
            addr,
            label: addr.label(),
            routing: Arc::clone(&routing),
            shared: Arc::clone(&self.shared),
            queries: Arc::clone(&self.queries),
            connections: Arc::clone(&self.connections),
            handshakes: Arc::clone(&self.handshakes),
            limits: self.limits,
            stop: stop.clone(),
        });
        let (udp, workers) = if addr.scheme == ListenScheme::Quic {
            let udp: Vec<_> = sockets.udp.into_iter().map(Arc::new).collect();
            for socket in &udp {
                self.queries
                    .run(quic::listen(Arc::clone(&context), Arc::clone(socket)));
            }
            (udp, Vec::new())
        } else {
            let start = |(index, socket)| {
                let started = self.start_worker(addr, index, socket, &routing, &stop);
                let report = |error: &std::io::Error| {
                    let problem = problems::listener_failed(addr, "a UDP worker", error);
                    reporter.raise_with(problem, |problem| {
                        let (problem, hint) = (problem.kind.code, &problem.remedy);
                        tracing::error!(%addr, %error, problem, hint, "cannot start a UDP worker");
                    });
                };
                started.inspect_err(report).ok()
            };
            (0..).zip(sockets.udp).filter_map(start).unzip()
        };
        if let Some(socket) = sockets.tcp {
            self.queries.run(tcp::listen(context, socket));
        }
        ActiveListener {
            routing,
            stop,
            options,
            sockets: udp,
            workers,
            reporter,
        }
    }

    /// Starts one worker of a listener on its socket. If it cannot start, the
    /// socket is closed: the kernel would go on to give it its share of the
    /// queries.
    fn start_worker(
        &self,
        addr: ListenAddr,
        index: usize,
        socket: UdpSocket,
        routing: &Arc<ArcSwap<ListenerRouting>>,
        stop: &CancellationToken,
    ) -> std::io::Result<(Arc<UdpSocket>, JoinHandle<()>)> {
        let bound = socket.local_addr()?;
        let socket = Arc::new(socket);
        let worker = UdpWorker {
            bound,
            segments: routing.load().sockets().segmentation,
            socket: Arc::clone(&socket),
            routing: Arc::clone(routing),
            shared: Arc::clone(&self.shared),
            queries: Arc::clone(&self.queries),
            stop: stop.clone(),
        };
        let thread = thread::Builder::new().name(format!("udp{addr}/{index}"));
        Ok((socket, thread.spawn(move || worker.run())?))
    }

    /// Whether a listener on `port` has ended and still has a socket.
    fn is_closing(&self, port: u16) -> bool {
        let stopped = self.stopped.lock().unwrap_or_else(PoisonError::into_inner);
        stopped
            .iter()
            .any(|(other, socket)| *other == port && socket.strong_count() > 0)
    }

    /// The listeners. A panic elsewhere leaves the map as good as it was.
    fn lock(&self) -> std::sync::MutexGuard<'_, BTreeMap<ListenAddr, ActiveListener>> {
        self.listeners
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }
}

impl fmt::Debug for Server {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Server")
            .field("limits", &self.limits)
            .finish_non_exhaustive()
    }
}

// === impl Listener ===

impl ActiveListener {
    /// Ends the listener as soon as what has arrived is answered.
    fn shut_down(&self) {
        self.stop.cancel();
        for socket in &self.sockets {
            // A worker looks up when it finds nothing to read. Where clients
            // do not pause, that would be never, were it to wait for more.
            drop(socket.set_nonblocking(true));
        }
    }
}

#[cfg(test)]
mod tests;
