//! Resource limits and timeouts for clients.

use std::time::Duration;

use crate::Transport;
use crate::timeouts::ConnectionTimeouts;

/// The limits on the queries, connections and memory that clients may use, and their timeouts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClientLimits {
    /// The maximum number of queries waiting for an upstream, across all listeners. At the limit, a
    /// new query evicts the oldest one if that has waited longer than `pending_grace`, and
    /// otherwise gets SERVFAIL. Half of the permits are exempt from eviction. Default 1,024, less
    /// if memory is scarce.
    pub pending: usize,
    /// The maximum number of waiting queries of one client. The default is half of `pending`,
    /// because many servers see all clients as one address, that of a router or a bridge gateway.
    pub pending_per_client: usize,
    /// The time for which a waiting query cannot be evicted. Default 500 ms: nearly all answers
    /// arrive by then, even if the first upstream does not respond.
    pub pending_grace: Duration,
    /// The maximum number of open TCP connections, across all listeners. At the limit, a new
    /// connection evicts the one that has been idle longest. Default 1,024, less if file
    /// descriptors are scarce.
    pub connections: usize,
    /// The maximum number of open TCP connections of one client address. Default 256.
    pub connections_per_client: usize,
    /// The maximum estimated memory of all encrypted connections. By default, only `connections`
    /// limits them.
    pub encrypted_octets: usize,
    /// The maximum number of encrypted connections of one client address. Default 32.
    pub encrypted_per_client: usize,
    /// The maximum number of queries in progress on one TCP connection. Reading pauses at the
    /// limit. Default 128.
    pub pipelined: usize,
    /// The maximum number of response octets that TCP clients have not read yet, across all
    /// connections. Above the limit, the connection with the most is closed. Default 4 MiB, less if
    /// memory is scarce.
    pub unsent: usize,
    /// The maximum number of octets in partly received TCP messages, across all connections.
    /// Messages of up to 512 octets are not counted. Above the limit, the connection with the most
    /// is closed. Default 2 MiB, less if memory is scarce.
    pub unfinished: usize,
    /// The idle timeout of a TCP connection between messages (RFC 7766 §6.2.3). Default 10 s.
    pub idle: Duration,
    /// The idle timeout of an encrypted connection, which is more expensive to reopen. Default 30
    /// s.
    pub encrypted_idle: Duration,
    /// The time allowed for the rest of a message to arrive after its first byte. Default 3 s.
    pub read: Duration,
    /// The time allowed for the client to accept a response. Default 5 s.
    pub write: Duration,
    /// The total time allowed for the remaining responses after a connection stops reading. Default
    /// 10 s: 5 s for upstreams and 5 s for a slow client.
    pub finish: Duration,
}

impl Default for ClientLimits {
    fn default() -> Self {
        Self {
            pending: DEFAULT_MAX_PENDING,
            pending_per_client: DEFAULT_MAX_PENDING / 2,
            pending_grace: Duration::from_millis(500),
            connections: 1024,
            connections_per_client: 256,
            encrypted_octets: usize::MAX,
            encrypted_per_client: 32,
            pipelined: 128,
            unsent: 4 << 20,
            unfinished: 2 << 20,
            idle: Duration::from_secs(10),
            encrypted_idle: Duration::from_secs(30),
            read: Duration::from_secs(3),
            write: Duration::from_secs(5),
            finish: Duration::from_secs(10),
        }
    }
}

impl ClientLimits {
    /// Returns the default limits, reduced to fit a limit of `descriptors` open files. A quarter of
    /// the descriptors go to client connections. As many queries as connections may wait for
    /// upstreams, because each needs no more than two sockets when descriptors are scarce.
    pub fn within_descriptors(descriptors: u64) -> Self {
        let default = Self::default();
        let share = usize::try_from(descriptors / 4)
            .unwrap_or(usize::MAX)
            .max(4);
        Self {
            pending: default.pending.min(share),
            pending_per_client: default.pending_per_client.min(share / 2),
            connections: default.connections.min(share),
            connections_per_client: default.connections_per_client.min(share),
            ..default
        }
    }

    /// Returns these limits with a listener's timeouts applied.
    pub(crate) fn with_overrides(self, timeouts: ConnectionTimeouts, transport: Transport) -> Self {
        let idle = if transport.is_encrypted() {
            self.encrypted_idle
        } else {
            self.idle
        };
        Self {
            read: timeouts.read.unwrap_or(self.read),
            write: timeouts.write.unwrap_or(self.write),
            idle: timeouts.idle.unwrap_or(idle),
            ..self
        }
    }

    /// Returns these limits, reduced to fit `octets` of memory: a quarter for waiting queries, an
    /// eighth for unsent responses, a thirty-second for partly received messages, and a third for
    /// encrypted connections.
    pub fn within_memory(self, octets: u64) -> Self {
        let share = |octets: u64| usize::try_from(octets).unwrap_or(usize::MAX);
        let pending = share(octets / 4 / PENDING_OCTETS).max(MIN_PENDING);
        Self {
            pending: self.pending.min(pending),
            pending_per_client: self.pending_per_client.min(pending / 2),
            encrypted_octets: self.encrypted_octets.min(share(octets / 3)),
            unsent: self.unsent.min(share(octets / 8)),
            unfinished: self.unfinished.min(share(octets / 32)),
            ..self
        }
    }
}

/// The default limit on waiting queries. The memory of one query grows to about 10 kB as upstreams
/// fail to respond, and the total should stay within 10 MB.
const DEFAULT_MAX_PENDING: usize = 1024;

/// The estimated memory of a query whose upstreams do not respond: one socket per attempt,
/// including kernel memory.
const PENDING_OCTETS: u64 = 32 * 1024;

/// The lowest limit on queries waiting for upstreams, however little memory there is.
const MIN_PENDING: usize = 64;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn little_memory_lowers_the_limits() {
        let default = ClientLimits::default();
        let large = ClientLimits {
            encrypted_octets: (1 << 30) / 3,
            ..default
        };
        assert_eq!(default.within_memory(1 << 30), large);
        let small = default.within_memory(50 << 20);
        assert_eq!((small.pending, small.pending_per_client), (400, 200));
        assert_eq!((small.unsent, small.unfinished), (4 << 20, 1_638_400));
        assert_eq!(small.encrypted_octets >> 20, 16);
        assert_eq!(small.connections, default.connections);
        assert_eq!(default.within_memory(0).pending, MIN_PENDING);
    }

    #[test]
    fn few_descriptors_limit_waiting_queries() {
        for (descriptors, expected) in [(0, (4, 2)), (1024, (256, 128)), (4096, (1024, 512))] {
            let limits = ClientLimits::within_descriptors(descriptors).within_memory(u64::MAX);
            assert_eq!((limits.pending, limits.pending_per_client), expected);
        }
    }

    #[test]
    fn few_descriptors_leave_room_for_upstreams() {
        for (descriptors, connections, per_client) in [
            (0, 4, 4),
            (64, 16, 16),
            (1024, 256, 256),
            (4096, 1024, 256),
            (u64::MAX, 1024, 256),
        ] {
            let limits = ClientLimits::within_descriptors(descriptors);
            assert_eq!(limits.connections, connections, "{descriptors}");
            assert_eq!(limits.connections_per_client, per_client, "{descriptors}");
        }
    }
}
