//! The connection pool of one upstream: choosing a connection for a query, and opening new ones.
//!
//! The pool learns two things from the connections that the upstream ends. One that ends after some
//! responses shows how many queries a connection may carry, so a burst is spread over more of them. One
//! that ends while an older one stays open was surplus, so the burst stays on those that are left (RFC
//! 7766 §6.2.2).

use std::fmt::Debug;
use std::ptr;
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::upstream::stream::activity::{
    ConnectionActivity, ConnectionLimits, ConnectionStatus, MIN_SILENCE,
};

/// Maximum number of connections to an upstream that supports pipelining.
const MAX_CONNECTIONS: usize = 16;

/// Maximum number of connections to an upstream that serves only one query per connection.
const MAX_SERIAL_CONNECTIONS: usize = 512;

/// The time for which surplus connections are not opened again.
const SURPLUS_PAUSE: Duration = Duration::from_secs(10);

/// A pool of TCP, TLS or HTTPS connections to one upstream.
#[derive(Debug)]
pub(crate) struct ConnectionPool<C> {
    state: Mutex<PoolState<C>>,
    limits: ConnectionLimits,
}

/// A connection that carries many queries at once.
pub(crate) trait PooledConnection: Debug + Send + Sync {
    /// The number of pending queries at which another connection is opened.
    const DEPTH: usize;

    fn activity(&self) -> &ConnectionActivity;

    fn status(&self, now: Instant) -> ConnectionStatus;

    /// Returns whether the queries on this connection are known not to block each other.
    fn answers_out_of_order(&self) -> bool;
}

/// The connection that a pool chose for a query, and whether it was reused.
pub(crate) struct ChosenConnection<C> {
    pub(crate) connection: Arc<C>,
    /// Whether the connection was already established.
    pub(crate) reused: bool,
}

#[derive(Debug)]
struct PoolState<C> {
    /// The connections that get queries, oldest first. Some may still be being established.
    active: Vec<Arc<C>>,
    /// The active connections and those that only finish their queries, oldest first.
    known: Vec<Weak<C>>,
    /// The time of the last response on a connection that is no longer active.
    last_response: Option<Instant>,
    /// The number of queries after which the upstream ends a connection, if it does.
    capacity: Option<usize>,
    /// The most queries that a connection has carried since `capacity` was last considered.
    most_carried: usize,
    limit: Option<UpstreamConnectionLimit>,
}

/// The number of connections that the upstream has kept when it turned another one away.
#[derive(Clone, Copy, Debug)]
struct UpstreamConnectionLimit {
    count: usize,
    until: Instant,
}

impl<C: PooledConnection> ConnectionPool<C> {
    pub(crate) fn new(limits: ConnectionLimits) -> Self {
        Self {
            state: Mutex::new(PoolState {
                active: Vec::new(),
                known: Vec::new(),
                last_response: None,
                capacity: None,
                most_carried: 0,
                limit: None,
            }),
            limits,
        }
    }

    /// Chooses the connection with the fewest pending queries, preferring the youngest so that
    /// surplus ones expire, or opens a new one if all are busy. Established connections come first.
    pub(crate) fn choose(
        &self,
        now: Instant,
        open: impl FnOnce() -> Arc<C>,
    ) -> ChosenConnection<C> {
        let mut pool = self.state.lock();
        let busy_from = pool.capacity.unwrap_or(usize::MAX).min(C::DEPTH);
        let rank = |status: ConnectionStatus| {
            let would_delay_query = status.waiting >= busy_from || !status.open;
            (would_delay_query, status.waiting)
        };
        let mut least_busy: Option<(usize, ConnectionStatus)> = None;
        pool.prune(now, |index, status| {
            if least_busy.is_none_or(|(_, other)| rank(status) <= rank(other)) {
                least_busy = Some((index, status));
            }
        });

        if let Some((index, status)) = least_busy
            && (status.waiting < busy_from || pool.active.len() >= pool.max_connections(now))
            && let Some(connection) = pool.active.get(index)
        {
            return ChosenConnection::known(connection, status);
        }
        pool.choose_new(open())
    }

    /// Chooses an idle or new connection for a query that is stuck behind another one. Returns
    /// `None` if the pool is full, or if the upstream is known to respond out of order.
    pub(crate) fn choose_idle_or_new(
        &self,
        now: Instant,
        open: impl FnOnce() -> Arc<C>,
    ) -> Option<ChosenConnection<C>> {
        let mut pool = self.state.lock();
        // If the upstream answers out of order, no query is stuck, and another connection is no help.
        if pool.answers_out_of_order() {
            return None;
        }

        pool.prune(now, |_, _| {});
        if let Some(idle) = youngest_idle(&pool.active, now) {
            return Some(idle);
        }
        pool.has_room(now).then(|| pool.choose_new(open()))
    }

    /// Adds a connection that has responded, unless the pool has it or is full. It may be that of a
    /// probe, or one that was taken for silent.
    pub(crate) fn add(&self, connection: Arc<C>) {
        let mut pool = self.state.lock();
        if pool.is_active(&connection) {
            return;
        }
        let now = Instant::now();
        pool.prune(now, |_, _| {});
        if pool.has_room(now) {
            pool.activate(connection);
        }
    }

    /// Makes `connection` the only one that gets queries, unless it is no longer usable.
    pub(crate) fn replace_all(&self, connection: Arc<C>) {
        if connection.status(Instant::now()).usable {
            let mut pool = self.state.lock();
            pool.active.clear();
            pool.activate(connection);
        }
    }

    /// Removes the connections that have not responded within `timeout`. Whatever broke one of them
    /// has probably broken the idle ones too. Removes none and returns `false` if the upstream would
    /// turn their replacements away as surplus.
    pub(crate) fn remove_silent(&self, timeout: Duration, now: Instant) -> bool {
        let mut pool = self.state.lock();
        if pool.limit(now).is_some() {
            return false;
        }
        pool.active
            .retain(|connection| !connection.activity().has_gone_silent(timeout, now));
        true
    }

    /// Drops idle connections, oldest first, until at most `max_idle` are left.
    pub(crate) fn drop_surplus(&self, now: Instant) {
        if self.limits.max_idle == 0 {
            return;
        }
        let connections = &mut self.state.lock().active;
        let is_idle = |connection: &C| connection.status(now).waiting == 0;
        let mut surplus = connections
            .iter()
            .filter(|connection| is_idle(connection))
            .count()
            .saturating_sub(self.limits.max_idle);
        connections.retain(|connection| {
            let is_surplus = surplus > 0 && is_idle(connection);
            surplus -= usize::from(is_surplus);
            !is_surplus
        });
    }

    /// Records that the upstream has ended a retired connection before it answered a query on it. Returns
    /// whether some connection makes progress: this one has carried other queries, another has outlived
    /// it, or one has responded since it was opened.
    pub(super) fn record_loss(&self, lost: &Arc<C>, now: Instant) -> bool {
        let mut pool = self.state.lock();
        pool.prune(now, |_, _| {});
        let activity = lost.activity();
        let status = lost.status(now);
        // After GOAWAY, the upstream still answers the queries that it has accepted.
        let accepted = if activity.has_opened() {
            status.waiting
        } else {
            0
        };
        let carried = status.responses + accepted;

        let survivors = pool.survivors(lost, now);
        let has_progress = carried > 0
            || !survivors.is_empty()
            || pool.last_response.is_some_and(|at| at >= activity.created);
        // Unbound gives its surplus connections 200 ms for each response.
        let has_timed_out = accepted == 0 && activity.is_quiet_for(MIN_SILENCE, now);
        if !has_progress {
            pool.limit = None;
        } else if !survivors.is_empty() && (carried == 0 || has_timed_out) {
            pool.keep_only(survivors, now);
        } else if carried > 0 && activity.take_first_loss() {
            pool.record_capacity(carried);
        }
        has_progress
    }

    pub(crate) fn limits(&self) -> ConnectionLimits {
        self.limits
    }
}

impl<C: PooledConnection> PoolState<C> {
    /// Removes the active connections that take no more queries, and passes the index and the status of
    /// each other one to `visit`.
    fn prune(&mut self, now: Instant, mut visit: impl FnMut(usize, ConnectionStatus)) {
        let mut index = 0;
        let mut ignored = None;
        while let Some(connection) = self.active.get(index) {
            let status = connection.status(now);
            self.most_carried = self.most_carried.max(status.responses);
            self.capacity.take_if(|count| status.responses > *count);
            if status.usable {
                visit(index, status);
                index += 1;
                continue;
            }
            let activity = connection.activity();
            self.last_response = self.last_response.max(activity.last_response());
            if activity.is_ignored(now) {
                ignored = Some(status);
            }
            self.active.remove(index);
        }

        // An upstream at its limit may leave connections in the queue of its listener. They look established
        // without TLS, and then like those of an upstream that answers in order and has a slow name.
        if let Some(ignored) = ignored
            && (!ignored.open || self.answers_out_of_order())
            && self.has_responding_connection(now)
        {
            self.limit_to_active(now);
        }
    }

    /// Returns the usable connections that are older than the `lost` one, or that have responded.
    fn survivors(&self, lost: &Arc<C>, now: Instant) -> Vec<Arc<C>> {
        let mut survivors = Vec::new();
        let mut is_older = true;
        for connection in self.known.iter().filter_map(Weak::upgrade) {
            is_older &= !Arc::ptr_eq(&connection, lost);
            let status = connection.status(now);
            if status.usable && (is_older || status.responses > 0) {
                survivors.push(connection);
            }
        }
        survivors
    }

    /// Gives the next queries only to `survivors`. The upstream is likely to end the other connections too.
    fn keep_only(&mut self, survivors: Vec<Arc<C>>, now: Instant) {
        // A connection that carries one query would lose each further one.
        if self.is_serial() {
            return;
        }
        for connection in std::mem::replace(&mut self.active, survivors) {
            if !self.is_active(&connection) {
                connection.activity().retire();
            }
        }
        self.limit_to_active(now);
    }

    fn limit_to_active(&mut self, now: Instant) {
        self.limit = Some(UpstreamConnectionLimit {
            count: self.active.len(),
            until: now + SURPLUS_PAUSE,
        });
    }

    /// Records that the upstream has ended a connection after it had `carried` this many queries.
    fn record_capacity(&mut self, carried: usize) {
        // dnsdist closes a connection when its backend fails one query, which may be the second. So
        // one such connection says nothing about an upstream that has kept others open for longer.
        if carried >= self.most_carried {
            self.capacity = Some(carried);
        }
        self.most_carried = carried;
    }

    fn choose_new(&mut self, connection: Arc<C>) -> ChosenConnection<C> {
        self.activate(Arc::clone(&connection));
        ChosenConnection {
            connection,
            reused: false,
        }
    }

    fn activate(&mut self, connection: Arc<C>) {
        self.known.retain(|known| known.strong_count() > 0);
        let is_known = self
            .known
            .iter()
            .any(|known| ptr::eq(known.as_ptr(), Arc::as_ptr(&connection)));
        if !is_known {
            self.known.push(Arc::downgrade(&connection));
        }
        self.active.push(connection);
    }

    fn is_active(&self, connection: &Arc<C>) -> bool {
        self.active
            .iter()
            .any(|active| Arc::ptr_eq(active, connection))
    }

    /// Returns whether there is room for an optional connection, such as that of a probe or of a
    /// query's second copy.
    fn has_room(&self, now: Instant) -> bool {
        self.active.len() < self.max_connections(now).min(MAX_CONNECTIONS)
    }

    fn max_connections(&self, now: Instant) -> usize {
        if self.is_serial() {
            return MAX_SERIAL_CONNECTIONS;
        }
        self.limit(now).unwrap_or(usize::MAX).min(MAX_CONNECTIONS)
    }

    fn limit(&self, now: Instant) -> Option<usize> {
        let limit = self.limit?;
        (now < limit.until).then_some(limit.count)
    }

    fn is_serial(&self) -> bool {
        self.capacity == Some(1)
    }

    fn answers_out_of_order(&self) -> bool {
        self.active
            .iter()
            .any(|connection| connection.answers_out_of_order())
    }

    fn has_responding_connection(&self, now: Instant) -> bool {
        self.active
            .iter()
            .any(|connection| connection.status(now).responses > 0)
    }
}

impl<C> ChosenConnection<C> {
    fn known(connection: &Arc<C>, status: ConnectionStatus) -> Self {
        Self {
            connection: Arc::clone(connection),
            reused: status.open,
        }
    }
}

/// Returns the youngest connection without pending queries, so that surplus ones expire.
/// Established connections come first.
fn youngest_idle<C: PooledConnection>(
    connections: &[Arc<C>],
    now: Instant,
) -> Option<ChosenConnection<C>> {
    let (connection, status) = connections
        .iter()
        .rev()
        .map(|connection| (connection, connection.status(now)))
        .filter(|(_, status)| status.waiting == 0)
        .min_by_key(|(_, status)| !status.open)?;
    Some(ChosenConnection::known(connection, status))
}

#[cfg(test)]
mod tests;
