//! The UDP sockets that are open to upstreams.
//!
//! A question that comes from one of them is this server's own, and has gone
//! through a forwarding loop. Questions over connections are not told apart in
//! this way; for them there is [`crate::resolver::loops`] alone.

use std::collections::HashSet;
use std::net::IpAddr;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::Mutex;
use std::sync::MutexGuard;
use std::sync::PoisonError;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering;

/// The open sockets of one context. Cloning shares them.
#[derive(Clone, Debug, Default)]
pub(crate) struct SocketRegistry {
    /// Their addresses and ports.
    open: Arc<Mutex<HashSet<(IpAddr, u16)>>>,
    /// Whether there is room for idle ones.
    budget: SocketBudget,
}

/// How many UDP sockets may be open to upstreams for idle ones to be kept, in
/// the whole process. Cloning shares the count. By default none is kept.
#[derive(Clone, Debug, Default)]
pub struct SocketBudget {
    /// Most open sockets with which idle ones are kept.
    max_open: usize,
    /// The number of open sockets from which descriptors are scarce.
    scarce_from: Option<usize>,
    /// How many sockets are open.
    open: Arc<AtomicUsize>,
}

/// Registers an open socket. Dropped when that is closed.
#[derive(Debug)]
pub(crate) struct SocketRegistration {
    /// The sockets that are open.
    sockets: SocketRegistry,
    /// Local address of the socket.
    local: SocketAddr,
}

// === impl Sockets ===

impl SocketRegistry {
    /// No sockets yet, and idle ones only while there is room.
    pub(crate) fn new(budget: SocketBudget) -> Self {
        Self {
            open: Arc::default(),
            budget,
        }
    }

    /// Registers a socket that is connected.
    pub(crate) fn register(&self, local: SocketAddr) -> SocketRegistration {
        self.lock().insert(registry_key(local));
        self.budget.open.fetch_add(1, Ordering::Relaxed);
        SocketRegistration {
            sockets: self.clone(),
            local,
        }
    }

    /// Whether a question came from one of the sockets.
    pub(crate) fn contains(&self, client: SocketAddr) -> bool {
        self.lock().contains(&registry_key(client))
    }

    /// Whether another idle socket may be kept.
    pub(crate) fn has_room(&self) -> bool {
        self.budget.open.load(Ordering::Relaxed) <= self.budget.max_open
    }

    /// Returns whether so many sockets are open that queries must give up slow attempts.
    pub(crate) fn are_scarce(&self) -> bool {
        let open = self.budget.open.load(Ordering::Relaxed);
        self.budget.scarce_from.is_some_and(|from| open >= from)
    }

    /// The sockets.
    fn lock(&self) -> MutexGuard<'_, HashSet<(IpAddr, u16)>> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

// === impl SocketRoom ===

impl SocketBudget {
    /// Room for enough sockets for each of so many threads that ask, within a
    /// quarter of the files and of the memory, in octets, that the process may
    /// have. None where that is too few to choose from
    /// ([`crate::upstream::udp::idle`]): each query has a socket of its own
    /// then. Descriptors are scarce once another eighth of them is in use.
    pub fn from_limits(descriptors: u64, memory: u64, threads: usize) -> Self {
        let affordable = (descriptors / 4).min(memory / 4 / KERNEL_OCTETS_PER_SOCKET);
        let affordable = usize::try_from(affordable).unwrap_or(usize::MAX);
        let threads = threads.max(1);
        // Fewer are not worth keeping: those of one upstream that each thread
        // chooses from, and as many as one does that wait for answers.
        let least = threads.saturating_add(1).saturating_mul(MIN_IDLE);
        let max_open = match affordable.min(threads.saturating_mul(SOCKETS_PER_THREAD)) {
            few if few < least => 0,
            enough => enough,
        };
        let eighth = usize::try_from(descriptors / 8).ok();
        Self {
            max_open,
            scarce_from: eighth.map(|eighth| max_open.saturating_add(eighth)),
            open: Arc::default(),
        }
    }
}

// === impl SocketRegistration ===

impl SocketRegistration {
    /// Local address of the socket.
    pub(crate) fn local(&self) -> SocketAddr {
        self.local
    }
}

impl Drop for SocketRegistration {
    fn drop(&mut self) {
        self.sockets.lock().remove(&registry_key(self.local));
        self.sockets.budget.open.fetch_sub(1, Ordering::Relaxed);
    }
}

/// What identifies a socket: an IPv4-mapped IPv6 address is IPv4.
fn registry_key(addr: SocketAddr) -> (IpAddr, u16) {
    (addr.ip().to_canonical(), addr.port())
}

/// Fewest idle sockets to an upstream that one is chosen from
/// ([`crate::upstream::udp::idle`]). Each that is in use has to be
/// fetched into the processor's caches, and so do the kernel's parts of it.
pub(crate) const MIN_IDLE: usize = 576;

/// Open sockets for one thread: for three upstreams, and for what waits.
const SOCKETS_PER_THREAD: usize = 4096;

/// Octets that the kernel has for a socket, roughly.
const KERNEL_OCTETS_PER_SOCKET: u64 = 3000;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_socket_is_registered_until_it_is_dropped() {
        let sockets = SocketRegistry::default();
        let registration = sockets.register("192.0.2.1:4000".parse().unwrap());
        assert!(sockets.contains("[::ffff:192.0.2.1]:4000".parse().unwrap()));
        assert!(!sockets.contains("192.0.2.1:4001".parse().unwrap()));
        drop(registration);
        assert!(!sockets.contains("192.0.2.1:4000".parse().unwrap()));
    }

    #[test]
    fn low_limits_leave_no_budget_for_idle_sockets() {
        let much = u64::MAX;
        for (descriptors, memory, threads, max_open) in [
            (64, much, 1, 0),
            (4096, much, 1, 0),
            (8192, much, 1, 2048),
            (8192, much, 4, 0),
            (16_384, much, 4, 4096),
            (1 << 30, much, 1, 4096),
            (1 << 30, much, 4, 16_384),
            (1 << 30, 50_000_000, 4, 4166),
        ] {
            let budget = SocketBudget::from_limits(descriptors, memory, threads);
            assert_eq!(
                budget.max_open, max_open,
                "{descriptors} {memory} {threads}"
            );
        }
    }

    #[test]
    fn all_registries_share_the_budget() {
        let budget = SocketBudget {
            max_open: 2,
            ..SocketBudget::default()
        };
        let (one, other) = (
            SocketRegistry::new(budget.clone()),
            SocketRegistry::new(budget),
        );
        let registration: Vec<_> = (4000..4003)
            .map(|port| one.register(([192, 0, 2, 1], port).into()))
            .collect();
        assert!(!other.has_room());
        drop(registration);
        assert!(other.has_room());
    }
}
