//! UDP workers: one thread and one socket each.
//!
//! A worker receives what has arrived ([`inbox`]), answers it against one
//! routing and one snapshot of the table, and sends the responses together
//! ([`outbox`]). Nothing is allocated on the way of an ordinary query about a
//! local name, and nothing is waited for. Ordinary questions for upstreams it
//! asks itself ([`Lane`]), and waits for their answers and for queries at once.

mod inbox;
mod outbox;
mod peer;
mod remote;

use std::net::SocketAddr;
use std::net::UdpSocket;
use std::os::fd::AsFd as _;
use std::sync::Arc;
use std::time::Duration;
use std::time::Instant;

use arc_swap::ArcSwap;
use inbox::Inbox;
use inbox::Query;
use nix::errno::Errno;
use nix::sys::socket::SockaddrIn;
use nix::sys::socket::SockaddrIn6;
use nix::sys::socket::setsockopt;
use nix::sys::socket::sockopt;
use outbox::Outbox;
use peer::Peer;
use portolan_datagram::Control;
use portolan_datagram::Local;
use portolan_datagram::send_one;
use portolan_forward::Arrival;
use portolan_forward::Asks;
use portolan_forward::Lane;
use portolan_forward::Question;
use portolan_forward::Resolver;
use portolan_forward::Unfinished;
use remote::RemoteQuery;
use tokio_util::sync::CancellationToken;

use crate::Proxies;
use crate::Routing;
use crate::Transport;
use crate::clock::now;
use crate::fast::AHEAD;
use crate::fast::Ahead;
use crate::fast::Batch;
use crate::fast::Scratch;
use crate::fast::ShortWay;
use crate::fast::for_each;
use crate::handle;
use crate::handle::Step;
use crate::outcome;
use crate::pending::Pending;
use crate::proxyproto::Opening;
use crate::proxyproto::has_header;
use crate::queries::Queries;
use crate::queries::Waiting;
use crate::received::Received;
use crate::received::Shared;

/// Reads one socket and answers what it reads.
pub(crate) struct Worker {
    /// The socket.
    pub(crate) socket: Arc<UdpSocket>,
    /// Where the socket is bound.
    pub(crate) bound: SocketAddr,
    /// Whether the kernel may put datagrams together and cut them up.
    pub(crate) segments: bool,
    /// Which block answers.
    pub(crate) routing: Arc<ArcSwap<Routing>>,
    /// What all listeners share.
    pub(crate) shared: Arc<Shared>,
    /// Where queries wait for upstreams.
    pub(crate) queries: Arc<Queries>,
    /// Ends the worker, once the socket is drained.
    pub(crate) stop: CancellationToken,
}

/// What goes out: responses, and questions to upstreams.
struct Outgoing<P> {
    /// Responses.
    outbox: Outbox<P>,
    /// Questions.
    lane: Lane<ForwardedQuery<P>>,
    /// Counts them.
    waiting: Waiting,
    /// Whether no more questions are asked here.
    is_ending: bool,
}

/// A query whose question is under way.
struct ForwardedQuery<P> {
    /// The query. The lane has room for it: boxes that come and go by the hundred make musl map
    /// and unmap pages.
    pending: Pending,
    /// Who sent it.
    peer: P,
    /// The address it was sent to.
    local: Option<Local>,
}

// === impl ForwardedQuery ===

impl<P> Asks for ForwardedQuery<P> {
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

// === impl Worker ===

impl Worker {
    /// Answers until told to stop.
    pub(crate) fn run(self) {
        match self.bound {
            SocketAddr::V4(_) => self.serve::<SockaddrIn>(),
            SocketAddr::V6(_) => self.serve::<SockaddrIn6>(),
        }
    }

    /// Answers clients of one family.
    fn serve<P: Peer>(&self) {
        // Cache hits may start a refresh on the query runtime.
        let _runtime = self.queries.enter();
        // A kernel without it hands over each datagram by itself.
        let gro = sockopt::UdpGroSegment;
        let coalesced = self.segments && setsockopt(&self.socket, gro, &true).is_ok();
        let mut inbox = Inbox::<P>::new(coalesced);
        let mut scratch = Scratch::default();
        let mut outgoing = Outgoing::<P> {
            outbox: Outbox::new(self.segments),
            lane: Lane::new(),
            waiting: Waiting::new(&self.shared, 0),
            is_ending: false,
        };
        for turn in (0..TURNS).cycle() {
            // Where nobody waits for an upstream, there is nothing else to do.
            let waits = outgoing.lane.is_idle();
            let received = inbox.receive(&self.socket, waits);
            match received {
                Ok(()) => self.answer_all(&inbox, &mut outgoing, &mut scratch),
                Err(Errno::EAGAIN) if waits && self.stop.is_cancelled() => return,
                // A wake-up, a signal, or an ICMP error about an earlier
                // response: the socket is as good as before.
                Err(_) => {}
            }
            if !outgoing.lane.is_idle() {
                self.pass_on(&mut outgoing, received.is_err(), &mut scratch);
            }
            outgoing.waiting.set(outgoing.lane.waiting());
            if received.is_err() || turn == 0 {
                outgoing.lane.tidy();
            }
        }
    }

    /// Answers a batch.
    fn answer_all<P: Peer>(
        &self,
        inbox: &Inbox<P>,
        outgoing: &mut Outgoing<P>,
        scratch: &mut Scratch,
    ) {
        let now = now();
        if self.shared.heard.is_watched()
            && let Some(first) = inbox.queries().first()
        {
            self.shared.heard.note(inbox.octets(first), now);
        }
        let routing = self.routing.load();
        // Looked at first: what is known once all have started is in the table then.
        let has_started = routing.has_started();
        let snapshot = self.shared.table.load();
        let batch = Batch {
            shared: &self.shared,
            routing: &routing,
            snapshot: &snapshot,
        };
        let limiter = routing.settings().rate_limiter.as_ref();
        let mut direct = inbox.queries();
        if let Some(proxies) = &routing.settings().proxies
            && direct.iter().any(|query| has_header(inbox.octets(query)))
        {
            self.answer_proxied(&batch, proxies, inbox, now, outgoing, scratch);
            direct = &[];
        }
        for queries in direct.chunks(AHEAD) {
            let messages = queries.iter().map(|query| inbox.octets(query));
            let mut ahead = Ahead::default();
            batch.read(messages, &mut scratch.qnames, &mut ahead);
            let Scratch {
                qnames,
                response,
                missed,
                tallies,
            } = scratch;
            let read = ahead.queries(qnames);
            for_each(queries.iter().zip(read), |(query, read)| {
                let (client, message) = (query.peer.ip(), inbox.octets(query));
                if let Some(limiter) = limiter.filter(|it| it.is_remote(client)) {
                    let query = RemoteQuery {
                        datagram: query,
                        received: self.received(query, message, now),
                        read: read.filter(|_| has_started),
                    };
                    self.answer_remote(&batch, limiter, query, (response, tallies), outgoing);
                    return self.flush_if_full(&mut outgoing.outbox);
                }
                let mut short_way = ShortWay::None;
                if let Some(read) = read.filter(|_| has_started) {
                    outgoing.outbox.write(query.peer, query.local, |out| {
                        short_way = batch.answer(read, message.len(), client, tallies, out);
                        matches!(short_way, ShortWay::Response)
                    });
                }
                if matches!(short_way, ShortWay::Response) {
                    // It is in the outbox.
                    return self.flush_if_full(&mut outgoing.outbox);
                }
                let received = || self.received(query, message, now);
                let step = handle::go_on(&batch, short_way, received, response, missed, tallies);
                match step {
                    Step::Respond => outgoing.outbox.push(response, query.peer, query.local),
                    Step::Resolve(pending) => {
                        self.resolve(*pending, missed.as_ref(), query, outgoing);
                    }
                    // There is none over UDP.
                    Step::Silent | Step::Transfer(_) => {}
                }
                self.flush_if_full(&mut outgoing.outbox);
            });
        }
        if scratch.tallies.has_any() {
            scratch.tallies.flush(outcome::elapsed(now));
        }
        self.flush(&mut outgoing.outbox);
    }

    /// Answers a batch in which there are headers of proxies, without the short way. Responses
    /// go to the senders.
    #[cold]
    fn answer_proxied<P: Peer>(
        &self,
        batch: &Batch<'_>,
        proxies: &Proxies,
        inbox: &Inbox<P>,
        now: Instant,
        outgoing: &mut Outgoing<P>,
        scratch: &mut Scratch,
    ) {
        let Scratch {
            response,
            missed,
            tallies,
            ..
        } = scratch;
        for_each(inbox.queries().iter(), |query| {
            let octets = inbox.octets(query);
            let opening = proxies.open(query.peer.ip(), octets, &self.shared.families);
            let Opening::Accepted { length, client } = opening else {
                return self.shared.families.malformed.inc();
            };
            let mut received = self.received(query, octets.get(length..).unwrap_or_default(), now);
            received.client = client.unwrap_or(received.client);
            let limiter = batch.routing.settings().rate_limiter.as_ref();
            if let Some(limiter) = limiter.filter(|it| it.is_remote(received.client.ip())) {
                let query = RemoteQuery {
                    datagram: query,
                    received,
                    read: None,
                };
                self.answer_remote(batch, limiter, query, (response, tallies), outgoing);
                return self.flush_if_full(&mut outgoing.outbox);
            }
            match handle::go_on(
                batch,
                ShortWay::None,
                || received,
                response,
                missed,
                tallies,
            ) {
                Step::Respond => outgoing.outbox.push(response, query.peer, query.local),
                Step::Resolve(pending) => self.resolve(*pending, missed.as_ref(), query, outgoing),
                Step::Silent | Step::Transfer(_) => {}
            }
            self.flush_if_full(&mut outgoing.outbox);
        });
    }

    /// Sends the responses, if there is no room for another one.
    #[inline]
    fn flush_if_full<P: Peer>(&self, outbox: &mut Outbox<P>) {
        if outbox.is_full() {
            self.flush(outbox);
        }
    }

    /// Passes on what upstreams have answered; if it `waits`, it does so for the
    /// next answer or query.
    fn pass_on<P: Peer>(&self, outgoing: &mut Outgoing<P>, waits: bool, scratch: &mut Scratch) {
        let Outgoing {
            outbox,
            lane,
            is_ending,
            ..
        } = outgoing;
        let Scratch {
            response, tallies, ..
        } = scratch;
        *is_ending = self.stop.is_cancelled();
        for_each(std::iter::once(()), |()| {
            let each = |forwarded: ForwardedQuery<P>, arrival| match arrival {
                Arrival::Answer { answer, at } => {
                    response.clear();
                    let tallies = Some(&mut *tallies);
                    forwarded
                        .pending
                        .respond(&self.shared, Ok(answer), at, tallies, response);
                    outbox.push(response, forwarded.peer, forwarded.local);
                    if outbox.is_full() {
                        self.flush(outbox);
                    }
                }
                Arrival::Unfinished(begun) => self.wait(forwarded, Some(begun)),
            };
            if *is_ending {
                lane.leave_all(each);
            } else {
                lane.poll(waits.then(|| self.socket.as_fd()), each);
            }
        });
        if tallies.has_any() {
            tallies.flush(Duration::ZERO);
        }
        self.flush(outbox);
    }

    /// What there is to know about a query.
    fn received<'a, P: Peer>(
        &self,
        query: &Query<P>,
        message: &'a [u8],
        now: Instant,
    ) -> Received<'a> {
        let ip = query
            .local
            .map_or_else(|| self.bound.ip(), |local| local.ip);
        Received {
            message,
            client: SocketAddr::new(query.peer.ip(), query.peer.to_std().port()),
            local: SocketAddr::new(ip.to_canonical(), self.bound.port()),
            transport: Transport::Udp,
            tcp_idle: 0,
            now,
            looked_at: now,
            aliases: 0,
            is_signed: false,
        }
    }

    /// Has an upstream asked.
    fn resolve<P: Peer>(
        &self,
        pending: Pending,
        missed: Option<&Question>,
        query: &Query<P>,
        outgoing: &mut Outgoing<P>,
    ) {
        let forwarded = ForwardedQuery {
            pending,
            peer: query.peer,
            local: query.local,
        };
        let left = match missed {
            Some(question) if !outgoing.is_ending => outgoing.lane.ask(question, forwarded),
            _ => Err(forwarded),
        };
        if let Err(forwarded) = left {
            self.wait(forwarded, None);
        }
    }

    /// Hands a query to the query runtime, and what of it has `begun`.
    fn wait<P: Peer>(&self, forwarded: ForwardedQuery<P>, begun: Option<Box<Unfinished>>) {
        let respond = self.sender(forwarded.peer.to_std(), forwarded.local);
        self.queries
            .spawn(&self.shared, Box::new(forwarded.pending), begun, respond);
    }

    /// Returns a function that sends one response from another thread.
    fn sender(&self, peer: SocketAddr, local: Option<Local>) -> impl FnOnce(&[u8]) + use<> {
        let socket = Arc::clone(&self.socket);
        let errors = self.shared.families.send_errors.clone();
        move |response| {
            if !send(&socket, response, peer, local) {
                errors.inc();
            }
        }
    }

    /// Sends the responses.
    fn flush<P: Peer>(&self, outbox: &mut Outbox<P>) {
        let lost = outbox.flush(&self.socket);
        if lost > 0 {
            self.shared.families.send_errors.inc_by(lost);
        }
    }
}

/// Batches between two looks for sockets that are not to be used again. There is
/// another one whenever there is nothing to do.
const TURNS: u32 = 1024;

/// Sends one response. Says whether the kernel took it.
fn send(socket: &UdpSocket, response: &[u8], peer: SocketAddr, local: Option<Local>) -> bool {
    let control = Control { local, segment: 0 };
    match peer {
        SocketAddr::V4(v4) => send_one(socket, response, &SockaddrIn::from(v4), control),
        SocketAddr::V6(v6) => send_one(socket, response, &SockaddrIn6::from(v6), control),
    }
}
