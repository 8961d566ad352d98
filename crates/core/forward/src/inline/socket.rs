//! The upstream sockets of an inline forwarder.

use slab::Slab;
use tokio::time::Instant;

use crate::upstream::udp::idle::ReusableSocket;
use crate::upstream::udp::pool::ConnectedSocket;

/// A connected UDP socket over which a worker thread queries an upstream. There are so many that
/// each has left the CPU cache by the time it is reused, so it is aligned to occupy exactly one
/// cache line.
#[derive(Debug)]
#[repr(align(64))]
pub(super) struct InlineUpstreamSocket {
    pub(super) connected: ConnectedSocket,
    /// A serial number that distinguishes this socket from earlier ones with the same slab key.
    pub(super) number: u64,
    /// The slab key of the query that is pending on the socket, or `None` if the socket is idle.
    pub(super) pending: Option<usize>,
    /// Whether the socket is in the epoll set.
    pub(super) is_watched: bool,
}

/// A reference to an idle socket in the forwarder's slab.
#[derive(Clone, Copy, Debug)]
pub(super) struct IdleSocketRef {
    pub(super) key: usize,
    /// The socket's serial number.
    pub(super) number: u64,
    /// The time at which the socket was opened.
    pub(super) opened: Instant,
    /// The number of queries sent on the socket.
    pub(super) uses: u32,
}

impl IdleSocketRef {
    #[inline]
    pub(super) fn new(key: usize, socket: &InlineUpstreamSocket) -> Self {
        Self {
            key,
            number: socket.number,
            opened: socket.connected.opened,
            uses: socket.connected.uses,
        }
    }

    /// Returns whether the socket is still open.
    pub(super) fn is_open(&self, sockets: &Slab<InlineUpstreamSocket>) -> bool {
        sockets
            .get(self.key)
            .is_some_and(|socket| socket.number == self.number)
    }
}

impl ReusableSocket for IdleSocketRef {
    fn opened(&self) -> Instant {
        self.opened
    }

    fn uses(&self) -> u32 {
        self.uses
    }
}

/// Closes an idle socket, if it is still open.
pub(super) fn close(sockets: &mut Slab<InlineUpstreamSocket>, idle: IdleSocketRef) {
    if idle.is_open(sockets) {
        sockets.remove(idle.key);
    }
}

const _: () = assert!(size_of::<InlineUpstreamSocket>() == 64);
