//! UDP workers, each with one thread and one socket.
//!
//! A worker receives a batch of datagrams ([`inbox`]), answers them with one routing and one
//! snapshot of the table, and sends the responses together ([`outbox`]). A simple query for a local
//! name needs no allocation and no waiting. The worker forwards simple queries itself
//! ([`InlineUdpForwarder`]), and waits for their answers and for new queries at the same time. Answers that
//! come over a connection are sent by a task instead ([`stream_answers`]).

mod inbox;
mod outbox;
mod peer;
mod remote;
mod stream_answers;

use std::net::{SocketAddr, UdpSocket};
use std::os::fd::AsFd as _;
use std::sync::Arc;
use std::time::{Duration, Instant};

use arc_swap::ArcSwap;
use inbox::{QueryDatagram, UdpReceiveBatch};
use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::eventfd::EventFd;
use nix::sys::socket::{SockaddrIn, SockaddrIn6, setsockopt, sockopt};
use outbox::UdpSendBatch;
use peer::PeerAddr;
use portolan_datagram::{LocalAddress, request_short_time_slice};
use portolan_forward::{
    InlineForwardOutcome, InlineForwardRequest, InlineUdpForwarder, MAX_INLINE_WAIT, Question,
    Resolver, UnfinishedQuery,
};
use remote::RemoteClientQuery;
use stream_answers::StreamAnswerSender;
use tokio_util::sync::CancellationToken;

use crate::clock::now;
use crate::fast::{
    FastPathContext, FastPathResult, MAX_PARSED_BATCH, ParsedQueryBatch, UdpWorkerBuffers,
    for_each_catching_panics,
};
use crate::listen::proxyproto::{ProxyHeaderVerdict, has_header};
use crate::listen::sender::{Datagram, UdpSender};
use crate::pipeline::handle::MessageDisposition;
use crate::pipeline::pending::PendingQuery;
use crate::pipeline::pending_update::PendingUpdate;
use crate::pipeline::queries::{PendingQueryGaugeGuard, QueryRunner};
use crate::pipeline::received::{ReceivedMessage, ServerState};
use crate::pipeline::{handle, outcome};
use crate::proxyproto::TrustedProxies;
use crate::{ListenerRouting, Transport};

/// A thread's state for receiving and answering the queries on one UDP socket.
pub(crate) struct UdpWorker {
    pub(crate) socket: Arc<UdpSocket>,
    /// Sends single responses, and protects the send buffer from those for unreachable clients.
    pub(crate) sender: Arc<UdpSender>,
    pub(crate) bound: SocketAddr,
    /// Whether the kernel may coalesce and segment datagrams (UDP GRO and GSO).
    pub(crate) segments: bool,
    pub(crate) routing: Arc<ArcSwap<ListenerRouting>>,
    pub(crate) shared: Arc<ServerState>,
    pub(crate) queries: Arc<QueryRunner>,
    /// Whether the socket is inherited. Its waiting queries are then left to the next listener or
    /// process when the worker stops.
    pub(crate) is_inherited: bool,
    /// Cancelled to stop the worker, which first drains a socket that is not inherited.
    pub(crate) stop: CancellationToken,
    /// Becomes readable after `stop` is cancelled. Without it, the worker wakes at each read timeout.
    pub(crate) stop_event: Option<Arc<EventFd>>,
}

/// The sending side of a UDP worker: responses to clients, and the queries that it forwards to
/// upstreams on its own thread.
struct UdpWorkerSender<P> {
    outbox: UdpSendBatch<P>,
    /// The queries that are being forwarded on this thread.
    forwarder: InlineUdpForwarder<ForwardedQuery<P>>,
    /// Counts the queries that this thread is forwarding in the gauge of pending queries.
    waiting: PendingQueryGaugeGuard,
    /// Whether the worker is stopping and so forwards no more queries on its own thread.
    is_stopping: bool,
}

/// A client's query that a UDP worker has sent to an upstream from its own thread.
struct ForwardedQuery<P> {
    /// The query, stored inline to save an allocation.
    pending: PendingQuery,
    /// The client's address.
    peer: P,
    /// The local address that the query was sent to.
    local: Option<LocalAddress>,
}

impl<P> InlineForwardRequest for ForwardedQuery<P> {
    fn resolver(&self) -> Option<&Resolver> {
        self.pending.resolver()
    }

    fn octets(&self) -> &[u8] {
        self.pending.octets()
    }

    fn question(&self) -> Option<Question> {
        self.pending.question()
    }
}

impl UdpWorker {
    pub(crate) fn run(self) {
        // Otherwise a query waits for whichever thread is running, such as the log writer.
        if let Err(error) = request_short_time_slice() {
            tracing::debug!(%error, "cannot shorten the time slice of a UDP worker");
        }
        match self.bound {
            SocketAddr::V4(_) => self.serve::<SockaddrIn>(),
            SocketAddr::V6(_) => self.serve::<SockaddrIn6>(),
        }
    }

    /// Runs the receive loop for one address family until the worker is stopped.
    fn serve<P: PeerAddr>(&self) {
        // Cache hits may start a refresh on the query runtime.
        let _runtime = self.queries.enter();
        let is_coalescing = self.configure_coalescing();
        let mut inbox = UdpReceiveBatch::<P>::new(is_coalescing);
        let mut scratch = UdpWorkerBuffers::default();
        let mut outgoing = UdpWorkerSender::<P> {
            outbox: UdpSendBatch::new(self.segments),
            forwarder: InlineUdpForwarder::new(),
            waiting: PendingQueryGaugeGuard::new(&self.shared, 0),
            is_stopping: false,
        };
        let stream_answers = StreamAnswerSender::new(self);
        self.queries
            .run(outgoing.forwarder.use_connections(stream_answers));

        for turn in (0..CLEANUP_INTERVAL_BATCHES).cycle() {
            // Block on the socket only if no inline query is waiting for an upstream.
            let may_block = outgoing.forwarder.is_idle();
            if self.is_inherited && may_block && self.stop.is_cancelled() {
                return;
            }

            let received = inbox.receive(&self.socket, may_block);
            match received {
                Ok(()) => self.answer_all(&inbox, &mut outgoing, &mut scratch),
                Err(Errno::EAGAIN) if may_block && self.stop.is_cancelled() => return,
                Err(Errno::EAGAIN) if may_block && !outgoing.forwarder.needs_sweep() => {
                    self.sleep();
                }
                // A timeout, a signal, or an ICMP error for an earlier response. The socket is
                // still usable.
                Err(_) => {}
            }

            let had_no_queries = received.is_err();
            if !outgoing.forwarder.is_idle() {
                self.relay_answers(&mut outgoing, had_no_queries, &mut scratch);
            }
            outgoing.waiting.set(outgoing.forwarder.waiting());
            if had_no_queries || turn == 0 {
                outgoing.forwarder.sweep_idle();
            }
        }
    }

    /// Asks the kernel to coalesce datagrams (UDP GRO) or not, as configured, and returns whether it
    /// will. Otherwise an inherited socket would keep the setting of the previous process.
    fn configure_coalescing(&self) -> bool {
        let is_set = setsockopt(&self.socket, sockopt::UdpGroSegment, &self.segments).is_ok();
        is_set && self.segments
    }

    /// Waits without a timeout for a datagram or the stop. That costs a system call, so a busy worker
    /// waits in its read instead.
    #[cold]
    fn sleep(&self) {
        if let Some(stop) = &self.stop_event {
            let mut sources = [self.socket.as_fd(), stop.as_fd()]
                .map(|source| PollFd::new(source, PollFlags::POLLIN));
            // After an error, the next read waits for its timeout.
            let _: Result<_, _> = poll(&mut sources, PollTimeout::NONE);
        }
    }

    /// Answers a received batch and sends the responses.
    fn answer_all<P: PeerAddr>(
        &self,
        inbox: &UdpReceiveBatch<P>,
        outgoing: &mut UdpWorkerSender<P>,
        scratch: &mut UdpWorkerBuffers,
    ) {
        let now = now();
        let routing = self.routing.load();
        if self.shared.top_names.is_watched()
            && let Some(first) = inbox.queries().first()
        {
            let received = self.received_message(first, inbox.octets(first), now);
            self.shared
                .top_names
                .sample(received.message, now, |query| {
                    routing.excludes(&received.request(query))
                });
        }

        // Check this before taking the snapshot, so that a snapshot after startup contains all
        // sources' records.
        let has_started = routing.has_started();
        let snapshot = self.shared.table.load();
        let batch = FastPathContext {
            shared: &self.shared,
            routing: &routing,
            snapshot: &snapshot,
        };

        match &routing.settings().proxies {
            Some(proxies) if has_any_proxy_header(inbox) => {
                self.answer_proxied(&batch, proxies, inbox, now, outgoing, scratch);
            }
            _ => self.answer_direct(&batch, has_started, inbox, now, outgoing, scratch),
        }

        if scratch.tallies.has_any() {
            scratch.tallies.flush(outcome::elapsed(now));
        }
        self.flush(&mut outgoing.outbox);
        outgoing.forwarder.write_queued();
    }

    /// Answers a batch without PROXY protocol headers. Each query tries the fast path first, if the
    /// server `has_started`.
    #[inline(always)]
    fn answer_direct<P: PeerAddr>(
        &self,
        batch: &FastPathContext<'_>,
        has_started: bool,
        inbox: &UdpReceiveBatch<P>,
        now: Instant,
        outgoing: &mut UdpWorkerSender<P>,
        scratch: &mut UdpWorkerBuffers,
    ) {
        let UdpWorkerBuffers {
            qnames,
            response,
            missed,
            tallies,
        } = scratch;
        let limiter = batch.routing.settings().rate_limiter.as_ref();

        for queries in inbox.queries().chunks(MAX_PARSED_BATCH) {
            let messages = queries.iter().map(|query| inbox.octets(query));
            let mut parsed_batch = ParsedQueryBatch::default();
            batch.parse_batch(messages, qnames, &mut parsed_batch);

            let parsed_queries = queries.iter().zip(parsed_batch.queries(qnames));
            for_each_catching_panics(parsed_queries, |(query, parsed)| {
                let client = query.peer.ip();
                let message = inbox.octets(query);
                let received = || self.received_message(query, message, now);

                if let Some(limiter) = limiter.filter(|limiter| limiter.is_remote(client)) {
                    let query = RemoteClientQuery {
                        datagram: query,
                        received: received(),
                        parsed: if has_started { parsed } else { None },
                    };
                    self.answer_remote(batch, limiter, query, response, tallies, outgoing);
                    return self.flush_if_full(&mut outgoing.outbox);
                }

                let mut fast_path = FastPathResult::Fallback;
                if has_started && let Some(parsed) = parsed {
                    outgoing.outbox.write(query.peer, query.local, |out| {
                        fast_path =
                            batch.answer(parsed, message.len(), client, received, tallies, out);
                        matches!(fast_path, FastPathResult::Response)
                    });
                }
                if matches!(fast_path, FastPathResult::Response) {
                    // The response is already in the outbox.
                    return self.flush_if_full(&mut outgoing.outbox);
                }

                let disposition = handle::continue_after_fast_path(
                    batch, fast_path, received, response, missed, tallies,
                );
                self.dispatch(disposition, query, response, missed.as_ref(), outgoing);
            });
        }
    }

    /// Answers a batch that contains PROXY protocol headers, without the fast path. Responses go to
    /// the senders of the datagrams.
    #[cold]
    fn answer_proxied<P: PeerAddr>(
        &self,
        batch: &FastPathContext<'_>,
        proxies: &TrustedProxies,
        inbox: &UdpReceiveBatch<P>,
        now: Instant,
        outgoing: &mut UdpWorkerSender<P>,
        scratch: &mut UdpWorkerBuffers,
    ) {
        let UdpWorkerBuffers {
            response,
            missed,
            tallies,
            ..
        } = scratch;
        for_each_catching_panics(inbox.queries().iter(), |query| {
            let octets = inbox.octets(query);
            let checked = proxies.check(query.peer.ip(), octets, &self.shared.families);
            let ProxyHeaderVerdict::Accepted { length, client } = checked else {
                self.shared.families.malformed.inc();
                return;
            };
            let message = octets.get(length..).unwrap_or_default();
            let mut received = self.received_message(query, message, now);
            received.client = client.unwrap_or(received.client);

            if let Some(limiter) = &batch.routing.settings().rate_limiter
                && limiter.is_remote(received.client.ip())
            {
                let query = RemoteClientQuery {
                    datagram: query,
                    received,
                    parsed: None,
                };
                self.answer_remote(batch, limiter, query, response, tallies, outgoing);
                return self.flush_if_full(&mut outgoing.outbox);
            }

            let disposition = handle::continue_after_fast_path(
                batch,
                FastPathResult::Fallback,
                || received,
                response,
                missed,
                tallies,
            );
            self.dispatch(disposition, query, response, missed.as_ref(), outgoing);
        });
    }

    /// Queues the `response` to a query, or starts the work for which the query has to wait.
    #[inline(always)]
    fn dispatch<P: PeerAddr>(
        &self,
        disposition: MessageDisposition,
        query: &QueryDatagram<P>,
        response: &[u8],
        missed: Option<&Question>,
        outgoing: &mut UdpWorkerSender<P>,
    ) {
        match disposition {
            MessageDisposition::Respond => outgoing.outbox.push(response, query.peer, query.local),
            MessageDisposition::Resolve(pending) => {
                self.forward_or_hand_off(*pending, missed, query, outgoing);
            }
            MessageDisposition::Update(update) => self.await_update(update, query),
            // Multi-message transfers do not occur over UDP.
            MessageDisposition::NoResponse | MessageDisposition::Transfer(_) => {}
        }
        self.flush_if_full(&mut outgoing.outbox);
    }

    /// Sends the queued responses if the outbox has no room for another one.
    #[inline]
    fn flush_if_full<P: PeerAddr>(&self, outbox: &mut UdpSendBatch<P>) {
        if outbox.is_full() {
            self.flush(outbox);
        }
    }

    /// Sends clients the upstream answers that have arrived for queries forwarded on this thread.
    /// With `may_block`, it first waits for the next answer or query.
    fn relay_answers<P: PeerAddr>(
        &self,
        outgoing: &mut UdpWorkerSender<P>,
        may_block: bool,
        scratch: &mut UdpWorkerBuffers,
    ) {
        let UdpWorkerSender {
            outbox,
            forwarder,
            is_stopping,
            ..
        } = outgoing;
        let UdpWorkerBuffers {
            response, tallies, ..
        } = scratch;
        *is_stopping = self.stop.is_cancelled();

        for_each_catching_panics(std::iter::once(()), |()| {
            let relay = |forwarded: ForwardedQuery<P>, outcome| match outcome {
                InlineForwardOutcome::Answer { answer, at } => {
                    response.clear();
                    let tallies = Some(&mut *tallies);
                    forwarded
                        .pending
                        .respond(&self.shared, Ok(answer), at, tallies, response);
                    outbox.push(response, forwarded.peer, forwarded.local);
                    self.flush_if_full(outbox);
                }
                InlineForwardOutcome::Unfinished(started) => {
                    self.hand_off(forwarded, Some(started));
                }
            };
            if *is_stopping {
                forwarder.hand_over_all(relay);
            } else {
                forwarder.poll(may_block.then(|| self.socket.as_fd()), relay);
            }
        });

        if tallies.has_any() {
            tallies.flush(Duration::ZERO);
        }
        self.flush(outbox);
    }

    /// Attaches the reception details of a datagram to its `message`.
    fn received_message<'a, P: PeerAddr>(
        &self,
        query: &QueryDatagram<P>,
        message: &'a [u8],
        now: Instant,
    ) -> ReceivedMessage<'a> {
        let ip = query
            .local
            .map_or_else(|| self.bound.ip(), |local| local.ip);
        ReceivedMessage {
            message,
            client: SocketAddr::new(query.peer.ip(), query.peer.to_std().port()),
            local: SocketAddr::new(ip.to_canonical(), self.bound.port()),
            transport: Transport::Udp,
            tcp_idle: 0,
            now,
            snapshot_time: now,
            aliases: 0,
            is_signed: false,
            has_awaited_client: false,
        }
    }

    /// Forwards a pending query on this thread if possible, and otherwise in an async task.
    fn forward_or_hand_off<P: PeerAddr>(
        &self,
        pending: PendingQuery,
        missed: Option<&Question>,
        query: &QueryDatagram<P>,
        outgoing: &mut UdpWorkerSender<P>,
    ) {
        let can_forward = !outgoing.is_stopping && pending.may_wait(MAX_INLINE_WAIT);
        let forwarded = ForwardedQuery {
            pending,
            peer: query.peer,
            local: query.local,
        };
        let declined = match missed {
            Some(question) if can_forward => outgoing.forwarder.forward(question, forwarded),
            _ => Err(forwarded),
        };
        if let Err(forwarded) = declined {
            self.hand_off(forwarded, None);
        }
    }

    /// Passes a query to an async task, with the upstream exchange that this thread has already
    /// `started`, if any.
    fn hand_off<P: PeerAddr>(
        &self,
        forwarded: ForwardedQuery<P>,
        started: Option<Box<UnfinishedQuery>>,
    ) {
        let respond = self.response_sender(forwarded.peer.to_std(), forwarded.local);
        self.queries
            .spawn(&self.shared, Box::new(forwarded.pending), started, respond);
    }

    /// Passes an update to an async task, which responds when the update has been applied.
    #[cold]
    fn await_update<P: PeerAddr>(&self, update: Box<PendingUpdate>, query: &QueryDatagram<P>) {
        let respond = self.response_sender(query.peer.to_std(), query.local);
        self.queries.spawn_update(update, respond);
    }

    fn response_sender(
        &self,
        peer: SocketAddr,
        local: Option<LocalAddress>,
    ) -> impl FnOnce(&[u8]) + use<> {
        response_sender(&self.sender, peer, local)
    }

    /// Sends the queued responses.
    fn flush<P: PeerAddr>(&self, outbox: &mut UdpSendBatch<P>) {
        if outbox.count() == 0 {
            return;
        }
        if !self.sender.reserve(outbox.count(), outbox.length()) {
            outbox.remove_if(|datagram| self.sender.intercept(datagram));
        }
        let lost = outbox.flush(&self.socket);
        if let Some((peer, error)) = outbox.last_rejection() {
            self.sender.on_rejected(lost, peer.to_std(), error);
        }
    }
}

/// The number of batches between two cleanups of upstream sockets that must not be reused. A
/// cleanup also runs whenever the worker is idle.
const CLEANUP_INTERVAL_BATCHES: u32 = 1024;

fn has_any_proxy_header<P: PeerAddr>(inbox: &UdpReceiveBatch<P>) -> bool {
    inbox
        .queries()
        .iter()
        .any(|query| has_header(inbox.octets(query)))
}

/// Returns a function that sends one response from another thread.
fn response_sender(
    sender: &Arc<UdpSender>,
    peer: SocketAddr,
    local: Option<LocalAddress>,
) -> impl FnOnce(&[u8]) + use<> {
    let sender = Arc::clone(sender);
    move |octets| {
        sender.send(Datagram {
            octets,
            peer,
            local,
        });
    }
}
