//! The datagrams that wait for their next hop in this process, instead of in a send buffer.
//!
//! The kernel gets one datagram for an unresolved next hop, which makes it ask for the link-layer
//! address. The others follow when it has that address. So there is no need to tell an unreachable
//! client from a slow one, which is impossible in the first second.

use std::collections::VecDeque;
use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};

use foldhash::{HashMap, HashSet};
use portolan_datagram::LocalAddress;
use portolan_host_network::{NeighborState, NextHop};

use super::Datagram;
use super::failures::SendFailure;

/// The waiting datagrams of one socket.
pub(super) struct Backlog {
    /// The size of the socket's send buffer, in octets.
    capacity: usize,
    /// The queue of each next hop. None is empty.
    queues: HashMap<NextHop, HopQueue>,
    /// The sum of the sizes of the queues.
    size: usize,
    reachable: ReachableClients,
}

/// The I/O that a backlog needs.
pub(super) trait Kernel {
    /// Returns the next hop of a datagram, if it has one.
    fn next_hop(&mut self, datagram: Datagram<'_>) -> Option<NextHop>;

    fn state(&mut self, hop: NextHop) -> NeighborState;

    /// Returns the number of octets in the send buffer.
    fn unsent(&self) -> usize;

    fn send(&mut self, datagram: Datagram<'_>);

    fn on_dropped(&mut self, peer: SocketAddr, failure: SendFailure);
}

/// The datagrams for one next hop, oldest first.
struct HopQueue {
    datagrams: VecDeque<WaitingDatagram>,
    /// The memory of the datagrams, in octets.
    size: usize,
    created: Instant,
    /// The state of the next hop at the last lookup.
    state: NeighborState,
}

struct WaitingDatagram {
    octets: Box<[u8]>,
    peer: SocketAddr,
    local: Option<LocalAddress>,
    expires: Instant,
}

/// The clients whose next hop was resolved a moment ago. This spares a busy link the lookups.
struct ReachableClients {
    /// The address and scope of each.
    clients: HashSet<(IpAddr, u32)>,
    expires: Instant,
    /// The number of unsent octets above which one of the clients may be the cause of the growth.
    max_unsent: usize,
}

/// The time after which a datagram is dropped. The kernel waits as long for a neighbor.
const MAX_WAIT: Duration = Duration::from_secs(3);

/// The maximum memory of the datagrams in octets, which is enough for about 1,500 usual responses.
const MAX_SIZE: usize = 256 << 10;

/// The maximum number of next hops that datagrams wait for.
const MAX_QUEUES: usize = 256;

/// The maximum number of clients that are remembered as reachable.
const MAX_REACHABLE: usize = 1024;

/// The time for which a client is remembered as reachable.
const REACHABLE_LIFETIME: Duration = Duration::from_secs(1);

impl Backlog {
    pub(super) fn new(capacity: usize, now: Instant) -> Self {
        Self {
            capacity,
            queues: HashMap::default(),
            size: 0,
            reachable: ReachableClients {
                clients: HashSet::default(),
                expires: now,
                max_unsent: 0,
            },
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.queues.is_empty()
    }

    /// Takes over a datagram unless its next hop is resolved, and returns whether it did. `unsent` is an
    /// estimate of the octets in the send buffer.
    pub(super) fn offer(
        &mut self,
        datagram: Datagram<'_>,
        unsent: usize,
        now: Instant,
        kernel: &mut impl Kernel,
    ) -> bool {
        let reachable = &mut self.reachable;
        if now >= reachable.expires || unsent > reachable.max_unsent {
            reachable.clients.clear();
            reachable.expires = now + REACHABLE_LIFETIME;
            reachable.max_unsent = unsent + self.capacity / 12;
        }
        let client = (datagram.peer.ip(), datagram.scope());
        if reachable.clients.contains(&client) {
            return false;
        }
        // If so many clients in a row can be reached, the link is merely busy.
        let is_full = reachable.clients.len() >= MAX_REACHABLE;
        if is_full && self.queues.is_empty() {
            return false;
        }

        let unresolved = kernel
            .next_hop(datagram)
            .map(|hop| (hop, kernel.state(hop)))
            .filter(|(_, state)| *state != NeighborState::Resolved);
        let Some((hop, state)) = unresolved else {
            if !is_full {
                reachable.clients.insert(client);
            }
            return false;
        };
        self.push(hop, state, datagram, now);
        self.release(hop, state, kernel);
        self.enforce_limits(kernel);
        true
    }

    /// Drops the datagrams that have expired, and sends those that need not wait any longer.
    pub(super) fn poll(&mut self, now: Instant, kernel: &mut impl Kernel) {
        let hops: Vec<NextHop> = self.queues.keys().copied().collect();
        for hop in hops {
            while self.oldest(hop).is_some_and(|oldest| now >= oldest.expires) {
                self.drop_oldest(hop, kernel);
            }
            self.release(hop, kernel.state(hop), kernel);
        }
    }

    fn push(&mut self, hop: NextHop, state: NeighborState, datagram: Datagram<'_>, now: Instant) {
        let waiting = WaitingDatagram {
            octets: datagram.octets.into(),
            peer: datagram.peer,
            local: datagram.local,
            expires: now + MAX_WAIT,
        };
        let queue = self.queues.entry(hop).or_insert_with(|| HopQueue {
            datagrams: VecDeque::new(),
            size: 0,
            created: now,
            state,
        });
        self.size += waiting.size();
        queue.size += waiting.size();
        queue.datagrams.push_back(waiting);
    }

    /// Sends as many datagrams for `hop` as its state and the send buffer allow.
    fn release(&mut self, hop: NextHop, mut state: NeighborState, kernel: &mut impl Kernel) {
        while self.may_send(state, kernel)
            && let Some(waiting) = self.pop(hop)
        {
            kernel.send(Datagram {
                octets: &waiting.octets,
                peer: waiting.peer,
                local: waiting.local,
            });
            if state != NeighborState::Resolved {
                state = kernel.state(hop);
            }
        }
        if let Some(queue) = self.queues.get_mut(&hop) {
            queue.state = state;
        }
    }

    /// Returns whether the kernel should get another datagram for a next hop in this state. A hop that
    /// has failed may fill four sixths of the send buffer, which leaves room for new ones. The others may
    /// fill five sixths, which leaves room for the datagrams that never wait.
    fn may_send(&self, state: NeighborState, kernel: &impl Kernel) -> bool {
        let sixths = match state {
            NeighborState::Incomplete => return false,
            NeighborState::Failed => 4,
            NeighborState::Absent | NeighborState::Resolved => 5,
        };
        kernel.unsent() < self.capacity / 6 * sixths
    }

    /// Drops datagrams of the next hops that are the least likely to answer: the one that has been
    /// awaited the longest, and the one with the largest queue.
    fn enforce_limits(&mut self, kernel: &mut impl Kernel) {
        if self.queues.len() > MAX_QUEUES
            && let Some((&hop, _)) = self.queues.iter().min_by_key(|(_, queue)| queue.created)
        {
            while self.queues.contains_key(&hop) {
                self.drop_oldest(hop, kernel);
            }
        }
        while self.size > MAX_SIZE
            && let Some((&hop, _)) = self.queues.iter().max_by_key(|(_, queue)| queue.size)
        {
            self.drop_oldest(hop, kernel);
        }
    }

    fn drop_oldest(&mut self, hop: NextHop, kernel: &mut impl Kernel) {
        let failure = match self.queues.get(&hop).map(|queue| queue.state) {
            Some(NeighborState::Resolved) => SendFailure::BufferFull,
            _ => SendFailure::Unresolved(hop.address),
        };
        if let Some(waiting) = self.pop(hop) {
            kernel.on_dropped(waiting.peer, failure);
        }
    }

    fn oldest(&self, hop: NextHop) -> Option<&WaitingDatagram> {
        self.queues.get(&hop)?.datagrams.front()
    }

    fn pop(&mut self, hop: NextHop) -> Option<WaitingDatagram> {
        let queue = self.queues.get_mut(&hop)?;
        let waiting = queue.datagrams.pop_front()?;
        self.size -= waiting.size();
        queue.size -= waiting.size();
        if queue.datagrams.is_empty() {
            self.queues.remove(&hop);
        } else if queue.datagrams.len() < queue.datagrams.capacity() / 4 {
            // Otherwise each queue could keep the memory of a full backlog.
            queue.datagrams.shrink_to_fit();
        }
        Some(waiting)
    }
}

impl WaitingDatagram {
    fn size(&self) -> usize {
        size_of::<Self>() + self.octets.len()
    }
}

#[cfg(test)]
mod tests;
