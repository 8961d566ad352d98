//! Asks upstreams over UDP from a single thread.
//!
//! A [`Lane`] asks for a thread that reads datagrams in batches itself, without
//! a task for each question and without another thread. It asks only what is
//! asked in the ordinary way, and takes only answers that end the question. It
//! decides nothing of its own: whom to ask, what an answer is and what is kept
//! of it is decided by the code that the query runtime uses too. A question that
//! is not ordinary is not begun here; one whose answer is late, or not a final
//! one, goes on in the query runtime as [`Unfinished`], with its socket, as if it
//! had begun there.
//!
//! The sockets of a lane are its own and used again as
//! [`crate::upstream::udp::idle`] tells. A socket that something has reached
//! while it was idle is closed when its turn comes, or its time is up; until then
//! the kernel keeps what reached it.

mod readiness;
mod socket;
mod upstream;

use std::collections::VecDeque;
use std::hint::black_box;
use std::io;
use std::os::fd::BorrowedFd;
use std::sync::Arc;

use nix::sys::epoll::Epoll;
use nix::sys::epoll::EpollCreateFlags;
use nix::sys::epoll::EpollEvent;
use portolan_proto::Message;
use rustix::io::Errno;
use rustix::net::RecvFlags;
use rustix::net::SendFlags;
use slab::Slab;
use tokio::time::Instant;

use crate::ForwardAnswer;
use crate::Question;
use crate::Resolver;
use crate::metrics::LocalUpstreamMetrics;
use crate::question::UpstreamHop;
use crate::resolver::InlineQuery;
use crate::resolver::InlineVerdict;
use crate::resolver::UnfinishedQuery;
use crate::upstream::Upstream;
use crate::upstream::exchange::UDP_PAYLOAD;
use crate::upstream::udp::StartedExchange;
use crate::upstream::udp::idle::IdleSockets;
use socket::IdleSocketRef;
use socket::InlineSocket;
use socket::close;
use upstream::InlineUpstream;
use upstream::SentQueryRef;

/// Asks upstreams over UDP for one thread. `T` is what belongs to a question.
#[derive(Debug)]
pub struct InlineForwarder<T> {
    /// Watches some of the sockets. `None` where the system has no more epolls,
    /// and the query runtime asks everything.
    epoll: Option<Epoll>,
    /// All sockets of the lane. Their index is what the epoll tells them by.
    sockets: Slab<InlineSocket>,
    /// Questions without an answer.
    pending: Slab<PendingQuery<T>>,
    /// What the lane has for each upstream.
    upstreams: Vec<InlineUpstream>,
    /// Number of the latest socket.
    number: u64,
    /// Calls of [`Self::poll`] since the last one that waited.
    busy: u32,
    /// Buffer for the query that is sent.
    send_buffer: Vec<u8>,
    /// Buffer for the datagram that is read.
    receive_buffer: Box<[u8; RECEIVE_BUFFER_SIZE]>,
    /// Buffer for the events of the epoll.
    events: Box<[EpollEvent; MAX_EVENTS]>,
}

/// The item that belongs to a question, and knows it.
pub trait InlineRequest {
    /// The resolver that is to answer the question.
    fn resolver(&self) -> Option<&Resolver>;

    /// Name, type and class of the question in wire form, spelled as the client
    /// did.
    fn octets(&self) -> &[u8];

    /// The whole question, made anew: few answers need it. If there is none, the
    /// item is dropped.
    fn question(&self) -> Option<Question>;
}

/// How a question ends in a lane.
#[derive(Debug)]
pub enum InlineOutcome {
    /// With an answer.
    Answer {
        /// The answer.
        answer: ForwardAnswer,
        /// When it was there to be read.
        at: std::time::Instant,
    },
    /// Not yet.
    Unfinished(Box<UnfinishedQuery>),
}

/// A question that was sent and has no answer yet.
#[derive(Debug)]
struct PendingQuery<T> {
    /// What belongs to the question.
    item: T,
    /// How the question is asked, and who keeps the answer.
    inline_query: InlineQuery,
    /// The id of the query.
    id: u16,
    /// When the query was sent.
    started: Instant,
    /// How often the upstream had refused a query before.
    refusals: u64,
}

// === impl Lane ===

impl<T: InlineRequest> InlineForwarder<T> {
    /// A lane without sockets.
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
            number: 0,
            busy: 0,
            send_buffer: Vec::with_capacity(SEND_BUFFER_SIZE),
            receive_buffer: Box::new([0; RECEIVE_BUFFER_SIZE]),
            events: Box::new([EpollEvent::empty(); MAX_EVENTS]),
        }
    }

    /// Whether no question waits for an answer.
    pub fn is_idle(&self) -> bool {
        self.pending.is_empty()
    }

    /// Questions without an answer.
    pub fn waiting(&self) -> usize {
        self.pending.len()
    }

    /// Asks the question of an item, if the cache has no answer to it. Gives back
    /// the item if it is one for [`Resolver::resolve`].
    ///
    /// # Errors
    ///
    /// The item, whose question was not asked.
    pub fn forward(&mut self, question: &Question, item: T) -> Result<(), T> {
        if self.waiting() >= MAX_PENDING {
            return Err(item);
        }
        debug_assert_eq!(question.octets(), item.octets());
        let now = Instant::now();
        let resolver = item.resolver();
        let Some(inline_query) = resolver.and_then(|it| it.begin_inline(question, now)) else {
            return Err(item);
        };
        let upstream = inline_query.first.upstream();
        let (id, edns) = (rand::random(), inline_query.first.edns);
        self.send_buffer.clear();
        question.write_query(
            &mut self.send_buffer,
            id,
            edns.then_some(UDP_PAYLOAD),
            UpstreamHop::Udp,
        );
        let refusals = upstream.refusals();
        let index = self.index_of(upstream);
        let sent_from = self.send(index, upstream, now);
        let socket = sent_from.and_then(|key| Some((key, self.sockets.get_mut(key)?)));
        let Some(((key, socket), state)) = socket.zip(self.upstreams.get_mut(index)) else {
            return Err(item);
        };
        inline_query.sent(question);
        state.tally.sent();
        let sent = SentQueryRef {
            key,
            number: socket.number,
            uses: socket.connected.uses,
            due: inline_query.first.due(now),
        };
        state.sent.push_back(sent);
        if !socket.is_watched {
            state.unwatched.push_back(sent);
        }
        socket.pending = Some(self.pending.insert(PendingQuery {
            item,
            inline_query,
            id,
            started: now,
            refusals,
        }));
        // Fetches the next socket into the cache of the processor.
        let next = state.idle.next();
        let next = next.and_then(|idle| self.sockets.get(idle.key));
        black_box(next.map(|socket| socket.number));
        Ok(())
    }

    /// Hands the answers that have come, and questions whose answer is late, to
    /// `each`. With `wait_for`, a socket of the thread's own, the lane waits
    /// before: until there is something to hand over, or to read from that
    /// socket, at most for a tenth of a second.
    ///
    /// The thread sends all responses from that socket. It is in no epoll, which
    /// would wake for each: poll(2) watches it, only while the lane waits.
    pub fn poll(
        &mut self,
        wait_for: Option<BorrowedFd<'_>>,
        mut each: impl FnMut(T, InlineOutcome),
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

    /// Hands all questions over to the query runtime.
    pub fn hand_over_all(&mut self, mut each: impl FnMut(T, InlineOutcome)) {
        for index in 0..self.upstreams.len() {
            self.hand_over_sent(index, &mut each);
        }
        self.flush_metrics();
    }

    /// Closes some of the idle sockets that are not to be used again, and forgets
    /// upstreams without a socket. Other calls close the rest.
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

    /// Adds what the lane has counted to the metrics.
    fn flush_metrics(&self) {
        for state in &self.upstreams {
            state.tally.flush();
        }
    }

    /// The index of what the lane has for an upstream.
    fn index_of(&mut self, upstream: &Arc<Upstream>) -> usize {
        let is_it = |state: &InlineUpstream| Arc::ptr_eq(&state.upstream, upstream);
        self.upstreams.iter().position(is_it).unwrap_or_else(|| {
            self.upstreams.push(InlineUpstream {
                upstream: Arc::clone(upstream),
                idle: IdleSockets::default(),
                invalidations: upstream.transports.invalidations(),
                sent: VecDeque::new(),
                unwatched: VecDeque::new(),
                tally: LocalUpstreamMetrics::new(upstream.transports.metrics()),
            });
            self.upstreams.len() - 1
        })
    }

    /// Sends the query in the buffer, from an idle socket or a new one. Returns
    /// the key of the socket.
    fn send(&mut self, index: usize, upstream: &Arc<Upstream>, now: Instant) -> Option<usize> {
        let state = self.upstreams.get_mut(index)?;
        if state.invalidations != upstream.transports.invalidations() {
            state.invalidations = upstream.transports.invalidations();
            state.idle.invalidate(now);
        }
        let chosen = state.idle.choose(now);
        let reused = match chosen {
            Some(Ok(idle)) => self.check_idle_socket(idle),
            Some(Err(idle)) => {
                close(&mut self.sockets, idle);
                None
            }
            None => None,
        };
        let key = match reused {
            Some(key) => key,
            // A new socket could not be kept: the query runtime has those that are
            // used once.
            None if !upstream.transports.has_room() => return None,
            None => self.open(upstream)?,
        };
        let socket = &mut self.sockets.get_mut(key)?.connected;
        socket.uses += 1;
        if rustix::net::send(&socket.io, &self.send_buffer, SendFlags::empty()).is_err() {
            if socket.uses > 1 {
                upstream.transports.invalidate();
            }
            self.sockets.remove(key);
            return None;
        }
        Some(key)
    }

    /// The key of an idle socket, unless something has reached it: whoever sent
    /// that may have laid in a guess. Then the socket is closed.
    fn check_idle_socket(&mut self, idle: IdleSocketRef) -> Option<usize> {
        let socket = self.sockets.get(idle.key);
        let socket = socket.filter(|_| idle.is_open(&self.sockets))?;
        let (io, room) = (&socket.connected.io, &mut self.receive_buffer[..]);
        let received = rustix::net::recv(io, room, RecvFlags::empty());
        if matches!(received, Err(Errno::AGAIN)) {
            return Some(idle.key);
        }
        self.sockets.remove(idle.key);
        None
    }

    /// Opens a socket. Returns its key.
    fn open(&mut self, upstream: &Upstream) -> Option<usize> {
        // Without an epoll, the socket could not be watched.
        self.epoll.as_ref()?;
        let connected = upstream.transports.connect().ok()?;
        self.number += 1;
        Some(self.sockets.insert(InlineSocket {
            connected,
            number: self.number,
            pending: None,
            is_watched: false,
        }))
    }

    /// Reads a socket. Says whether no question waits on it any more.
    fn read(&mut self, key: usize, now: Instant, each: &mut impl FnMut(T, InlineOutcome)) -> bool {
        let Some(socket) = self.sockets.get_mut(key) else {
            return true;
        };
        let pending = socket.pending.and_then(|index| self.pending.get(index));
        let Some(pending) = pending else {
            // Nothing was asked: whoever sent this may have laid in more guesses.
            self.sockets.remove(key);
            return true;
        };
        let (io, room) = (&socket.connected.io, &mut self.receive_buffer[..]);
        let received = rustix::net::recv(io, room, RecvFlags::empty());
        let arrived = match received.map_err(io::Error::from) {
            Ok((length, _)) => {
                let datagram = self.receive_buffer.get(..length).unwrap_or_default();
                match pending
                    .inline_query
                    .read(pending.item.octets(), datagram, pending.id)
                {
                    InlineVerdict::Answer(message) => {
                        self.complete(key, message, now, each);
                        return true;
                    }
                    InlineVerdict::Stray => return false,
                    InlineVerdict::Other => Ok(datagram.to_vec()),
                }
            }
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => return false,
            Err(error) => Err(error),
        };
        let is_refusal = arrived.is_err();
        let upstream = Arc::clone(pending.inline_query.first.upstream());
        self.hand_over(key, Some(arrived), each);
        // Other queries to that upstream may have been refused as well.
        if is_refusal {
            let index = self.index_of(&upstream);
            self.hand_over_sent(index, each);
        }
        true
    }

    /// Ends a question with its answer.
    fn complete(
        &mut self,
        key: usize,
        message: Message,
        now: Instant,
        each: &mut impl FnMut(T, InlineOutcome),
    ) {
        let Some(socket) = self.sockets.get_mut(key) else {
            return;
        };
        let pending = socket.pending.take();
        let Some(pending) = pending.and_then(|index| self.pending.try_remove(index)) else {
            return;
        };
        let idle = IdleSocketRef {
            key,
            number: socket.number,
            opened: socket.connected.opened,
            uses: socket.connected.uses,
        };
        let elapsed = now.saturating_duration_since(pending.started);
        self.unwatch(key, elapsed);
        let upstream = pending.inline_query.first.upstream();
        let index = self.index_of(upstream);
        if let Some(state) = self.upstreams.get_mut(index) {
            let (metrics, rcode) = (upstream.transports.metrics(), message.rcode());
            state.tally.answered(metrics, rcode, idle.uses > 1, elapsed);
            if let Some(idle) = state
                .idle
                .put_back(idle, now, upstream.transports.has_room())
            {
                close(&mut self.sockets, idle);
            }
        }
        let question = || pending.item.question();
        let answer = pending.inline_query.answered(question, message, elapsed);
        let at = now.into_std();
        each(pending.item, InlineOutcome::Answer { answer, at });
    }

    /// Hands questions over whose answer is late.
    fn hand_over_late(&mut self, now: Instant, each: &mut impl FnMut(T, InlineOutcome)) {
        for index in 0..self.upstreams.len() {
            while let Some(state) = self.upstreams.get_mut(index)
                && let Some(sent) = state.pop_late(&self.sockets, now)
            {
                self.hand_over(sent.key, None, each);
            }
        }
    }

    /// Hands all questions over that were sent to an upstream.
    fn hand_over_sent(&mut self, index: usize, each: &mut impl FnMut(T, InlineOutcome)) {
        while let Some(state) = self.upstreams.get_mut(index)
            && let Some(sent) = state.pop_waiting(&self.sockets)
        {
            self.hand_over(sent.key, None, each);
        }
    }

    /// Hands a question over to the query runtime, with its socket and what has
    /// arrived there.
    fn hand_over(
        &mut self,
        key: usize,
        arrived: Option<io::Result<Vec<u8>>>,
        each: &mut impl FnMut(T, InlineOutcome),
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
        let pending = socket.pending;
        let pending = pending.and_then(|index| self.pending.try_remove(index));
        if let Some(pending) = pending
            && let Some(question) = pending.item.question()
        {
            let exchange = Box::new(StartedExchange {
                socket: socket.connected,
                id: pending.id,
                edns: pending.inline_query.first.edns,
                started: pending.started,
                refusals: pending.refusals,
                arrived,
            });
            let unfinished = pending.inline_query.hand_over(question, exchange);
            each(
                pending.item,
                InlineOutcome::Unfinished(Box::new(unfinished)),
            );
        }
    }
}

impl<T: InlineRequest> Default for InlineForwarder<T> {
    fn default() -> Self {
        Self::new()
    }
}

/// Most questions that wait in a lane. The query runtime, which has bounds for
/// each client, asks what is more.
const MAX_PENDING: usize = 256;

/// Octets of a datagram that are read.
const RECEIVE_BUFFER_SIZE: usize = 4096;

/// Most sockets to one upstream that are closed together.
const MAX_CLOSED_PER_SWEEP: usize = 32;

/// Octets that most queries fit.
const SEND_BUFFER_SIZE: usize = 512;

/// Most events that are read at a time.
const MAX_EVENTS: usize = 128;
