//! What a lane has for one upstream: idle sockets, and queries without an answer.

use std::collections::VecDeque;
use std::sync::Arc;

use slab::Slab;
use tokio::time::Instant;

use super::socket::IdleSocketRef;
use super::socket::InlineSocket;
use crate::metrics::LocalUpstreamMetrics;
use crate::upstream::Upstream;
use crate::upstream::udp::idle::IdleSockets;

/// The sockets of a lane to one upstream, and its queries there.
#[derive(Debug)]
pub(super) struct InlineUpstream {
    /// The upstream.
    pub(super) upstream: Arc<Upstream>,
    /// Idle sockets, of which some are used again.
    pub(super) idle: IdleSockets<IdleSocketRef>,
    /// How often those to the upstream had turned out to be of no use.
    pub(super) invalidations: u64,
    /// Queries in the order in which they were sent. Some may have been answered.
    /// A query that is late before earlier ones is handed over with these: the
    /// times to one upstream differ little.
    pub(super) sent: VecDeque<SentQueryRef>,
    /// Those of the queries, in the same order, whose socket the epoll does not
    /// watch.
    pub(super) unwatched: VecDeque<SentQueryRef>,
    /// What the lane has counted for the upstream.
    pub(super) tally: LocalUpstreamMetrics,
}

/// Refers to a query that was sent.
#[derive(Clone, Copy, Debug)]
pub(super) struct SentQueryRef {
    /// Key of the socket.
    pub(super) key: usize,
    /// Number of the socket.
    pub(super) number: u64,
    /// Which query of the socket it is.
    pub(super) uses: u32,
    /// When the answer is late.
    pub(super) due: Instant,
}

// === impl LaneUpstream ===

impl InlineUpstream {
    /// Forgets the first queries as far as they have been answered.
    pub(super) fn forget_answered(&mut self, sockets: &Slab<InlineSocket>) {
        let sent = &mut self.sent;
        while sent.front().is_some_and(|sent| !sent.is_pending(sockets)) {
            sent.pop_front();
        }
    }

    /// Removes the first query without an answer.
    pub(super) fn pop_waiting(&mut self, sockets: &Slab<InlineSocket>) -> Option<SentQueryRef> {
        self.forget_answered(sockets);
        self.sent.pop_front()
    }

    /// Removes the first query without an answer, if that is late.
    pub(super) fn pop_late(
        &mut self,
        sockets: &Slab<InlineSocket>,
        now: Instant,
    ) -> Option<SentQueryRef> {
        self.forget_answered(sockets);
        self.sent.pop_front_if(|first| first.due <= now)
    }
}

// === impl QueryRef ===

impl SentQueryRef {
    /// Whether the query has no answer yet.
    pub(super) fn is_pending(&self, sockets: &Slab<InlineSocket>) -> bool {
        sockets.get(self.key).is_some_and(|socket| {
            socket.number == self.number
                && socket.connected.uses == self.uses
                && socket.pending.is_some()
        })
    }
}
