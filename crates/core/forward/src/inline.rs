//! Forwards queries on the thread that received them.
//!
//! An [`InlineUdpForwarder`] serves a thread that reads datagrams in batches, without a task per query
//! and without another thread. It sends only simple queries and accepts only final answers. It
//! makes no decisions of its own: the choice of upstream, the validation of responses and caching
//! use the same code as the query runtime. Other queries are not started here. A query whose
//! response is late or not final continues in the query runtime as an [`UnfinishedQuery`], with its
//! socket, as if it had started there. [`stream`] does the same for upstreams that need a connection.
//!
//! Each forwarder has its own sockets, which it reuses by the rules of
//! [`crate::upstream::udp::idle`]. A socket that received anything while idle is closed when it is
//! next chosen or expires; until then the kernel holds the data.

mod readiness;
mod socket;
mod stream;
mod upstream;

use std::io;
use std::os::fd::BorrowedFd;
use std::sync::Arc;

use nix::sys::epoll::{Epoll, EpollCreateFlags, EpollEvent};
use portolan_proto::Message;
use rustix::io::Errno;
use rustix::net::{RecvFlags, SendFlags};
use slab::Slab;
use socket::{IdleSocketRef, InlineUpstreamSocket, close};
pub use stream::InlineOutcomeSink;
use stream::StreamSender;
use tokio::time::Instant;
use upstream::WorkerUpstreamState;

use crate::question::UpstreamProtocol;
use crate::resolver::{InlineResponseKind, InlineUpstreamQuery, UnfinishedQuery};
use crate::upstream::Upstream;
use crate::upstream::exchange::{StartedExchange, UDP_PAYLOAD};
use crate::upstream::udp::StartedUdpExchange;
use crate::upstream::udp::idle::ChosenSocket;
use crate::{ForwardAnswer, Question, Resolver, Transport};

/// Forwards the queries of one UDP worker thread, without a task for each. `T` is the caller's state for
/// each query.
#[derive(Debug)]
pub struct InlineUdpForwarder<T> {
    /// The epoll instance that watches some of the upstream sockets. `None` if it could not be
    /// created, in which case async tasks forward all queries.
    epoll: Option<Epoll>,
    /// All open sockets. A socket's key is also its epoll token.
    sockets: Slab<InlineUpstreamSocket>,
    /// The queries that await a response.
    pending: Slab<PendingUpstreamQuery<T>>,
    /// The sockets and queries of each upstream.
    upstreams: Vec<WorkerUpstreamState>,
    /// The way to upstreams that need a connection. Without it, async tasks forward those queries.
    streams: Option<StreamSender<T>>,
    /// The serial number of the most recently opened socket.
    last_socket_number: u64,
    /// The number of calls to [`Self::poll`] since the last one that blocked.
    busy_polls: u32,
    send_buffer: Vec<u8>,
    receive_buffer: Box<[u8; RECEIVE_BUFFER_SIZE]>,
    events: Box<[EpollEvent; MAX_EVENTS]>,
}

/// The caller's state for a query in an `InlineUdpForwarder`, which gives access to its question and
/// resolver.
pub trait InlineForwardRequest {
    /// Returns the resolver that should answer the query, if there is one.
    fn resolver(&self) -> Option<&Resolver>;

    /// Returns the question section in wire form, with the client's letter case.
    fn octets(&self) -> &[u8];

    /// Rebuilds the full `Question`, for a query that continues in an async task. If this returns
    /// `None`, the request is dropped.
    fn question(&self) -> Option<Question>;
}

/// The result of forwarding a query on a UDP worker thread: an answer, or a query that an async
/// task has to finish.
#[derive(Debug)]
pub enum InlineForwardOutcome {
    /// The upstream sent a final answer.
    Answer {
        /// The answer to send to the client.
        answer: ForwardAnswer,
        /// The time at which the answer was read.
        at: std::time::Instant,
    },
    /// The response was late or not final, so an async task has to continue the query.
    Unfinished(Box<UnfinishedQuery>),
}

/// A query that was sent upstream and awaits its response.
#[derive(Debug)]
struct PendingUpstreamQuery<T> {
    /// The caller's state for the query.
    item: T,
    /// The chosen upstream, and the state needed to cache the answer.
    inline_query: InlineUpstreamQuery,
    /// The DNS message id.
    id: u16,
    /// The time at which the query was sent.
    started: Instant,
    /// The number of datagrams that the upstream had refused (ICMP) when this query was sent.
    refusals: u64,
}

/// Whether a query still waits on a socket after that has been read.
#[derive(Clone, Copy, PartialEq, Eq)]
enum SocketReadOutcome {
    /// Nothing has arrived, or only a stray datagram.
    StillWaiting,
    /// The query was answered or handed over, or there was none.
    Done,
}

impl<T: InlineForwardRequest> InlineUdpForwarder<T> {
    /// Creates a forwarder with no sockets.
    pub fn new() -> Self {
        let epoll = Epoll::new(EpollCreateFlags::EPOLL_CLOEXEC).ok();
        if epoll.is_none() {
            tracing::warn!(
                plugin = "forward",
                "cannot create an epoll instance, forwarding without the fast path"
            );
        }
        Self {
            epoll,
            sockets: Slab::new(),
            pending: Slab::new(),
            upstreams: Vec::new(),
            streams: None,
            last_socket_number: 0,
            busy_polls: 0,
            send_buffer: Vec::with_capacity(SEND_BUFFER_SIZE),
            receive_buffer: Box::new([0; RECEIVE_BUFFER_SIZE]),
            events: Box::new([EpollEvent::empty(); MAX_EVENTS]),
        }
    }

    /// Lets this forwarder use connections too, and returns the task that passes the outcomes of those
    /// queries to `sink`. It ends after the forwarder and the last such query. The other methods do not count
    /// these queries.
    pub fn use_connections<S>(&mut self, sink: S) -> impl Future<Output = ()> + Send + use<T, S>
    where
        S: InlineOutcomeSink<T>,
        T: Send + 'static,
    {
        let (sender, task) = StreamSender::new(sink);
        self.streams = Some(sender);
        task
    }

    /// Writes the queries that [`Self::forward`] has queued on connections. The thread must have entered the
    /// query runtime, and must not be one of its own.
    pub fn write_queued(&mut self) {
        if let Some(streams) = &mut self.streams {
            streams.write_queued();
        }
    }

    /// Returns whether no query is waiting for a response over UDP.
    pub fn is_idle(&self) -> bool {
        self.pending.is_empty()
    }

    /// Returns whether it holds anything that [`Self::sweep_idle`] has yet to release.
    pub fn needs_sweep(&self) -> bool {
        !self.upstreams.is_empty()
    }

    /// Returns the number of queries that are waiting for a response over UDP.
    pub fn waiting(&self) -> usize {
        self.pending.len()
    }

    /// Sends a query upstream after a cache miss, or queues it for [`Self::write_queued`].
    ///
    /// # Errors
    ///
    /// Returns `item` if the query was not sent and has to go through [`Resolver::resolve`].
    pub fn forward(&mut self, question: &Question, item: T) -> Result<(), T> {
        debug_assert_eq!(question.octets(), item.octets());
        let now = Instant::now();
        let resolver = item.resolver();
        let Some(inline_query) = resolver.and_then(|resolver| resolver.begin_inline(question, now))
        else {
            return Err(item);
        };

        if inline_query.first.transport == Transport::Tcp {
            return match &mut self.streams {
                Some(streams) => streams.queue(question, item, inline_query, now),
                None => Err(item),
            };
        }
        if self.waiting() >= MAX_PENDING {
            return Err(item);
        }

        let upstream = inline_query.first.upstream();
        let id = rand::random();
        self.write_query(question, id, inline_query.first.edns);
        let refusals = upstream.refusals();
        let index = self.index_of(upstream);
        let Some(key) = self.send(index, upstream, now) else {
            return Err(item);
        };
        let Some((socket, state)) = self.sockets.get_mut(key).zip(self.upstreams.get_mut(index))
        else {
            return Err(item);
        };

        inline_query.record_sent(question);
        state.tally.sent();
        state.enqueue(key, socket, inline_query.first.due(now));
        socket.pending = Some(self.pending.insert(PendingUpstreamQuery {
            item,
            inline_query,
            id,
            started: now,
            refusals,
        }));
        state.prefetch_next_socket(&self.sockets);
        Ok(())
    }

    /// Passes the answers that have arrived, and the queries whose answer is late, to `each`. If
    /// `wait_for` is given, first blocks until there is something to pass on or that socket is
    /// readable, for at most 100 ms.
    ///
    /// `wait_for` is the socket from which the thread sends all its responses. It is not in the
    /// epoll set, which would be woken by every send; poll(2) watches it only during the wait.
    pub fn poll(
        &mut self,
        wait_for: Option<BorrowedFd<'_>>,
        mut each: impl FnMut(T, InlineForwardOutcome),
    ) {
        if let Some(socket) = wait_for {
            self.flush_metrics();
            self.wait(socket, &mut each);
        }
        let now = Instant::now();
        self.read_all(now, &mut each);
        self.hand_over_late(now, &mut each);
        self.flush_metrics();
    }

    /// Passes every pending query to `each` as unfinished, so that async tasks can continue them.
    pub fn hand_over_all(&mut self, mut each: impl FnMut(T, InlineForwardOutcome)) {
        for index in 0..self.upstreams.len() {
            self.hand_over_sent(index, &mut each);
        }
        self.flush_metrics();
    }

    /// Closes a batch of idle sockets that must not be reused, and drops the state of upstreams
    /// without sockets. Later calls close the rest.
    pub fn sweep_idle(&mut self) {
        let now = Instant::now();
        for state in &mut self.upstreams {
            state.forget_answered(&self.sockets);
            for _ in 0..MAX_CLOSED_PER_SWEEP {
                match state.idle.pop_invalid(now) {
                    Some(idle) => close(&mut self.sockets, idle),
                    None => break,
                }
            }
        }
        self.upstreams
            .retain(|state| !state.idle.is_empty() || !state.sent.is_empty());
    }

    /// Adds the thread-local counts to the metrics.
    fn flush_metrics(&self) {
        for state in &self.upstreams {
            state.tally.flush();
        }
    }

    /// Returns the index of the state for `upstream`, creating the state if necessary.
    fn index_of(&mut self, upstream: &Arc<Upstream>) -> usize {
        self.upstreams
            .iter()
            .position(|state| Arc::ptr_eq(&state.upstream, upstream))
            .unwrap_or_else(|| {
                self.upstreams.push(WorkerUpstreamState::new(upstream));
                self.upstreams.len() - 1
            })
    }

    /// Replaces the content of the send buffer with the query for `question`.
    #[inline]
    fn write_query(&mut self, question: &Question, id: u16, edns: bool) {
        self.send_buffer.clear();
        let payload_size = edns.then_some(UDP_PAYLOAD);
        question.write_query(
            &mut self.send_buffer,
            id,
            payload_size,
            UpstreamProtocol::Udp,
        );
    }

    /// Sends the query in the send buffer to `upstream`, from an idle socket or a new one. Returns
    /// the slab key of the socket, or `None` if the query could not be sent.
    fn send(&mut self, index: usize, upstream: &Arc<Upstream>, now: Instant) -> Option<usize> {
        let key = self.choose_socket(index, upstream, now)?;
        let socket = &mut self.sockets.get_mut(key)?.connected;
        socket.uses += 1;
        if rustix::net::send(&socket.io, &self.send_buffer, SendFlags::empty()).is_err() {
            // The route of a reused socket may be gone, and with it that of the others.
            if socket.uses > 1 {
                upstream.transports.invalidate();
            }
            self.sockets.remove(key);
            return None;
        }
        Some(key)
    }

    /// Returns the slab key of an idle socket that is safe to reuse, or else of a new one. `index`
    /// is that of the state for `upstream`.
    #[inline]
    fn choose_socket(&mut self, index: usize, upstream: &Upstream, now: Instant) -> Option<usize> {
        let state = self.upstreams.get_mut(index)?;
        if state.invalidations != upstream.transports.invalidations() {
            state.invalidations = upstream.transports.invalidations();
            state.idle.invalidate(now);
        }

        match state.idle.choose(now) {
            Some(ChosenSocket::Reusable(idle)) => {
                if let Some(key) = self.check_idle_socket(idle) {
                    return Some(key);
                }
            }
            Some(ChosenSocket::Invalid(idle)) => close(&mut self.sockets, idle),
            None => {}
        }

        // A new socket would exceed the budget; the query runtime uses single-use sockets instead.
        if !upstream.transports.has_room() {
            return None;
        }
        self.open(upstream)
    }

    /// Returns the key of an idle socket, unless it received data while idle. That data may be a
    /// spoofed response planted in advance, so the socket is closed.
    fn check_idle_socket(&mut self, idle: IdleSocketRef) -> Option<usize> {
        if !idle.is_open(&self.sockets) {
            return None;
        }
        let socket = self.sockets.get(idle.key)?;
        let received = rustix::net::recv(
            &socket.connected.io,
            &mut self.receive_buffer[..],
            RecvFlags::empty(),
        );
        if matches!(received, Err(Errno::AGAIN)) {
            return Some(idle.key);
        }
        self.sockets.remove(idle.key);
        None
    }

    /// Opens a socket to `upstream` and returns its slab key, or `None` if that fails.
    fn open(&mut self, upstream: &Upstream) -> Option<usize> {
        // Without an epoll, the socket could not be watched.
        self.epoll.as_ref()?;
        let connected = upstream.transports.connect().ok()?;
        self.last_socket_number += 1;
        Some(self.sockets.insert(InlineUpstreamSocket {
            connected,
            number: self.last_socket_number,
            pending: None,
            is_watched: false,
        }))
    }

    /// Reads one datagram from a socket, and completes its query or hands it over if the datagram
    /// is a response to it.
    fn read(
        &mut self,
        key: usize,
        now: Instant,
        each: &mut impl FnMut(T, InlineForwardOutcome),
    ) -> SocketReadOutcome {
        let Some(socket) = self.sockets.get_mut(key) else {
            return SocketReadOutcome::Done;
        };
        let pending = socket.pending.and_then(|index| self.pending.get(index));
        let Some(pending) = pending else {
            // No query is pending, so this may be a spoofing attempt with more guesses to come.
            self.sockets.remove(key);
            return SocketReadOutcome::Done;
        };

        let received = rustix::net::recv(
            &socket.connected.io,
            &mut self.receive_buffer[..],
            RecvFlags::empty(),
        );
        let datagram = match received.map_err(io::Error::from) {
            Ok((length, _)) => self.receive_buffer.get(..length).unwrap_or_default(),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                return SocketReadOutcome::StillWaiting;
            }
            Err(error) => {
                let upstream = Arc::clone(pending.inline_query.first.upstream());
                self.hand_over(key, Some(Err(error)), each);
                // Other queries to that upstream may have been refused as well.
                let index = self.index_of(&upstream);
                self.hand_over_sent(index, each);
                return SocketReadOutcome::Done;
            }
        };

        let question = pending.item.octets();
        match pending
            .inline_query
            .classify(question, datagram, pending.id)
        {
            InlineResponseKind::Stray => return SocketReadOutcome::StillWaiting,
            InlineResponseKind::Answer(message) => self.complete(key, message, now, each),
            InlineResponseKind::Other => {
                let response = datagram.to_vec();
                self.hand_over(key, Some(Ok(response)), each);
            }
        }
        SocketReadOutcome::Done
    }

    /// Completes a query with its answer and returns the socket to the idle pool.
    fn complete(
        &mut self,
        key: usize,
        message: Message,
        now: Instant,
        each: &mut impl FnMut(T, InlineForwardOutcome),
    ) {
        let Some(socket) = self.sockets.get_mut(key) else {
            return;
        };
        let pending = socket.pending.take();
        let Some(pending) = pending.and_then(|index| self.pending.try_remove(index)) else {
            return;
        };
        let idle = IdleSocketRef::new(key, socket);
        let elapsed = now.saturating_duration_since(pending.started);
        self.unwatch(key, elapsed);

        let upstream = pending.inline_query.first.upstream();
        let index = self.index_of(upstream);
        if let Some(state) = self.upstreams.get_mut(index) {
            let metrics = upstream.transports.metrics();
            state
                .tally
                .answered(metrics, message.rcode(), idle.uses > 1, elapsed);
            let has_room = upstream.transports.has_room();
            if let Some(discarded) = state.idle.put_back(idle, now, has_room) {
                close(&mut self.sockets, discarded);
            }
        }

        let answer = pending.inline_query.complete(message, now, elapsed);
        let at = now.into_std();
        each(pending.item, InlineForwardOutcome::Answer { answer, at });
    }

    /// Passes the queries whose response is late to `each`, so that async tasks can continue them.
    fn hand_over_late(&mut self, now: Instant, each: &mut impl FnMut(T, InlineForwardOutcome)) {
        for index in 0..self.upstreams.len() {
            while let Some(state) = self.upstreams.get_mut(index)
                && let Some(sent) = state.pop_late(&self.sockets, now)
            {
                self.hand_over(sent.key, None, each);
            }
        }
    }

    /// Passes all queries that wait for the upstream at `index` to `each`, so that async tasks can
    /// continue them.
    fn hand_over_sent(&mut self, index: usize, each: &mut impl FnMut(T, InlineForwardOutcome)) {
        while let Some(state) = self.upstreams.get_mut(index)
            && let Some(sent) = state.pop_waiting(&self.sockets)
        {
            self.hand_over(sent.key, None, each);
        }
    }

    /// Gives up a pending query so that an async task can continue it, with its socket and anything
    /// already read from that socket.
    fn hand_over(
        &mut self,
        key: usize,
        arrived: Option<io::Result<Vec<u8>>>,
        each: &mut impl FnMut(T, InlineForwardOutcome),
    ) {
        let Some(socket) = self.sockets.try_remove(key) else {
            return;
        };
        // The socket stays open, and only leaves the epoll.
        if socket.is_watched
            && let Some(epoll) = &self.epoll
        {
            let _: Result<(), _> = epoll.delete(&socket.connected.io);
        }
        for state in &mut self.upstreams {
            state.unwatched.retain(|sent| sent.number != socket.number);
        }

        let pending = socket
            .pending
            .and_then(|index| self.pending.try_remove(index));
        if let Some(pending) = pending
            && let Some(question) = pending.item.question()
        {
            let exchange = StartedExchange::Udp(Box::new(StartedUdpExchange {
                socket: socket.connected,
                id: pending.id,
                edns: pending.inline_query.first.edns,
                started: pending.started,
                refusals: pending.refusals,
                arrived,
            }));
            let unfinished = pending.inline_query.hand_over(question, exchange);
            each(
                pending.item,
                InlineForwardOutcome::Unfinished(Box::new(unfinished)),
            );
        }
    }
}

impl<T: InlineForwardRequest> Default for InlineUdpForwarder<T> {
    fn default() -> Self {
        Self::new()
    }
}

/// Maximum number of pending queries that one UDP worker thread forwards itself over UDP, and
/// again over connections. Further queries run as async tasks, which have per-client limits.
const MAX_PENDING: usize = 256;

const RECEIVE_BUFFER_SIZE: usize = 4096;

/// Maximum number of sockets per upstream that one sweep closes.
const MAX_CLOSED_PER_SWEEP: usize = 32;

/// The initial capacity of the send buffer, which is enough for most queries.
const SEND_BUFFER_SIZE: usize = 512;

const MAX_EVENTS: usize = 128;
