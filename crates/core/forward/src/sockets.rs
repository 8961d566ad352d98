//! The registry of the UDP sockets that are open to upstreams.
//!
//! A query that comes from one of them is this server's own and has gone through a forwarding loop.
//! Queries over connections cannot be recognized this way; only [`crate::resolver::loops`] detects
//! those.

use std::collections::HashSet;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::Mutex;

/// The registry of the open upstream UDP sockets of one `ForwardContext`. Clones share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct SocketRegistry {
    /// The local address and port of each socket.
    open: Arc<Mutex<HashSet<(IpAddr, u16)>>>,
    budget: SocketBudget,
}

/// A process-wide budget for upstream UDP sockets: idle sockets are kept for reuse only while the
/// number of open ones is within it. Clones share the count. By default no idle socket is kept.
#[derive(Clone, Debug, Default)]
pub struct SocketBudget {
    /// The limit on open sockets beyond which idle sockets are closed instead of kept.
    max_open: usize,
    /// The number of open sockets at which file descriptors count as scarce, or `None` if they
    /// never do.
    scarce_from: Option<usize>,
    /// The number of open sockets.
    open: Arc<AtomicUsize>,
}

/// A guard that keeps an open socket in the registry. It is dropped when the socket is closed.
#[derive(Debug)]
pub(crate) struct SocketRegistration {
    sockets: SocketRegistry,
    /// Local address of the socket.
    local: SocketAddr,
}

impl SocketRegistry {
    pub(crate) fn new(budget: SocketBudget) -> Self {
        Self {
            open: Arc::default(),
            budget,
        }
    }

    /// Registers a connected socket by its local address.
    pub(crate) fn register(&self, local: SocketAddr) -> SocketRegistration {
        self.open.lock().insert(registry_key(local));
        self.budget.open.fetch_add(1, Ordering::Relaxed);
        SocketRegistration {
            sockets: self.clone(),
            local,
        }
    }

    /// Returns whether `client` is the address of one of our own sockets.
    pub(crate) fn contains(&self, client: SocketAddr) -> bool {
        self.open.lock().contains(&registry_key(client))
    }

    /// Returns whether another idle socket may be kept.
    pub(crate) fn has_room(&self) -> bool {
        self.budget.open.load(Ordering::Relaxed) <= self.budget.max_open
    }

    /// Returns whether so many sockets are open that queries must give up slow attempts.
    pub(crate) fn are_scarce(&self) -> bool {
        let open = self.budget.open.load(Ordering::Relaxed);
        self.budget.scarce_from.is_some_and(|from| open >= from)
    }
}

impl SocketBudget {
    /// Computes a budget with enough sockets for `threads` forwarding threads, using at most a
    /// quarter of the process's file `descriptors` and `memory` (in octets). If that leaves too few
    /// sockets to choose from ([`crate::upstream::udp::idle`]), none is kept and each query gets a
    /// new socket. Descriptors count as scarce once another eighth of them is in use.
    pub fn from_limits(descriptors: u64, memory: u64, threads: usize) -> Self {
        let affordable = (descriptors / 4).min(memory / 4 / KERNEL_OCTETS_PER_SOCKET);
        let affordable = usize::try_from(affordable).unwrap_or(usize::MAX);
        let threads = threads.max(1);
        // Fewer are not worth keeping: each thread needs one upstream's pool to choose from, plus
        // one more pool's worth for pending queries.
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

impl SocketRegistration {
    pub(crate) fn local(&self) -> SocketAddr {
        self.local
    }
}

impl Drop for SocketRegistration {
    fn drop(&mut self) {
        self.sockets.open.lock().remove(&registry_key(self.local));
        self.sockets.budget.open.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Returns the registry key of a socket address, treating an IPv4-mapped IPv6 address as IPv4.
fn registry_key(addr: SocketAddr) -> (IpAddr, u16) {
    (addr.ip().to_canonical(), addr.port())
}

/// Minimum number of idle sockets per upstream to choose from ([`crate::upstream::udp::idle`]).
/// More would cost CPU cache misses, both for our data and for the kernel's.
pub(crate) const MIN_IDLE: usize = 576;

/// The socket budget of one thread: enough for three upstreams and the pending queries.
const SOCKETS_PER_THREAD: usize = 4096;

/// The approximate kernel memory per socket, in octets.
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
        let one = SocketRegistry::new(budget.clone());
        let other = SocketRegistry::new(budget);
        let registration: Vec<_> = (4000..4003)
            .map(|port| one.register(([192, 0, 2, 1], port).into()))
            .collect();
        assert!(!other.has_room());
        drop(registration);
        assert!(other.has_room());
    }
}
