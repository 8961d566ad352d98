//! The sockets of a lane.

use slab::Slab;
use tokio::time::Instant;

use crate::upstream::udp::idle::ReusableSocket;
use crate::upstream::udp::pool::ConnectedSocket;

/// A socket of a lane. There are so many that each has left the caches of the
/// processor when its turn comes: it has a cache line to itself.
#[derive(Debug)]
#[repr(align(64))]
pub(super) struct InlineSocket {
    /// The socket.
    pub(super) connected: ConnectedSocket,
    /// Tells the socket from another one that had its key.
    pub(super) number: u64,
    /// Index of the question whose answer it waits for.
    pub(super) pending: Option<usize>,
    /// Whether the epoll watches it.
    pub(super) is_watched: bool,
}

/// Refers to an idle socket.
#[derive(Clone, Copy, Debug)]
pub(super) struct IdleSocketRef {
    /// Key of the socket.
    pub(super) key: usize,
    /// Number of the socket.
    pub(super) number: u64,
    /// When it was opened.
    pub(super) opened: Instant,
    /// Queries that it was used for.
    pub(super) uses: u32,
}

// === impl IdleSocket ===

impl IdleSocketRef {
    /// Whether the socket is still open.
    pub(super) fn is_open(&self, sockets: &Slab<InlineSocket>) -> bool {
        let is_it = |socket: &InlineSocket| socket.number == self.number;
        sockets.get(self.key).is_some_and(is_it)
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
pub(super) fn close(sockets: &mut Slab<InlineSocket>, idle: IdleSocketRef) {
    if idle.is_open(sockets) {
        sockets.remove(idle.key);
    }
}

const _: () = assert!(size_of::<InlineSocket>() == 64);
