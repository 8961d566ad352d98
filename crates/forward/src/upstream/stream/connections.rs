//! The connections to one upstream: which one a query takes, and when another
//! one is opened.

use std::sync::Mutex;
use std::sync::MutexGuard;
use std::sync::PoisonError;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::Instant;

use crate::upstream::stream::connection::ConnectionStatus;
use crate::upstream::stream::connection::PipelinedConnection;

/// Queries that wait on a connection before another connection is opened.
const PIPELINE_DEPTH: usize = 8;

/// Most connections to one upstream that takes many queries on each.
const MAX_CONNECTIONS: usize = 16;

/// Most connections to one upstream that takes one query on each.
const MAX_SERIAL_CONNECTIONS: usize = 512;

/// The connections to one upstream.
#[derive(Debug)]
pub(crate) struct ConnectionPool {
    /// All that are open or being made, oldest first.
    connections: Mutex<Vec<PipelinedConnection>>,
    /// Bounds of each connection and of those that are idle.
    limits: ConnectionLimits,
    /// Whether the upstream closes a connection after one response.
    is_serial: AtomicBool,
}

/// Bounds of the connections.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ConnectionLimits {
    /// How long a connection may be idle.
    pub(crate) expire: Duration,
    /// Age from which on a connection is given no more queries.
    pub(crate) max_age: Option<Duration>,
    /// How many connections may be idle; 0 means no bound of its own.
    pub(crate) max_idle: usize,
}

/// The connection that a query takes.
pub(crate) struct ChosenConnection {
    /// The connection.
    pub(crate) connection: PipelinedConnection,
    /// Whether it was open already.
    pub(crate) reused: bool,
}

// === impl Connections ===

impl ConnectionPool {
    /// No connections yet.
    pub(crate) fn new(limits: ConnectionLimits) -> Self {
        Self {
            connections: Mutex::default(),
            limits,
            is_serial: AtomicBool::new(false),
        }
    }

    /// The connection that the next query takes: the one on which the fewest
    /// queries wait, the youngest of several so that the surplus expires, or a
    /// new one.
    pub(crate) fn choose(
        &self,
        now: Instant,
        open: impl FnOnce() -> PipelinedConnection,
    ) -> ChosenConnection {
        let mut connections = self.lock();
        connections.retain(|connection| self.limits.allow(connection.status(now), now));
        let (depth, limit) = if self.is_serial.load(Ordering::Relaxed) {
            (1, MAX_SERIAL_CONNECTIONS)
        } else {
            (PIPELINE_DEPTH, MAX_CONNECTIONS)
        };
        let best = connections
            .iter()
            .rev()
            .map(|connection| (connection, connection.status(now)))
            .min_by_key(|(_, status)| status.waiting);
        if let Some((connection, status)) = best
            && (status.waiting < depth || connections.len() >= limit)
        {
            return ChosenConnection::known(connection, status);
        }
        ChosenConnection::opened(open(), &mut connections)
    }

    /// A connection for a query that waits behind another one: an idle or a new
    /// one. `None` if there are enough, or if the upstream has been seen to
    /// answer a query before an earlier one.
    pub(crate) fn choose_idle(
        &self,
        now: Instant,
        open: impl FnOnce() -> PipelinedConnection,
    ) -> Option<ChosenConnection> {
        let mut connections = self.lock();
        if connections.iter().any(PipelinedConnection::has_overtaken) {
            return None;
        }
        connections.retain(|connection| self.limits.allow(connection.status(now), now));
        let statuses = connections
            .iter()
            .rev()
            .map(|connection| (connection, connection.status(now)));
        let idle = statuses.filter(|(_, status)| status.waiting == 0);
        if let Some((connection, status)) = idle.max_by_key(|(_, status)| status.open) {
            return Some(ChosenConnection::known(connection, status));
        }
        (connections.len() < MAX_CONNECTIONS)
            .then(|| ChosenConnection::opened(open(), &mut connections))
    }

    /// Adds a connection that was opened for another purpose.
    pub(crate) fn add(&self, connection: PipelinedConnection) {
        self.lock().push(connection);
    }

    /// Drops idle connections, the oldest first, until there are no more of them
    /// than allowed.
    pub(crate) fn drop_surplus(&self, now: Instant) {
        if self.limits.max_idle == 0 {
            return;
        }
        let mut connections = self.lock();
        let is_idle = |connection: &PipelinedConnection| connection.status(now).waiting == 0;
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

    /// Notes that a query was lost with its connection.
    pub(crate) fn lost(&self, connection: &PipelinedConnection) {
        if connection.closed_after_one_response() {
            self.is_serial.store(true, Ordering::Relaxed);
        }
    }

    /// Notes that a connection carried several queries.
    pub(crate) fn carried_several(&self) {
        self.is_serial.store(false, Ordering::Relaxed);
    }

    /// How long a connection may be idle.
    pub(crate) fn expire(&self) -> Duration {
        self.limits.expire
    }

    /// The connections.
    fn lock(&self) -> MutexGuard<'_, Vec<PipelinedConnection>> {
        self.connections
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }
}

// === impl Chosen ===

impl ChosenConnection {
    /// Chooses a connection that there is.
    fn known(connection: &PipelinedConnection, status: ConnectionStatus) -> Self {
        Self {
            connection: connection.clone(),
            reused: status.open,
        }
    }

    /// Chooses a new connection, and adds it to the others.
    fn opened(connection: PipelinedConnection, connections: &mut Vec<PipelinedConnection>) -> Self {
        connections.push(connection.clone());
        Self {
            connection,
            reused: false,
        }
    }
}

// === impl Limits ===

impl ConnectionLimits {
    /// Whether a connection may be given another query.
    fn allow(&self, status: ConnectionStatus, now: Instant) -> bool {
        let young = self
            .max_age
            .is_none_or(|age| now.saturating_duration_since(status.created) < age);
        let idle = status.waiting == 0 && now.saturating_duration_since(status.used) >= self.expire;
        status.usable && young && !idle
    }
}

#[cfg(test)]
mod tests {
    use tokio::task::yield_now;
    use tokio_util::task::TaskTracker;

    use super::*;
    use crate::upstream::stream::dial::DialedStream;

    #[tokio::test]
    async fn queries_share_a_connection_until_it_is_full() {
        let connections = connections(None, 0);
        for _ in 0..2 * PIPELINE_DEPTH {
            wait_on(&connections).await;
        }
        assert_eq!(connections.lock().len(), 2);
    }

    #[tokio::test]
    async fn an_upstream_that_closes_after_one_response_gets_one_query_per_connection() {
        let connections = connections(None, 0);
        connections.is_serial.store(true, Ordering::Relaxed);
        for _ in 0..3 {
            wait_on(&connections).await;
        }
        assert_eq!(connections.lock().len(), 3);
        connections.carried_several();
        wait_on(&connections).await;
        assert_eq!(connections.lock().len(), 3);
    }

    #[tokio::test]
    async fn a_blocked_query_gets_an_idle_or_new_connection_within_the_limit() {
        let connections = connections(None, 0);
        let now = Instant::now();
        connections.add(open());
        let idle = connections.choose_idle(now, || panic!("one is idle"));
        hold(idle.unwrap().connection).await;
        for count in 1..MAX_CONNECTIONS {
            assert_eq!(connections.lock().len(), count);
            let connection = connections.choose_idle(now, open).unwrap().connection;
            hold(connection).await;
        }
        assert!(
            connections
                .choose_idle(now, || panic!("too many"))
                .is_none()
        );
    }

    #[tokio::test(start_paused = true)]
    async fn an_old_connection_gets_no_more_queries() {
        let connections = connections(Some(Duration::from_millis(500)), 0);
        wait_on(&connections).await;
        tokio::time::advance(Duration::from_millis(400)).await;
        assert!(
            connections
                .choose(Instant::now(), || panic!("another"))
                .reused
        );
        tokio::time::advance(Duration::from_millis(200)).await;
        let chosen = connections.choose(Instant::now(), open);
        assert!(!chosen.reused);
    }

    #[tokio::test]
    async fn no_more_connections_stay_idle_than_allowed() {
        let connections = connections(None, 1);
        for _ in 0..3 {
            connections.add(open());
        }
        connections.drop_surplus(Instant::now());
        assert_eq!(connections.lock().len(), 1);
    }

    /// Connections that expire after 10 s.
    fn connections(max_age: Option<Duration>, max_idle: usize) -> ConnectionPool {
        ConnectionPool::new(ConnectionLimits {
            expire: Duration::from_secs(10),
            max_age,
            max_idle,
        })
    }

    /// Has a query wait for ever.
    async fn wait_on(connections: &ConnectionPool) {
        hold(connections.choose(Instant::now(), open).connection).await;
    }

    /// Has a query wait on a connection for ever.
    async fn hold(connection: PipelinedConnection) {
        TaskTracker::new().spawn(async move {
            let frame = |id: u16| [&[0, 2][..], &id.to_be_bytes()].concat();
            connection.query(frame).await.ok();
        });
        yield_now().await;
        yield_now().await;
    }

    /// A connection to a peer that says nothing.
    fn open() -> PipelinedConnection {
        let dialed = async {
            let (near, far) = tokio::io::duplex(64 * 1024);
            TaskTracker::new().spawn(async move {
                let _far = far;
                std::future::pending::<()>().await;
            });
            Ok(DialedStream {
                stream: Box::new(near),
                local: None,
            })
        };
        let (connection, driver) = PipelinedConnection::new(dialed, Duration::from_secs(10));
        TaskTracker::new().spawn(driver);
        connection
    }
}
