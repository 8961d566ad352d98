//! A limiter for queries that wait for upstreams.
//!
//! There is a total number of permits and a limit per client. Without the latter, a client that
//! queries names of a slow server could take all permits, and receive all answers in one burst when
//! that server responds (CVE-2024-33655).
//!
//! Half of the permits, in total and per client, are protected: their queries are never evicted, so
//! some queries are answered however slow the upstreams are. When no permit is free, the oldest
//! unprotected query is evicted if it has waited longer than nearly all answers take. Queries for
//! names with dead servers therefore cannot block other queries, however many there are. Memory
//! stays bounded: there are never more queries than permits, except for evicted ones that are about
//! to finish.
//!
//! Clients are mapped to [`CLIENT_BUCKETS`] counters by a keyed hash. That bounds the space, at the
//! cost that two colliding clients share one limit.

use std::collections::BTreeMap;
use std::hash::{BuildHasher as _, RandomState};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::sync::oneshot;

use crate::ClientLimits;

/// A semaphore-like limit on the queries that wait for upstreams, in total and per client, which
/// can evict old queries.
#[derive(Debug)]
pub(crate) struct QueryLimiter {
    /// A randomly keyed hasher, so that clients cannot predict which of them share a bucket.
    hasher: RandomState,
    /// The total number of permits.
    max_permits: usize,
    /// The maximum number of queries of one client.
    per_client: usize,
    /// The time after its arrival during which a waiting query cannot be evicted.
    grace: Duration,
    state: Mutex<QueryLimiterState>,
}

/// The permits in use and the queries that hold them.
#[derive(Debug)]
struct QueryLimiterState {
    /// The permits in use by all clients.
    permits: QueryPermitCount,
    /// The number of waiting queries in each hash bucket of client addresses.
    clients: Box<[QueryPermitCount]>,
    /// The waiting queries by ID, which is their order of arrival.
    queries: BTreeMap<u64, WaitingQuery>,
    /// The ID of the next query.
    next_id: u64,
}

/// A count of permits or queries, and how many of them are protected from eviction.
#[derive(Clone, Copy, Debug, Default)]
struct QueryPermitCount {
    total: usize,
    protected: usize,
}

/// The limiter's entry for a waiting query.
#[derive(Debug)]
struct WaitingQuery {
    /// The time at which the query arrived.
    since: Instant,
    /// The index of the hash bucket that counts this client's queries.
    client: usize,
    /// The number of permits that the query holds.
    size: usize,
    /// Whether the query is protected from eviction.
    is_protected: bool,
    /// Dropping this sender signals eviction to the query's task.
    _eviction_tx: oneshot::Sender<!>,
}

/// The right of one query to wait for upstreams. Dropping it returns its permits to the limiter.
#[derive(Debug)]
pub(crate) struct QueryPermit {
    limiter: Arc<QueryLimiter>,
    id: u64,
    /// Closed when the query is evicted.
    eviction_rx: oneshot::Receiver<!>,
}

/// The limit that prevented a query from getting a permit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum QueryLimitExceeded {
    /// All permits are in use.
    Total,
    /// The client has reached its own limit.
    PerClient,
}

impl QueryLimiter {
    /// Creates a limiter with all permits free.
    pub(crate) fn new(limits: &ClientLimits) -> Self {
        Self {
            hasher: RandomState::new(),
            max_permits: limits.pending,
            per_client: limits.pending_per_client,
            grace: limits.pending_grace,
            state: Mutex::new(QueryLimiterState {
                permits: QueryPermitCount::default(),
                clients: vec![QueryPermitCount::default(); CLIENT_BUCKETS].into(),
                queries: BTreeMap::new(),
                next_id: 0,
            }),
        }
    }

    /// Acquires `size` permits for a query of `client` that arrived at `now`, evicting old queries
    /// if necessary.
    pub(crate) fn try_acquire(
        self: &Arc<Self>,
        client: IpAddr,
        size: usize,
        now: Instant,
    ) -> Result<QueryPermit, QueryLimitExceeded> {
        let hash = self.hasher.hash_one(client_key(client));
        let bucket = usize::try_from(hash % CLIENT_BUCKETS as u64).unwrap_or_default();
        let is_past_grace =
            |waiter: &WaitingQuery| now.saturating_duration_since(waiter.since) >= self.grace;
        let mut state = self.state.lock();
        if state.client(bucket).total >= self.per_client {
            state
                .evict_oldest(is_past_grace, |waiter| waiter.client == bucket)
                .ok_or(QueryLimitExceeded::PerClient)?;
        }
        while state.permits.total + size > self.max_permits {
            state
                .evict_oldest(is_past_grace, |_| true)
                .ok_or(QueryLimitExceeded::Total)?;
        }
        let is_protected = state.client(bucket).protected < self.per_client / 2
            && state.permits.protected + size <= self.max_permits / 2;
        let (sender, eviction_rx) = oneshot::channel();
        let id = state.add(WaitingQuery {
            since: now,
            client: bucket,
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
}

impl QueryLimiterState {
    /// Returns the number of waiting queries in one hash bucket of client addresses.
    fn client(&self, client: usize) -> QueryPermitCount {
        self.clients.get(client).copied().unwrap_or_default()
    }

    /// Adds a query and returns its ID.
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

    /// Removes a query. Returns `None` if it was already removed.
    fn remove(&mut self, id: u64) -> Option<()> {
        let waiter = self.queries.remove(&id)?;
        self.permits.remove(waiter.size, waiter.is_protected);
        if let Some(count) = self.clients.get_mut(waiter.client) {
            count.remove(1, waiter.is_protected);
        }
        Some(())
    }

    /// Evicts the oldest unprotected query that is past its grace period and matches
    /// `is_candidate`. Returns `None` if there is none.
    fn evict_oldest(
        &mut self,
        is_past_grace: impl Fn(&WaitingQuery) -> bool,
        is_candidate: impl Fn(&WaitingQuery) -> bool,
    ) -> Option<()> {
        let (id, _) = self
            .queries
            .iter()
            .take_while(|(_, query)| is_past_grace(query))
            .find(|(_, query)| !query.is_protected && is_candidate(query))?;
        self.remove(*id)
    }
}

impl QueryPermitCount {
    fn add(&mut self, size: usize, is_protected: bool) {
        self.total += size;
        self.protected += if is_protected { size } else { 0 };
    }

    fn remove(&mut self, size: usize, is_protected: bool) {
        self.total -= size;
        self.protected -= if is_protected { size } else { 0 };
    }
}

impl QueryPermit {
    /// Waits until the query is evicted.
    pub(crate) async fn evicted(&mut self) {
        // Nothing is ever sent: the sender is only dropped.
        drop((&mut self.eviction_rx).await);
    }
}

impl Drop for QueryPermit {
    fn drop(&mut self) {
        // The entry is already gone if the query was evicted.
        let _: Option<()> = self.limiter.state.lock().remove(self.id);
    }
}

impl QueryLimitExceeded {
    /// Returns the message for the error log.
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::Total => "too many queries are waiting for upstreams",
            Self::PerClient => "too many queries from one client are waiting for upstreams",
        }
    }
}

/// Returns the key that identifies a client: its IPv4 address or its IPv6 /64.
fn client_key(client: IpAddr) -> u128 {
    match client {
        IpAddr::V4(v4) => u128::from(v4.to_bits()),
        IpAddr::V6(v6) => v6.to_bits() >> 64 << 64,
    }
}

/// The number of per-client counters.
const CLIENT_BUCKETS: usize = 4096;

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot::error::TryRecvError;

    use super::*;

    const GRACE: Duration = Duration::from_millis(500);

    #[test]
    fn a_client_cannot_exceed_its_limit() {
        let limiter = limiter(100, 2);
        let now = now();
        let enter = || limiter.try_acquire(client(1), 1, now);
        let first = enter().unwrap();
        let _second = enter().unwrap();
        assert_eq!(enter().unwrap_err(), QueryLimitExceeded::PerClient);
        assert_eq!(enter().unwrap_err(), QueryLimitExceeded::PerClient);
        drop(first);
        let _third = enter().unwrap();
        assert_eq!(enter().unwrap_err(), QueryLimitExceeded::PerClient);
    }

    #[test]
    fn other_clients_have_their_own_limits() {
        let limiter = limiter(1_000, 1);
        let now = now();
        let _first = limiter.try_acquire(client(1), 1, now).unwrap();
        // Few of the 254 other clients share the first one's bucket.
        let others: Vec<_> = (2..=255)
            .filter_map(|last| limiter.try_acquire(client(last), 1, now).ok())
            .collect();
        assert!(others.len() > 200, "{}", others.len());
        drop(others);
        let state = limiter.state.lock();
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
        assert_eq!(full, QueryLimitExceeded::Total);
        drop(large);
        let _small = limiter.try_acquire(client(2), 1, now).unwrap();
    }

    #[test]
    fn the_oldest_query_is_evicted_after_the_grace_period() {
        let limiter = limiter(4, 100);
        let start = now();
        let enter = |at| limiter.try_acquire(client(1), 1, start + at);
        // The first two queries are protected.
        let mut protected = [
            enter(Duration::ZERO).unwrap(),
            enter(Duration::ZERO).unwrap(),
        ];
        let mut first = enter(Duration::ZERO).unwrap();
        let mut second = enter(GRACE / 2).unwrap();
        assert_eq!(enter(GRACE / 2).unwrap_err(), QueryLimitExceeded::Total);
        assert!(!is_evicted(&mut first));
        let mut third = enter(GRACE).unwrap();
        assert!(is_evicted(&mut first));
        assert!(!is_evicted(&mut second));
        assert_eq!(enter(GRACE).unwrap_err(), QueryLimitExceeded::Total);
        // An evicted permit is not released a second time when it is dropped.
        drop(first);
        assert_eq!(enter(GRACE).unwrap_err(), QueryLimitExceeded::Total);
        let _fourth = enter(GRACE * 3 / 2).unwrap();
        assert!(is_evicted(&mut second));
        assert!(!is_evicted(&mut third));
        assert!(!protected.iter_mut().any(is_evicted));
        drop(protected);
        let _fifth = enter(GRACE * 3 / 2).unwrap();
        assert_eq!(limiter.state.lock().permits.protected, 1);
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

    /// Creates a limiter with the given total and per-client limits.
    fn limiter(pending: usize, pending_per_client: usize) -> Arc<QueryLimiter> {
        Arc::new(QueryLimiter::new(&ClientLimits {
            pending,
            pending_per_client,
            pending_grace: GRACE,
            ..ClientLimits::default()
        }))
    }

    fn client(last: u8) -> IpAddr {
        IpAddr::from([192, 0, 2, last])
    }

    fn is_evicted(permit: &mut QueryPermit) -> bool {
        permit.eviction_rx.try_recv() == Err(TryRecvError::Closed)
    }

    fn now() -> Instant {
        tokio::time::Instant::now().into_std()
    }
}
