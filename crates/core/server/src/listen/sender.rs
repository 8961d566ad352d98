//! Sends datagrams from a UDP socket so that unreachable clients cannot fill its send buffer.
//!
//! The kernel charges a datagram to its socket until it has left the host. One for a neighbor that
//! does not answer ARP or Neighbor Discovery stays for three seconds, and a few hundred of them make
//! every send fail, for any client.
//!
//! A sender therefore adds up what its datagrams may occupy, and asks the kernel for the real amount
//! whenever the sum reaches a third of the buffer. That is all it usually costs. While that much
//! really is unsent, datagrams pass through the [`backlog`], which keeps back those that would wait.

mod backlog;
mod failures;

use std::io;
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use nix::errno::Errno;
use nix::sys::socket::{SockaddrIn, SockaddrIn6};
use nix::sys::stat::fstat;
use parking_lot::Mutex;
use portolan_datagram::{LocalAddress, SendControlMessages, send_one, unsent_octets};
use portolan_host_network::{NeighborState, NeighborTable, NextHop};
use socket2::SockRef;

use self::backlog::{Backlog, Kernel};
use self::failures::{SendFailure, SendFailures};
use crate::clock::now;
use crate::listen::connection::ListenerContext;
use crate::pipeline::queries::QueryRunner;

/// The sending side of a UDP socket, which all threads that send from it share.
pub(crate) struct UdpSender {
    socket: Arc<UdpSocket>,
    /// The socket's address, unless it is bound to all of them.
    bound: Option<IpAddr>,
    /// The number of unsent octets above which datagrams pass through the backlog.
    threshold: usize,
    /// The unsent octets at the last measurement, plus the charges of all datagrams since.
    estimate: AtomicUsize,
    state: Mutex<SenderState>,
    failures: Arc<SendFailures>,
    queries: Arc<QueryRunner>,
}

/// The senders of one listener.
pub(crate) struct UdpSenders {
    failures: Arc<SendFailures>,
    queries: Arc<QueryRunner>,
    /// Each sender with the inode of its socket.
    senders: Vec<(u64, Weak<UdpSender>)>,
}

/// A datagram with its addresses.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Datagram<'a> {
    pub(crate) octets: &'a [u8],
    pub(crate) peer: SocketAddr,
    /// The source address; `None` if the socket is bound to a single address.
    pub(crate) local: Option<LocalAddress>,
}

struct SenderState {
    backlog: Backlog,
    /// Opened at the first lookup, which most servers never make.
    neighbors: Option<NeighborTable>,
    /// Whether the task that empties the backlog is running.
    is_polling: bool,
}

/// The real [`Kernel`].
struct SocketKernel<'a> {
    sender: &'a UdpSender,
    neighbors: &'a mut Option<NeighborTable>,
}

/// The octets that the kernel charges for its bookkeeping of one datagram.
const DATAGRAM_OVERHEAD: usize = 832;

/// The time between two checks of the neighbors that datagrams wait for. The kernel announces no event
/// when a send buffer has room.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

impl UdpSenders {
    pub(crate) fn new(listener: &ListenerContext) -> Self {
        let counter = listener.shared.families.send_errors.clone();
        Self {
            failures: Arc::new(SendFailures::new(listener.addr, counter)),
            queries: Arc::clone(&listener.queries),
            senders: Vec::new(),
        }
    }

    /// Returns the sender of a socket. The duplicates of an inherited socket have one send buffer, and
    /// so get the same sender.
    pub(crate) fn sender_of(&mut self, socket: &Arc<UdpSocket>) -> io::Result<Arc<UdpSender>> {
        let inode = fstat(socket)?.st_ino;
        let existing = self
            .senders
            .iter()
            .filter(|(other, _)| *other == inode)
            .find_map(|(_, sender)| sender.upgrade());
        if let Some(sender) = existing {
            return Ok(sender);
        }

        let capacity = SockRef::from(socket).send_buffer_size()?;
        let bound = socket.local_addr()?.ip();
        let state = SenderState {
            backlog: Backlog::new(capacity, now()),
            neighbors: None,
            is_polling: false,
        };
        let sender = Arc::new(UdpSender {
            socket: Arc::clone(socket),
            bound: (!bound.is_unspecified()).then_some(bound),
            threshold: capacity / 3,
            estimate: AtomicUsize::new(0),
            state: Mutex::new(state),
            failures: Arc::clone(&self.failures),
            queries: Arc::clone(&self.queries),
        });
        self.senders.push((inode, Arc::downgrade(&sender)));
        Ok(sender)
    }
}

impl UdpSender {
    /// Sends one datagram, now or when its next hop answers.
    pub(crate) fn send(self: &Arc<Self>, datagram: Datagram<'_>) {
        if self.reserve(1, datagram.octets.len()) || !self.intercept(datagram) {
            self.send_now(datagram);
        }
    }

    /// Accounts for `count` datagrams with `length` octets in all. Returns whether the caller may send
    /// them without offering each to [`Self::intercept`].
    #[inline]
    pub(crate) fn reserve(&self, count: usize, length: usize) -> bool {
        // The kernel rounds each allocation up to a power of two.
        let charge = count * DATAGRAM_OVERHEAD + 2 * length;
        if self.estimate.fetch_add(charge, Ordering::Relaxed) + charge <= self.threshold {
            return true;
        }
        let estimate = self.unsent() + charge;
        self.estimate.store(estimate, Ordering::Relaxed);
        estimate <= self.threshold
    }

    /// Takes over a datagram that would wait in the kernel for its next hop. Returns `false` if the
    /// caller should send it.
    #[cold]
    pub(crate) fn intercept(self: &Arc<Self>, datagram: Datagram<'_>) -> bool {
        let state = &mut *self.state.lock();
        let mut kernel = SocketKernel {
            sender: self,
            neighbors: &mut state.neighbors,
        };
        let unsent = self.estimate.load(Ordering::Relaxed);
        let is_taken = state.backlog.offer(datagram, unsent, now(), &mut kernel);

        if !state.is_polling && !state.backlog.is_empty() {
            state.is_polling = true;
            self.queries.run(poll_until_empty(Arc::downgrade(self)));
        }
        is_taken
    }

    /// Counts datagrams that the kernel has rejected, the last one for `peer` with `error`.
    #[cold]
    pub(crate) fn on_rejected(&self, count: u64, peer: SocketAddr, error: Errno) {
        let failure = match error {
            Errno::EAGAIN => SendFailure::BufferFull,
            _ => SendFailure::Rejected(error),
        };
        self.failures.record(count, peer.ip(), failure, now());
    }

    fn send_now(&self, datagram: Datagram<'_>) {
        let Datagram {
            octets,
            peer,
            local,
        } = datagram;
        let control = SendControlMessages { local, segment: 0 };
        let result = match peer {
            SocketAddr::V4(v4) => send_one(&self.socket, octets, &SockaddrIn::from(v4), control),
            SocketAddr::V6(v6) => send_one(&self.socket, octets, &SockaddrIn6::from(v6), control),
        };
        if let Err(error) = result {
            self.on_rejected(1, peer, error);
        }
    }

    /// Sends or drops what is due in the backlog. Returns whether anything is left.
    fn poll(&self) -> bool {
        let state = &mut *self.state.lock();
        let mut kernel = SocketKernel {
            sender: self,
            neighbors: &mut state.neighbors,
        };
        state.backlog.poll(now(), &mut kernel);
        state.is_polling = !state.backlog.is_empty();
        state.is_polling
    }

    fn unsent(&self) -> usize {
        unsent_octets(&self.socket).unwrap_or_default()
    }
}

/// Runs until the backlog is empty, or its socket is closed.
async fn poll_until_empty(sender: Weak<UdpSender>) {
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        if !sender.upgrade().is_some_and(|sender| sender.poll()) {
            return;
        }
    }
}

impl SocketKernel<'_> {
    fn neighbors(&mut self) -> Option<&mut NeighborTable> {
        if self.neighbors.is_none() {
            *self.neighbors = NeighborTable::open().ok();
        }
        self.neighbors.as_mut()
    }
}

// A failed lookup keeps no datagram back.
impl Kernel for SocketKernel<'_> {
    fn next_hop(&mut self, datagram: Datagram<'_>) -> Option<NextHop> {
        let source = datagram
            .local
            .map(|local| local.ip)
            .or(self.sender.bound)
            .map(|ip| ip.to_canonical());
        let destination = datagram.peer.ip().to_canonical();
        self.neighbors()?
            .next_hop(source, destination, datagram.scope())
            .ok()?
    }

    fn state(&mut self, hop: NextHop) -> NeighborState {
        self.neighbors()
            .and_then(|table| table.state(hop).ok())
            .unwrap_or(NeighborState::Resolved)
    }

    fn unsent(&self) -> usize {
        self.sender.unsent()
    }

    fn send(&mut self, datagram: Datagram<'_>) {
        self.sender.reserve(1, datagram.octets.len());
        self.sender.send_now(datagram);
    }

    fn on_dropped(&mut self, peer: SocketAddr, failure: SendFailure) {
        self.sender.failures.record(1, peer.ip(), failure, now());
    }
}

impl Datagram<'_> {
    /// Returns the index of the interface for a link-local peer, and otherwise 0.
    fn scope(&self) -> u32 {
        match self.peer {
            SocketAddr::V4(_) => 0,
            SocketAddr::V6(v6) => v6.scope_id(),
        }
    }
}
