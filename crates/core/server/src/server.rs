//! The server's listeners, and their reconfiguration while it runs.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{SocketAddr, UdpSocket};
use std::sync::{Arc, OnceLock, Weak};
use std::thread::JoinHandle;
use std::time::Duration;
use std::{fmt, thread};

use arc_swap::ArcSwap;
use nix::sys::eventfd::{EfdFlags, EventFd};
use parking_lot::Mutex;
use portolan_corefile::key::ServerBlockScheme;
use portolan_problems::{ProblemReporter, RepeatedFailures};
use portolan_proto::Name;
use portolan_table::RecordTable;
use tokio::runtime::Handle;
use tokio_util::sync::CancellationToken;

use crate::clock::now;
use crate::listen::address::ListenerSockets;
use crate::listen::connection::ListenerContext;
use crate::listen::connections::ConnectionRegistry;
use crate::listen::gate::ServingGate;
use crate::listen::handshakes::HandshakeLimiter;
use crate::listen::sender::UdpSenders;
use crate::listen::udp::UdpWorker;
use crate::listen::{problems, quic, tcp};
use crate::local::rotation::RoundRobinCounters;
use crate::metrics::top_names::TopNamesSampler;
use crate::multisocket::SocketOptions;
use crate::pipeline::queries::QueryRunner;
use crate::pipeline::received::ServerState;
use crate::{
    BindError, ClientLimits, InheritedSockets, ListenAddr, ListenerRouting, QueryTrace,
    QueryTraceRequest, ServerMetrics, trace,
};

/// The running DNS server: its listeners and their shared state.
///
/// Reconfiguration has two steps. [`Server::prepare`] opens the new sockets and can fail without
/// side effects. [`Server::commit`] cannot fail. Sockets that remain are not touched, so that no
/// query is lost.
pub struct Server {
    shared: Arc<ServerState>,
    queries: Arc<QueryRunner>,
    connections: Arc<ConnectionRegistry>,
    handshakes: Arc<HandshakeLimiter>,
    limits: ClientLimits,
    /// The default number of UDP workers per listener.
    workers: usize,
    inherited: InheritedSockets,
    /// The gate of [`Self::hold_queries`], if that was called.
    gate: OnceLock<Arc<ServingGate>>,
    /// Reports the inherited sockets that no listener uses.
    reporter: ProblemReporter,
    listeners: Mutex<BTreeMap<ListenAddr, ActiveListener>>,
    /// The ports and sockets of stopped listeners. Such a socket closes once its worker has noticed
    /// the stop and its last query is answered.
    stopped: Mutex<Vec<(u16, Weak<UdpSocket>)>>,
}

/// A new set of listeners whose sockets are open but not yet served, ready for `Server::commit`.
#[derive(Debug)]
pub struct PreparedListeners {
    /// The sockets of the new listeners.
    opened: BTreeMap<ListenAddr, ListenerSockets>,
    /// The routes from zones to server blocks for every listener, new or existing.
    routings: BTreeMap<ListenAddr, ListenerRouting>,
}

/// A running listener with its sockets and worker threads.
struct ActiveListener {
    /// The routes from zones to server blocks, replaced on reload.
    routing: Arc<ArcSwap<ListenerRouting>>,
    /// Cancelled to stop the listener.
    stop: CancellationToken,
    /// Wakes the sleeping UDP workers, so that they see the stop.
    stop_event: Option<Arc<EventFd>>,
    /// The options with which the sockets were opened.
    options: SocketOptions,
    sockets: Vec<Arc<UdpSocket>>,
    /// Whether `sockets` are duplicates of inherited sockets.
    is_udp_inherited: bool,
    workers: Vec<JoinHandle<()>>,
    reporter: ProblemReporter,
}

const CLOSING_CHECK_INTERVAL: Duration = Duration::from_millis(5);

/// The time for which a reload waits for a stopped socket, which forwarded queries keep open.
const MAX_CLOSING_WAIT: Duration = Duration::from_secs(5);

impl Server {
    /// Creates a server without listeners. Its pending queries run on `runtime`.
    pub fn new(
        runtime: Handle,
        table: Arc<RecordTable>,
        families: ServerMetrics,
        limits: ClientLimits,
        workers: usize,
    ) -> Self {
        Self {
            connections: Arc::new(ConnectionRegistry::new(limits, families.clone())),
            shared: Arc::new(ServerState {
                client_failures: RepeatedFailures::default(),
                table,
                families,
                rotation: RoundRobinCounters::default(),
                top_names: TopNamesSampler::default(),
            }),
            queries: Arc::new(QueryRunner::new(runtime, &limits)),
            handshakes: Arc::new(HandshakeLimiter::new()),
            limits,
            workers: workers.max(1),
            inherited: InheritedSockets::default(),
            gate: OnceLock::new(),
            reporter: ProblemReporter::new(),
            listeners: Mutex::default(),
            stopped: Mutex::default(),
        }
    }

    /// Makes listeners use the matching `inherited` sockets instead of opening their own.
    #[must_use]
    pub fn with_inherited_sockets(self, inherited: InheritedSockets) -> Self {
        Self { inherited, ..self }
    }

    /// Makes the listeners that start from now on leave their queries in the kernel, until
    /// [`Self::release_queries`] is called. This has an effect only once.
    pub fn hold_queries(&self) {
        self.gate.get_or_init(Arc::default);
    }

    /// Lets the listeners answer the queries that have waited, and all later ones.
    pub fn release_queries(&self) {
        if let Some(gate) = self.gate.get() {
            gate.open();
        }
    }

    /// Opens the sockets of the listeners that do not exist yet.
    ///
    /// # Errors
    ///
    /// [`BindError`] for the first socket that cannot be opened. The sockets opened before it are
    /// closed again.
    pub fn prepare(
        &self,
        routings: BTreeMap<ListenAddr, ListenerRouting>,
    ) -> Result<PreparedListeners, BindError> {
        let current: BTreeSet<ListenAddr> = self.listeners.lock().keys().copied().collect();
        let mut opened = BTreeMap::new();
        let is_new = |(addr, _): &(&ListenAddr, &ListenerRouting)| !current.contains(addr);
        let wanted: Vec<ListenAddr> = routings.keys().copied().collect();
        for (addr, routing) in routings.iter().filter(is_new) {
            if let Some(sockets) =
                self.inherited
                    .adopt(*addr, &wanted, routing.sockets(), self.workers)?
            {
                opened.insert(*addr, sockets);
                continue;
            }
            // If this process already holds the port, an exclusive bind would fail on its own
            // sockets.
            let exclusive =
                current.iter().all(|other| other.port != addr.port) && !self.is_closing(addr.port);
            opened.insert(
                *addr,
                addr.bind(routing.sockets(), self.workers, exclusive)?,
            );
        }
        Ok(PreparedListeners { opened, routings })
    }

    /// Waits briefly until stopped listeners have closed the ports that `wanted` opens again. A
    /// socket that shares its port with a closing one would lose some queries to it.
    pub async fn wait_for_closing(&self, wanted: impl Iterator<Item = &ListenAddr>) {
        let current = self.listeners();
        let ports: Vec<u16> = wanted
            .filter(|addr| !current.contains(addr))
            .map(|addr| addr.port)
            .collect();
        let closed = async {
            while ports.iter().any(|port| self.is_closing(*port)) {
                tokio::time::sleep(CLOSING_CHECK_INTERVAL).await;
            }
        };
        // After that, sharing the port is better than not serving it.
        drop(tokio::time::timeout(MAX_CLOSING_WAIT, closed).await);
    }

    /// Starts serving the prepared listeners and stops all others.
    pub fn commit(&self, prepared: PreparedListeners) {
        let PreparedListeners {
            mut opened,
            routings,
        } = prepared;
        let mut listeners = self.listeners.lock();
        let mut stopped = self.stopped.lock();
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
                    let has_changed = !listener.options.has_same_effect(routing.sockets());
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
        let active: Vec<ListenAddr> = listeners.keys().copied().collect();
        let unused = self
            .inherited
            .unused(&active)
            .map(|(transport, bound)| problems::inherited_socket_unused(transport, bound));
        self.reporter
            .replace(problems::INHERITED_SOCKET_UNUSED, unused);
    }

    /// Traces how a query would be answered at the listener `to`, or at the first listener if `to`
    /// is `None`. Returns `None` if there is no such listener. Tracing does not affect metrics or
    /// logs.
    pub fn trace(&self, request: &QueryTraceRequest, to: Option<ListenAddr>) -> Option<QueryTrace> {
        let (listener, routing) = {
            let listeners = self.listeners.lock();
            let (addr, listener) = listeners
                .iter()
                .find(|(addr, _)| to.is_none_or(|to| **addr == to))?;
            (*addr, listener.routing.load_full())
        };
        Some(trace::trace(
            &self.shared.table,
            &routing,
            listener,
            request,
        ))
    }

    /// Completes a trace that stopped before forwarding, by querying the upstreams as for a real
    /// client. Returns `None` if the task fails.
    pub async fn resolve(&self, trace: QueryTrace) -> Option<QueryTrace> {
        let table = Arc::clone(&self.shared.table);
        self.queries.run_untracked(trace.resolve(table)).await
    }

    /// Returns the addresses of the active listeners.
    pub fn listeners(&self) -> Vec<ListenAddr> {
        self.listeners.lock().keys().copied().collect()
    }

    /// Returns the addresses of the inherited sockets on `port`.
    pub fn inherited_addresses(&self, port: u16) -> BTreeSet<SocketAddr> {
        self.inherited
            .addresses()
            .filter(|bound| bound.port() == port)
            .collect()
    }

    /// Returns the record table.
    pub fn table(&self) -> &Arc<RecordTable> {
        &self.shared.table
    }

    /// Returns up to `limit` of the names most frequently queried over UDP, with their sample
    /// counts. Each call starts sampling, or keeps it on for a few more seconds.
    pub fn watch_names(&self, limit: usize) -> Vec<(Name, u64)> {
        self.shared.top_names.watch(now(), limit)
    }

    /// Stops all listeners and waits at most `grace` for received queries to be answered. Returns
    /// whether all of them were.
    pub async fn shut_down(&self, grace: Duration) -> bool {
        let listeners = std::mem::take(&mut *self.listeners.lock());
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
        let is_udp_inherited = sockets.is_udp_inherited;
        let routing = Arc::new(ArcSwap::from_pointee(routing));
        let stop = CancellationToken::new();
        let stop_event = EventFd::from_flags(EfdFlags::EFD_CLOEXEC)
            .ok()
            .map(Arc::new);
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
        let (udp, workers) = if addr.scheme == ServerBlockScheme::Quic {
            let udp: Vec<_> = sockets.udp.into_iter().map(Arc::new).collect();
            for socket in &udp {
                self.run_listener(quic::listen(Arc::clone(&context), Arc::clone(socket)));
            }
            (udp, Vec::new())
        } else {
            let mut senders = UdpSenders::new(&context);
            let start = |(index, socket)| {
                let started = self.start_worker(
                    &context,
                    &mut senders,
                    index,
                    socket,
                    is_udp_inherited,
                    stop_event.clone(),
                );
                let report = |error: &std::io::Error| {
                    let problem = problems::listener_failed(addr, "a UDP worker", error);
                    reporter.raise_with(problem, |problem| {
                        tracing::error!(
                            %addr,
                            %error,
                            problem = problem.kind.code,
                            hint = problem.remedy,
                            "cannot start a UDP worker"
                        );
                    });
                };
                started.inspect_err(report).ok()
            };
            (0..).zip(sockets.udp).filter_map(start).unzip()
        };
        for socket in sockets.tcp {
            self.run_listener(tcp::listen(Arc::clone(&context), socket));
        }
        ActiveListener {
            routing,
            stop,
            stop_event,
            options,
            sockets: udp,
            is_udp_inherited,
            workers,
            reporter,
        }
    }

    /// Starts one UDP worker on its socket. If that fails, the socket is closed, because the kernel
    /// would otherwise keep giving it a share of the queries.
    fn start_worker(
        &self,
        context: &ListenerContext,
        senders: &mut UdpSenders,
        index: usize,
        socket: UdpSocket,
        is_inherited: bool,
        stop_event: Option<Arc<EventFd>>,
    ) -> std::io::Result<(Arc<UdpSocket>, JoinHandle<()>)> {
        let ListenerContext {
            addr,
            routing,
            stop,
            ..
        } = context;
        let bound = socket.local_addr()?;
        let socket = Arc::new(socket);
        let worker = UdpWorker {
            bound,
            segments: routing.load().sockets().segmentation,
            socket: Arc::clone(&socket),
            sender: senders.sender_of(&socket)?,
            routing: Arc::clone(routing),
            shared: Arc::clone(&self.shared),
            queries: Arc::clone(&self.queries),
            is_inherited,
            stop_event,
            stop: stop.clone(),
        };
        let thread = thread::Builder::new().name(format!("udp{addr}/{index}"));
        let gate = self.gate.get().cloned();
        let run = move || {
            if let Some(gate) = gate {
                gate.wait_blocking();
            }
            worker.run();
        };
        Ok((socket, thread.spawn(run)?))
    }

    /// Starts the task that accepts the connections of one socket.
    fn run_listener(&self, listen: impl Future<Output = ()> + Send + 'static) {
        let gate = self.gate.get().cloned();
        self.queries.run(async move {
            if let Some(gate) = gate {
                gate.wait().await;
            }
            listen.await;
        });
    }

    /// Returns whether a stopped listener still holds a socket on `port`.
    fn is_closing(&self, port: u16) -> bool {
        let stopped = self.stopped.lock();
        stopped
            .iter()
            .any(|(other, socket)| *other == port && socket.strong_count() > 0)
    }
}

impl fmt::Debug for Server {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Server")
            .field("limits", &self.limits)
            .finish_non_exhaustive()
    }
}

impl ActiveListener {
    /// Stops the listener once the queries that have already arrived are answered. Those that wait
    /// in an inherited socket are left to its next listener.
    fn shut_down(&self) {
        self.stop.cancel();
        // Duplicates share their mode, and the workers of the next listener must block.
        if !self.is_udp_inherited {
            for socket in &self.sockets {
                // A worker checks for the stop when it finds nothing to read. With a blocking
                // socket and constant traffic, that would never happen.
                drop(socket.set_nonblocking(true));
            }
        }
        if let Some(event) = &self.stop_event {
            // This fails only if the counter overflows.
            let _: Result<_, _> = event.write(1);
        }
    }
}

#[cfg(test)]
mod tests;
