//! Places for queries that wait for upstreams.
//!
//! There are so many, and of these so many for one client: without the latter,
//! one that asks for names of a slow server takes all of them, and hears all
//! answers at once when the server wakes up (CVE-2024-33655).
//!
//! Half of them, of each client's too, are for good: who has one waits to the
//! end. So something is answered, however slow everything is. For the others,
//! where none is left, the query that has waited longest gives its place up, if
//! it has waited for longer than nearly all answers take. So names whose
//! servers are dead, however many are asked for, keep nobody from asking for
//! others. Memory stays bounded: there are never more queries than places, but
//! for those that have been told and are about to go.
//!
//! Clients share [`COUNTS`] counts by a keyed hash: that bounds the space, and
//! of two that meet, each leaves the other fewer places.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::hash::BuildHasher as _;
use std::hash::RandomState;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::Mutex;
use std::sync::MutexGuard;
use std::sync::PoisonError;
use std::time::Duration;
use std::time::Instant;

use tokio::sync::oneshot;

use crate::ClientLimits;

/// The places, taken and free.
#[derive(Debug)]
pub(crate) struct QueryLimiter {
    /// Nobody outside knows who meets whom.
    hasher: RandomState,
    /// Most queries.
    max_permits: usize,
    /// Of these, queries of one client.
    per_client: usize,
    /// How long one may keep its place when another wants it.
    grace: Duration,
    /// Who has which.
    state: Mutex<LimiterState>,
}

/// Who has which place.
#[derive(Debug)]
struct LimiterState {
    /// Places of all.
    permits: PermitCount,
    /// Queries of each client.
    clients: Box<[PermitCount]>,
    /// The queries, in the order in which they came.
    queries: BTreeMap<u64, WaitingQuery>,
    /// The number of the next one.
    next_id: u64,
}

/// How many.
#[derive(Clone, Copy, Debug, Default)]
struct PermitCount {
    /// In all.
    total: usize,
    /// Of these, for good.
    protected: usize,
}

/// A query that waits.
#[derive(Debug)]
struct WaitingQuery {
    /// Since when.
    since: Instant,
    /// Whose it is.
    client: usize,
    /// Places it takes.
    size: usize,
    /// Whether it has them for good.
    is_protected: bool,
    /// Dropped when it has to go.
    _eviction_tx: oneshot::Sender<Infallible>,
}

/// The place of one query; given back when dropped.
#[derive(Debug)]
pub(crate) struct QueryPermit {
    /// Where it is.
    limiter: Arc<QueryLimiter>,
    /// Its number.
    id: u64,
    /// Closed when the query has to go.
    eviction_rx: oneshot::Receiver<Infallible>,
}

/// Why there is no place.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LimitExceeded {
    /// All are taken.
    Total,
    /// The client has as many as it may.
    PerClient,
}

// === impl Places ===

impl QueryLimiter {
    /// Nobody waits.
    pub(crate) fn new(limits: &ClientLimits) -> Self {
        Self {
            hasher: RandomState::new(),
            max_permits: limits.pending,
            per_client: limits.pending_per_client,
            grace: limits.pending_grace,
            state: Mutex::new(LimiterState {
                permits: PermitCount::default(),
                clients: vec![PermitCount::default(); CLIENT_BUCKETS].into(),
                queries: BTreeMap::new(),
                next_id: 0,
            }),
        }
    }

    /// Takes `size` places for a query of `client` that came at `now`.
    pub(crate) fn try_acquire(
        self: &Arc<Self>,
        client: IpAddr,
        size: usize,
        now: Instant,
    ) -> Result<QueryPermit, LimitExceeded> {
        let hash = self.hasher.hash_one(client_key(client));
        let client = usize::try_from(hash % CLIENT_BUCKETS as u64).unwrap_or_default();
        let is_past_grace =
            |waiter: &WaitingQuery| now.saturating_duration_since(waiter.since) >= self.grace;
        let mut state = self.lock();
        if state.client(client).total >= self.per_client {
            let is_theirs = |waiter: &WaitingQuery| waiter.client == client;
            state
                .evict_oldest(is_past_grace, is_theirs)
                .ok_or(LimitExceeded::PerClient)?;
        }
        while state.permits.total + size > self.max_permits {
            state
                .evict_oldest(is_past_grace, |_| true)
                .ok_or(LimitExceeded::Total)?;
        }
        let is_protected = state.client(client).protected < self.per_client / 2
            && state.permits.protected + size <= self.max_permits / 2;
        let (sender, eviction_rx) = oneshot::channel();
        let id = state.add(WaitingQuery {
            since: now,
            client,
            size,
            is_protected,
            _eviction_tx: sender,
        });
        Ok(QueryPermit {
            limiter: Arc::clone(self),
            id,
            eviction_rx,
        })
    }

    /// Who has which.
    fn lock(&self) -> MutexGuard<'_, LimiterState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

// === impl Taken ===

impl LimiterState {
    /// Queries of a client.
    fn client(&self, client: usize) -> PermitCount {
        self.clients.get(client).copied().unwrap_or_default()
    }

    /// Adds a query. Gives its number.
    fn add(&mut self, waiter: WaitingQuery) -> u64 {
        let id = self.next_id;
        self.next_id += 1;
        self.permits.add(waiter.size, waiter.is_protected);
        if let Some(count) = self.clients.get_mut(waiter.client) {
            count.add(1, waiter.is_protected);
        }
        self.queries.insert(id, waiter);
        id
    }

    /// Takes a query out, if it is still there.
    fn remove(&mut self, id: u64) -> Option<()> {
        let waiter = self.queries.remove(&id)?;
        self.permits.remove(waiter.size, waiter.is_protected);
        if let Some(count) = self.clients.get_mut(waiter.client) {
            count.remove(1, waiter.is_protected);
        }
        Some(())
    }

    /// Takes the first of those queries out that are late and not there for
    /// good, if there is one.
    fn evict_oldest(
        &mut self,
        is_past_grace: impl Fn(&WaitingQuery) -> bool,
        is_candidate: impl Fn(&WaitingQuery) -> bool,
    ) -> Option<()> {
        let mut late = self
            .queries
            .iter()
            .take_while(|(_, query)| is_past_grace(query));
        let (id, _) = late.find(|(_, query)| !query.is_protected && is_candidate(query))?;
        self.remove(*id)
    }
}

// === impl Count ===

impl PermitCount {
    /// Counts some.
    fn add(&mut self, size: usize, is_protected: bool) {
        self.total += size;
        self.protected += if is_protected { size } else { 0 };
    }

    /// Counts some no longer.
    fn remove(&mut self, size: usize, is_protected: bool) {
        self.total -= size;
        self.protected -= if is_protected { size } else { 0 };
    }
}

// === impl Place ===

impl QueryPermit {
    /// Waits until the query has to go.
    pub(crate) async fn evicted(&mut self) {
        // Nothing is ever sent.
        drop((&mut self.eviction_rx).await);
    }
}

impl Drop for QueryPermit {
    fn drop(&mut self) {
        // It is gone already if another query wanted it.
        let _: Option<()> = self.limiter.lock().remove(self.id);
    }
}

// === impl Full ===

impl LimitExceeded {
    /// What logs say.
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::Total => "too many queries are waiting for upstreams",
            Self::PerClient => "too many queries from one client are waiting for upstreams",
        }
    }
}

/// What one client has to itself: an IPv4 address, or an IPv6 network of 64
/// bits.
fn client_key(client: IpAddr) -> u128 {
    match client {
        IpAddr::V4(v4) => u128::from(v4.to_bits()),
        IpAddr::V6(v6) => v6.to_bits() >> 64 << 64,
    }
}

/// How many counts there are.
const CLIENT_BUCKETS: usize = 4096;

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot::error::TryRecvError;

    use super::*;

    /// How long a place may be kept.
    const GRACE: Duration = Duration::from_millis(500);

    #[test]
    fn a_client_cannot_exceed_its_limit() {
        let limiter = limiter(100, 2);
        let now = now();
        let enter = || limiter.try_acquire(client(1), 1, now);
        let first = enter().unwrap();
        let _second = enter().unwrap();
        assert_eq!(enter().unwrap_err(), LimitExceeded::PerClient);
        assert_eq!(enter().unwrap_err(), LimitExceeded::PerClient);
        drop(first);
        let _third = enter().unwrap();
        assert_eq!(enter().unwrap_err(), LimitExceeded::PerClient);
    }

    #[test]
    fn other_clients_have_their_own_limits() {
        let limiter = limiter(1_000, 1);
        let now = now();
        let _first = limiter.try_acquire(client(1), 1, now).unwrap();
        // Of 254 others, few share its count.
        let others: Vec<_> = (2..=255)
            .filter_map(|last| limiter.try_acquire(client(last), 1, now).ok())
            .collect();
        assert!(others.len() > 200, "{}", others.len());
        drop(others);
        let state = limiter.lock();
        let clients: usize = state.clients.iter().map(|client| client.total).sum();
        assert_eq!((clients, state.permits.total), (1, 1));
    }

    #[test]
    fn an_ipv6_client_is_identified_by_its_network() {
        let limiter = limiter(100, 1);
        let now = now();
        let enter = |text: &str| limiter.try_acquire(text.parse().unwrap(), 1, now).ok();
        let _first = enter("2001:db8:0:1::1").unwrap();
        assert!(enter("2001:db8:0:1:ffff::2").is_none());
    }

    #[test]
    fn a_large_query_takes_many_permits() {
        let limiter = limiter(16, 100);
        let now = now();
        let large = limiter.try_acquire(client(1), 16, now).unwrap();
        let full = limiter.try_acquire(client(2), 1, now).unwrap_err();
        assert_eq!(full, LimitExceeded::Total);
        drop(large);
        let _small = limiter.try_acquire(client(2), 1, now).unwrap();
    }

    #[test]
    fn the_oldest_query_is_evicted_after_the_grace_period() {
        let limiter = limiter(4, 100);
        let start = now();
        let enter = |at| limiter.try_acquire(client(1), 1, start + at);
        // Two are there for good.
        let mut protected = [
            enter(Duration::ZERO).unwrap(),
            enter(Duration::ZERO).unwrap(),
        ];
        let mut first = enter(Duration::ZERO).unwrap();
        let mut second = enter(GRACE / 2).unwrap();
        assert_eq!(enter(GRACE / 2).unwrap_err(), LimitExceeded::Total);
        assert!(!is_evicted(&mut first));
        let mut third = enter(GRACE).unwrap();
        assert!(is_evicted(&mut first));
        assert!(!is_evicted(&mut second));
        assert_eq!(enter(GRACE).unwrap_err(), LimitExceeded::Total);
        // What was given up is not given back twice.
        drop(first);
        assert_eq!(enter(GRACE).unwrap_err(), LimitExceeded::Total);
        let _fourth = enter(GRACE * 3 / 2).unwrap();
        assert!(is_evicted(&mut second));
        assert!(!is_evicted(&mut third));
        assert!(!protected.iter_mut().any(is_evicted));
        drop(protected);
        let _fifth = enter(GRACE * 3 / 2).unwrap();
        assert_eq!(limiter.lock().permits.protected, 1);
    }

    #[test]
    fn a_client_at_its_limit_evicts_its_own_query() {
        let limiter = limiter(100, 2);
        let start = now();
        let mut other = limiter.try_acquire(client(1), 1, start).unwrap();
        let mut protected = limiter.try_acquire(client(2), 1, start).unwrap();
        let mut own = limiter.try_acquire(client(2), 1, start).unwrap();
        let _next = limiter.try_acquire(client(2), 1, start + GRACE).unwrap();
        assert!(is_evicted(&mut own));
        assert!(!is_evicted(&mut protected) && !is_evicted(&mut other));
    }

    /// So many places, and so many for a client.
    fn limiter(pending: usize, pending_per_client: usize) -> Arc<QueryLimiter> {
        Arc::new(QueryLimiter::new(&ClientLimits {
            pending,
            pending_per_client,
            pending_grace: GRACE,
            ..ClientLimits::default()
        }))
    }

    /// A client.
    fn client(last: u8) -> IpAddr {
        IpAddr::from([192, 0, 2, last])
    }

    /// Whether another query wants its place.
    fn is_evicted(permit: &mut QueryPermit) -> bool {
        permit.eviction_rx.try_recv() == Err(TryRecvError::Closed)
    }

    /// The time.
    fn now() -> Instant {
        tokio::time::Instant::now().into_std()
    }
}
