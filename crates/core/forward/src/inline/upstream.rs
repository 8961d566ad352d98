//! An inline forwarder's state for one upstream: idle sockets and pending queries.

use std::collections::VecDeque;
use std::hint::black_box;
use std::sync::Arc;

use slab::Slab;
use tokio::time::Instant;

use super::socket::{IdleSocketRef, InlineUpstreamSocket};
use crate::metrics::WorkerUpstreamMetrics;
use crate::upstream::Upstream;
use crate::upstream::udp::idle::IdleSockets;

/// A UDP worker thread's idle sockets and pending queries for one upstream.
#[derive(Debug)]
pub(super) struct WorkerUpstreamState {
    pub(super) upstream: Arc<Upstream>,
    /// The idle sockets, some of which will be reused.
    pub(super) idle: IdleSockets<IdleSocketRef>,
    /// The last seen value of the upstream's count of socket invalidations. A change means that the
    /// open sockets must not be reused.
    pub(super) invalidations: u64,
    /// The queries in the order of sending, some of which may be answered already. A query that
    /// times out before earlier ones moves to an async task only when they do, since deadlines for
    /// one upstream differ little.
    pub(super) sent: VecDeque<SentQueryRef>,
    /// The subset of `sent` whose sockets are not in the epoll set, in order.
    pub(super) unwatched: VecDeque<SentQueryRef>,
    /// The thread-local metric counts for the upstream.
    pub(super) tally: WorkerUpstreamMetrics,
}

/// A reference to a query that a UDP worker thread has sent upstream, with its deadline.
#[derive(Clone, Copy, Debug)]
pub(super) struct SentQueryRef {
    pub(super) key: usize,
    /// The socket's serial number.
    pub(super) number: u64,
    /// The socket's use count when the query was sent, which identifies the query.
    pub(super) uses: u32,
    /// The time at which the response counts as late.
    pub(super) due: Instant,
}

impl WorkerUpstreamState {
    pub(super) fn new(upstream: &Arc<Upstream>) -> Self {
        Self {
            upstream: Arc::clone(upstream),
            idle: IdleSockets::default(),
            invalidations: upstream.transports.invalidations(),
            sent: VecDeque::new(),
            unwatched: VecDeque::new(),
            tally: WorkerUpstreamMetrics::new(upstream.transports.metrics()),
        }
    }

    /// Queues the query that was just sent from `socket`, whose response is late at `due`.
    #[inline]
    pub(super) fn enqueue(&mut self, key: usize, socket: &InlineUpstreamSocket, due: Instant) {
        let sent = SentQueryRef {
            key,
            number: socket.number,
            uses: socket.connected.uses,
            due,
        };
        self.sent.push_back(sent);
        if !socket.is_watched {
            self.unwatched.push_back(sent);
        }
    }

    /// Loads the idle socket that the next query will use into the CPU cache.
    #[inline]
    pub(super) fn prefetch_next_socket(&self, sockets: &Slab<InlineUpstreamSocket>) {
        let next = self.idle.peek_next().and_then(|idle| sockets.get(idle.key));
        black_box(next.map(|socket| socket.number));
    }

    /// Drops the answered queries from the front of the queue.
    pub(super) fn forget_answered(&mut self, sockets: &Slab<InlineUpstreamSocket>) {
        let sent = &mut self.sent;
        while sent.front().is_some_and(|sent| !sent.is_pending(sockets)) {
            sent.pop_front();
        }
    }

    /// Removes the oldest pending query.
    pub(super) fn pop_waiting(
        &mut self,
        sockets: &Slab<InlineUpstreamSocket>,
    ) -> Option<SentQueryRef> {
        self.forget_answered(sockets);
        self.sent.pop_front()
    }

    /// Removes the oldest pending query if its response is late.
    pub(super) fn pop_late(
        &mut self,
        sockets: &Slab<InlineUpstreamSocket>,
        now: Instant,
    ) -> Option<SentQueryRef> {
        self.forget_answered(sockets);
        self.sent.pop_front_if(|first| first.due <= now)
    }
}

impl SentQueryRef {
    /// Returns whether the query is still pending.
    pub(super) fn is_pending(&self, sockets: &Slab<InlineUpstreamSocket>) -> bool {
        sockets.get(self.key).is_some_and(|socket| {
            socket.number == self.number
                && socket.connected.uses == self.uses
                && socket.pending.is_some()
        })
    }
}
