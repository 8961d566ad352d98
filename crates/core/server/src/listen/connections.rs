//! The registry of open connections, with limits on their number and their buffered bytes.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;

use parking_lot::Mutex;
use portolan_metrics::gauge_value;
use tokio_util::sync::CancellationToken;

use crate::{ClientLimits, ListenAddr, ServerMetrics, Transport};

/// The open connections of all listeners. Evicts connections to enforce the limits on count and
/// memory.
pub(crate) struct ConnectionRegistry {
    limits: ClientLimits,
    pub(crate) families: ServerMetrics,
    open: Mutex<ConnectionTable>,
    /// The bytes buffered for all connections, including those that are being closed.
    pub(crate) buffered: BufferedByteCounters,
}

/// The open connections, and the counter that gives them their IDs.
#[derive(Default)]
struct ConnectionTable {
    last_id: u64,
    by_id: BTreeMap<u64, ConnectionEntry>,
}

/// The registry's entry for an open connection.
struct ConnectionEntry {
    client: IpAddr,
    /// The limits that apply in addition to the global one; `None` until `admit` is called for the
    /// connection.
    quota: Option<ConnectionQuota>,
    /// The time at which the last message was read.
    last_active: Instant,
    buffered: Arc<BufferedByteCounters>,
    /// Cancelled to close the connection.
    close: CancellationToken,
}

/// The attributes that decide which connection limits apply to a connection, in addition to the
/// global one.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ConnectionQuota {
    pub(crate) listener: ListenAddr,
    /// The maximum number of connections on the listener.
    pub(crate) per_listener: usize,
    /// Whether this server terminates TLS for the connection.
    pub(crate) is_encrypted: bool,
}

impl ConnectionQuota {
    /// Returns the estimated memory of the connection if it is encrypted, and otherwise zero.
    fn encrypted_octets(self) -> usize {
        if self.is_encrypted {
            self.listener.transport().encrypted_connection_octets()
        } else {
            0
        }
    }
}

impl Transport {
    /// Returns the estimated memory of an idle connection over this transport, with its encryption.
    pub fn encrypted_connection_octets(self) -> usize {
        match self {
            Self::Quic => QUIC_OCTETS,
            Self::Https => HTTPS_OCTETS,
            _ => TLS_OCTETS,
        }
    }
}

/// The estimated memory of an idle connection over TLS.
const TLS_OCTETS: usize = 20 << 10;

/// The estimated memory of an idle connection over HTTPS.
const HTTPS_OCTETS: usize = 56 << 10;

/// The estimated memory of an idle connection over QUIC.
const QUIC_OCTETS: usize = 72 << 10;

/// Counters of the bytes buffered for one connection or for all of them.
#[derive(Debug, Default)]
pub(crate) struct BufferedByteCounters {
    /// Bytes of responses that clients have not read yet.
    unsent: AtomicUsize,
    /// Bytes of messages that clients have sent only in part.
    unfinished: AtomicUsize,
}

/// The purpose of a connection's buffered bytes. Each kind has its own limit, so that clients that
/// never finish a message cannot starve clients that wait for responses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ConnectionBufferKind {
    /// Responses that clients have not read yet.
    Unsent,
    /// Messages that clients have sent only in part.
    Unfinished,
}

/// An RAII reservation of buffered bytes, charged to one connection and to the global total until
/// it is dropped.
pub(crate) struct BufferReservation {
    octets: usize,
    kind: ConnectionBufferKind,
    /// The counters of the owning connection.
    buffered: Arc<BufferedByteCounters>,
    connections: Arc<ConnectionRegistry>,
}

impl ConnectionRegistry {
    pub(crate) fn new(limits: ClientLimits, families: ServerMetrics) -> Self {
        Self {
            limits,
            families,
            open: Mutex::default(),
            buffered: BufferedByteCounters::default(),
        }
    }

    /// Registers a new connection and returns its ID. At a limit, the longest-idle connection is
    /// closed: one of the same client if that client is at its own limit.
    pub(crate) fn add(
        &self,
        client: IpAddr,
        buffered: Arc<BufferedByteCounters>,
        close: CancellationToken,
        now: Instant,
    ) -> u64 {
        let mut guard = self.open.lock();
        let ConnectionTable {
            last_id,
            by_id: open,
        } = &mut *guard;
        self.evict_if_full(open, self.limits.connections_per_client, |other| {
            other.client == client
        });
        self.evict_if_full(open, self.limits.connections, |_| true);
        *last_id += 1;
        open.insert(
            *last_id,
            ConnectionEntry {
                client,
                quota: None,
                last_active: now,
                buffered,
                close,
            },
        );
        self.update_gauge(open);
        *last_id
    }

    /// Records the real client of a connection, which may come from a PROXY protocol header, and
    /// evicts the longest-idle connections to meet the limits in `quota` and those per client.
    pub(crate) fn admit(&self, id: u64, client: IpAddr, quota: ConnectionQuota) {
        let mut guard = self.open.lock();
        let open = &mut guard.by_id;
        let Some(own) = open.remove(&id) else {
            return;
        };
        let limits = &self.limits;
        let is_encrypted =
            |other: &ConnectionEntry| other.quota.is_some_and(|quota| quota.is_encrypted);
        if quota.is_encrypted {
            self.evict_if_full(open, limits.encrypted_per_client, |other| {
                other.client == client && is_encrypted(other)
            });
            self.make_room_for_encrypted(open, quota.encrypted_octets());
        }
        self.evict_if_full(open, limits.connections_per_client, |other| {
            other.client == client
        });
        self.evict_if_full(open, quota.per_listener, |other| {
            other.quota.is_some_and(|it| it.listener == quota.listener)
        });
        let quota = Some(quota);
        open.insert(
            id,
            ConnectionEntry {
                client,
                quota,
                ..own
            },
        );
        self.update_gauge(open);
    }

    /// Closes the longest-idle encrypted connections until one more of `octets` fits into their memory.
    fn make_room_for_encrypted(&self, open: &mut BTreeMap<u64, ConnectionEntry>, octets: usize) {
        let octets_of =
            |entry: &ConnectionEntry| entry.quota.map_or(0, ConnectionQuota::encrypted_octets);
        let mut needed = octets + open.values().map(octets_of).sum::<usize>();
        while needed > self.limits.encrypted_octets
            && let Some(id) = longest_idle(open.iter().filter(|(_, other)| octets_of(other) > 0))
            && let Some(victim) = open.remove(&id)
        {
            needed -= octets_of(&victim);
            victim.close.cancel();
            self.families.evicted.inc();
        }
    }

    /// Closes the longest-idle connection that matches `in_group` if the group already has `max`
    /// connections.
    fn evict_if_full(
        &self,
        open: &mut BTreeMap<u64, ConnectionEntry>,
        max: usize,
        in_group: impl Fn(&ConnectionEntry) -> bool,
    ) {
        if open.len() < max || open.values().filter(|other| in_group(other)).count() < max {
            return;
        }
        let victim = longest_idle(open.iter().filter(|(_, other)| in_group(other)));
        if let Some(victim) = victim.and_then(|id| open.remove(&id)) {
            victim.close.cancel();
            self.families.evicted.inc();
        }
    }

    /// Records that a message was read on a connection, which resets its idle time.
    pub(crate) fn touch(&self, id: u64, now: Instant) {
        if let Some(open) = self.open.lock().by_id.get_mut(&id) {
            open.last_active = now;
        }
    }

    pub(crate) fn remove(&self, id: u64) {
        let mut guard = self.open.lock();
        guard.by_id.remove(&id);
        self.update_gauge(&guard.by_id);
    }

    /// Closes the connections with the most buffered bytes of `kind` until the rest are within the
    /// limit.
    fn enforce_buffer_limit(&self, kind: ConnectionBufferKind) {
        let mut guard = self.open.lock();
        let open = &mut guard.by_id;
        let octets_of =
            |entry: &ConnectionEntry| entry.buffered.counter(kind).load(Ordering::Relaxed);
        // Ignore connections that are already closing: they release their buffers soon.
        let mut buffered: usize = open.values().map(octets_of).sum();
        while buffered > self.limit(kind)
            && let Some((&id, octets)) = open
                .iter()
                .map(|(id, entry)| (id, octets_of(entry)))
                .max_by_key(|(_, octets)| *octets)
            && let Some(victim) = open.remove(&id)
        {
            victim.close.cancel();
            self.families.evicted.inc();
            buffered = buffered.saturating_sub(octets);
        }
    }

    /// Returns whether the buffered bytes of `kind` exceed the limit, including those of
    /// connections that are being closed.
    pub(crate) fn is_over_limit(&self, kind: ConnectionBufferKind) -> bool {
        self.buffered.counter(kind).load(Ordering::Relaxed) > self.limit(kind)
    }

    fn limit(&self, kind: ConnectionBufferKind) -> usize {
        match kind {
            ConnectionBufferKind::Unsent => self.limits.unsent,
            ConnectionBufferKind::Unfinished => self.limits.unfinished,
        }
    }

    /// Updates the gauge of open connections.
    fn update_gauge(&self, open: &BTreeMap<u64, ConnectionEntry>) {
        self.families.connections.set(gauge_value(open.len()));
    }
}

/// Returns the ID of the connection that has been idle longest.
fn longest_idle<'a>(open: impl Iterator<Item = (&'a u64, &'a ConnectionEntry)>) -> Option<u64> {
    open.min_by_key(|(_, open)| open.last_active)
        .map(|(id, _)| *id)
}

impl BufferedByteCounters {
    pub(crate) fn counter(&self, kind: ConnectionBufferKind) -> &AtomicUsize {
        match kind {
            ConnectionBufferKind::Unsent => &self.unsent,
            ConnectionBufferKind::Unfinished => &self.unfinished,
        }
    }
}

impl BufferReservation {
    /// Creates an empty reservation for the connection that owns `buffered`.
    pub(crate) fn new(
        kind: ConnectionBufferKind,
        buffered: &Arc<BufferedByteCounters>,
        connections: &Arc<ConnectionRegistry>,
    ) -> Self {
        Self {
            octets: 0,
            kind,
            buffered: Arc::clone(buffered),
            connections: Arc::clone(connections),
        }
    }

    /// Resizes the reservation to `octets`. Closes connections if the total then exceeds the limit.
    pub(crate) fn set(&mut self, octets: usize) {
        let before = std::mem::replace(&mut self.octets, octets);
        let own = self.buffered.counter(self.kind);
        let all = self.connections.buffered.counter(self.kind);
        if let Some(fewer) = before.checked_sub(octets) {
            own.fetch_sub(fewer, Ordering::Relaxed);
            all.fetch_sub(fewer, Ordering::Relaxed);
            return;
        }
        let more = octets - before;
        own.fetch_add(more, Ordering::Relaxed);
        let total = all.fetch_add(more, Ordering::Relaxed).saturating_add(more);
        if total > self.connections.limit(self.kind) {
            self.connections.enforce_buffer_limit(self.kind);
        }
    }
}

impl Drop for BufferReservation {
    fn drop(&mut self) {
        self.set(0);
    }
}

#[cfg(test)]
mod tests;
