//! The open connections, and what is held for them.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::Mutex;
use std::sync::MutexGuard;
use std::sync::PoisonError;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering;
use std::time::Instant;

use tokio_util::sync::CancellationToken;

use crate::ClientLimits;
use crate::Families;
use crate::ListenAddr;

/// The open connections of all listeners.
pub(crate) struct ConnectionRegistry {
    /// Bounds on them.
    limits: ClientLimits,
    /// What is counted.
    pub(crate) families: Families,
    /// The connections by number.
    open: Mutex<ConnectionTable>,
    /// What is held for all, those that are being closed as well.
    pub(crate) buffered: BufferedBytes,
}

/// The connections by number, and the number that the last one got.
type ConnectionTable = (u64, BTreeMap<u64, ConnectionEntry>);

/// What is known of an open connection.
struct ConnectionEntry {
    /// Address of the client.
    client: IpAddr,
    /// What it counts among, once that is known.
    quota: Option<ConnectionQuota>,
    /// When the last message was read.
    last_active: Instant,
    /// What is held for it.
    buffered: Arc<BufferedBytes>,
    /// Closes it.
    close: CancellationToken,
}

/// What a connection counts among, beside all connections.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ConnectionQuota {
    /// Its listener.
    pub(crate) listener: ListenAddr,
    /// How many that may have.
    pub(crate) per_listener: usize,
    /// Whether it is encrypted here.
    pub(crate) is_encrypted: bool,
}

/// Octets that are held.
#[derive(Debug, Default)]
pub(crate) struct BufferedBytes {
    /// Of responses that clients have not taken yet.
    unsent: AtomicUsize,
    /// Of messages that clients have begun and not finished.
    unfinished: AtomicUsize,
}

/// What octets are held of. Each has a bound of its own: whoever begins
/// messages and does not finish them takes nothing from those who wait for
/// responses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BufferKind {
    /// Responses that clients have not taken yet.
    Unsent,
    /// Messages that clients have begun and not finished.
    Unfinished,
}

/// Octets that are counted until it is dropped.
pub(crate) struct BufferReservation {
    /// How many.
    octets: usize,
    /// Of what.
    kind: BufferKind,
    /// Those of the connection.
    buffered: Arc<BufferedBytes>,
    /// All connections.
    connections: Arc<ConnectionRegistry>,
}

// === impl Connections ===

impl ConnectionRegistry {
    /// No connections yet.
    pub(crate) fn new(limits: ClientLimits, families: Families) -> Self {
        Self {
            limits,
            families,
            open: Mutex::default(),
            buffered: BufferedBytes::default(),
        }
    }

    /// Notes a new connection. If there are too many, the one that has been
    /// silent longest is closed: of the same client if that one has too many.
    pub(crate) fn add(
        &self,
        client: IpAddr,
        buffered: Arc<BufferedBytes>,
        close: CancellationToken,
        now: Instant,
    ) -> u64 {
        let mut guard = self.lock();
        let (next, open) = &mut *guard;
        self.evict_if_full(open, self.limits.connections_per_client, |other| {
            other.client == client
        });
        self.evict_if_full(open, self.limits.connections, |_| true);
        *next += 1;
        open.insert(
            *next,
            ConnectionEntry {
                client,
                quota: None,
                last_active: now,
                buffered,
                close,
            },
        );
        self.update_gauge(open);
        *next
    }

    /// Notes whose a connection is, which a proxy may have had to tell, and makes room for it
    /// in the same way among those that it counts among.
    pub(crate) fn admit(&self, id: u64, client: IpAddr, quota: ConnectionQuota) {
        let mut guard = self.lock();
        let open = &mut guard.1;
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
            self.evict_if_full(open, limits.encrypted, is_encrypted);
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

    /// Closes the connection that has been silent longest among some, if they are `most`.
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

    /// Notes that a message was read.
    pub(crate) fn touch(&self, id: u64, now: Instant) {
        if let Some(open) = self.lock().1.get_mut(&id) {
            open.last_active = now;
        }
    }

    /// Forgets a connection.
    pub(crate) fn remove(&self, id: u64) {
        let mut guard = self.lock();
        guard.1.remove(&id);
        self.update_gauge(&guard.1);
    }

    /// Closes connections, those first for which most is held, until no more
    /// is held for the others than may be.
    fn enforce_buffer_limit(&self, kind: BufferKind) {
        let mut guard = self.lock();
        let open = &mut guard.1;
        let octets = |open: &ConnectionEntry| open.buffered.counter(kind).load(Ordering::Relaxed);
        // What is held for one that was closed before goes with it, soon.
        let mut buffered: usize = open.values().map(octets).sum();
        while buffered > self.limit(kind)
            && let Some((&id, octets)) = open
                .iter()
                .map(|(id, open)| (id, octets(open)))
                .max_by_key(|(_, octets)| *octets)
            && let Some(victim) = open.remove(&id)
        {
            victim.close.cancel();
            self.families.evicted.inc();
            buffered = buffered.saturating_sub(octets);
        }
    }

    /// Whether more is held than may be, by those that are being closed as well.
    pub(crate) fn is_over_limit(&self, kind: BufferKind) -> bool {
        self.buffered.counter(kind).load(Ordering::Relaxed) > self.limit(kind)
    }

    /// Most octets that may be held.
    fn limit(&self, kind: BufferKind) -> usize {
        match kind {
            BufferKind::Unsent => self.limits.unsent,
            BufferKind::Unfinished => self.limits.unfinished,
        }
    }

    /// Shows how many there are.
    fn update_gauge(&self, open: &BTreeMap<u64, ConnectionEntry>) {
        self.families
            .connections
            .set(i64::try_from(open.len()).unwrap_or(i64::MAX));
    }

    /// The connections. A panic elsewhere leaves them as good as they were.
    fn lock(&self) -> MutexGuard<'_, ConnectionTable> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The connection that has been silent longest.
fn longest_idle<'a>(open: impl Iterator<Item = (&'a u64, &'a ConnectionEntry)>) -> Option<u64> {
    open.min_by_key(|(_, open)| open.last_active)
        .map(|(id, _)| *id)
}

// === impl Held ===

impl BufferedBytes {
    /// Octets of one kind.
    pub(crate) fn counter(&self, kind: BufferKind) -> &AtomicUsize {
        match kind {
            BufferKind::Unsent => &self.unsent,
            BufferKind::Unfinished => &self.unfinished,
        }
    }
}

// === impl Share ===

impl BufferReservation {
    /// Nothing yet, of a connection.
    pub(crate) fn new(
        kind: BufferKind,
        buffered: &Arc<BufferedBytes>,
        connections: &Arc<ConnectionRegistry>,
    ) -> Self {
        Self {
            octets: 0,
            kind,
            buffered: Arc::clone(buffered),
            connections: Arc::clone(connections),
        }
    }

    /// Counts so many. If more are held than may be, connections are closed.
    pub(crate) fn set(&mut self, octets: usize) {
        let before = std::mem::replace(&mut self.octets, octets);
        let (own, all) = (
            self.buffered.counter(self.kind),
            self.connections.buffered.counter(self.kind),
        );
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
