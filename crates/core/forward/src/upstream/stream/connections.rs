//! The connection pool of one upstream: choosing a connection for a query, and opening new ones.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::upstream::stream::activity::ConnectionLimits;
use crate::upstream::stream::connection::{ConnectionStatus, PipelinedConnection};

/// The number of pending queries per connection at which another connection is opened.
const PIPELINE_DEPTH: usize = 8;

/// Maximum number of connections to an upstream that supports pipelining.
const MAX_CONNECTIONS: usize = 16;

/// Maximum number of connections to an upstream that serves only one query per connection.
const MAX_SERIAL_CONNECTIONS: usize = 512;

/// A pool of pipelined TCP or TLS connections to one upstream.
#[derive(Debug)]
pub(crate) struct ConnectionPool {
    /// The connections that are open or being established, oldest first.
    connections: Mutex<Vec<PipelinedConnection>>,
    limits: ConnectionLimits,
    /// Whether the upstream closes a connection after one response.
    is_serial: AtomicBool,
    /// Whether a connection has had several responses since one was last closed after a single one.
    has_reused: AtomicBool,
}

/// The connection that a pool chose for a query, and whether it was reused.
pub(crate) struct ChosenConnection {
    pub(crate) connection: PipelinedConnection,
    /// Whether the connection was already established.
    pub(crate) reused: bool,
}

impl ConnectionPool {
    pub(crate) fn new(limits: ConnectionLimits) -> Self {
        Self {
            connections: Mutex::default(),
            limits,
            is_serial: AtomicBool::new(false),
            has_reused: AtomicBool::new(false),
        }
    }

    /// Chooses the connection with the fewest pending queries, preferring the youngest so that
    /// surplus ones expire, or opens a new one if all are busy. Established connections come first.
    pub(crate) fn choose(
        &self,
        now: Instant,
        open: impl FnOnce() -> PipelinedConnection,
    ) -> ChosenConnection {
        let mut connections = self.connections.lock();
        connections.retain(|connection| connection.status(now).usable);
        let (busy_from, max_connections) = if self.is_serial.load(Ordering::Relaxed) {
            (1, MAX_SERIAL_CONNECTIONS)
        } else {
            (PIPELINE_DEPTH, MAX_CONNECTIONS)
        };

        let least_busy = connections
            .iter()
            .rev()
            .map(|connection| (connection, connection.status(now)))
            .min_by_key(|(_, status)| {
                let would_delay_query = status.waiting >= busy_from || !status.open;
                (would_delay_query, status.waiting)
            });
        if let Some((connection, status)) = least_busy
            && (status.waiting < busy_from || connections.len() >= max_connections)
        {
            return ChosenConnection::known(connection, status);
        }
        ChosenConnection::opened(open(), &mut connections)
    }

    /// Chooses an idle or new connection for a query that is stuck behind another one. Returns
    /// `None` if the pool is full, or if the upstream is known to respond out of order.
    pub(crate) fn choose_idle_or_new(
        &self,
        now: Instant,
        open: impl FnOnce() -> PipelinedConnection,
    ) -> Option<ChosenConnection> {
        let mut connections = self.connections.lock();
        // If the upstream answers out of order, no query is stuck, and another connection is no help.
        if connections
            .iter()
            .any(PipelinedConnection::has_answered_out_of_order)
        {
            return None;
        }

        connections.retain(|connection| connection.status(now).usable);
        if let Some(idle) = youngest_idle(&connections, now) {
            return Some(idle);
        }
        if connections.len() >= MAX_CONNECTIONS {
            return None;
        }
        Some(ChosenConnection::opened(open(), &mut connections))
    }

    /// Adds a connection that has responded, unless the pool has it or is full. It may be that of a
    /// probe, or one that was taken for silent.
    pub(crate) fn add(&self, connection: PipelinedConnection) {
        let mut connections = self.connections.lock();
        if connections.iter().any(|known| known.is_same(&connection)) {
            return;
        }
        let now = Instant::now();
        connections.retain(|known| known.status(now).usable);
        if connections.len() < MAX_CONNECTIONS {
            connections.push(connection);
        }
    }

    /// Removes the connections that have not responded within `timeout`. Whatever broke one of them
    /// has probably broken the idle ones too.
    pub(crate) fn remove_silent(&self, timeout: Duration, now: Instant) {
        self.connections
            .lock()
            .retain(|connection| !connection.activity.has_gone_silent(timeout, now));
    }

    /// Drops idle connections, oldest first, until at most `max_idle` are left.
    pub(crate) fn drop_surplus(&self, now: Instant) {
        if self.limits.max_idle == 0 {
            return;
        }
        let mut connections = self.connections.lock();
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

    /// Records that a connection was closed before a query on it was answered.
    pub(crate) fn record_lost_query(&self, connection: &PipelinedConnection) {
        if !connection.take_close_after_one_response() {
            return;
        }
        // dnsdist closes a connection when its backend fails one query, which may be the second. So
        // one such connection says nothing about an upstream that has kept others open.
        if !self.has_reused.swap(false, Ordering::Relaxed) {
            self.is_serial.store(true, Ordering::Relaxed);
        }
    }

    /// Records that a connection carried several responses, which shows that the upstream does not
    /// close after one response.
    pub(crate) fn record_reuse(&self) {
        self.is_serial.store(false, Ordering::Relaxed);
        self.has_reused.store(true, Ordering::Relaxed);
    }

    pub(crate) fn limits(&self) -> ConnectionLimits {
        self.limits
    }
}

impl ChosenConnection {
    fn known(connection: &PipelinedConnection, status: ConnectionStatus) -> Self {
        Self {
            connection: connection.clone(),
            reused: status.open,
        }
    }

    /// Chooses a new connection, and adds it to the pool.
    fn opened(connection: PipelinedConnection, connections: &mut Vec<PipelinedConnection>) -> Self {
        connections.push(connection.clone());
        Self {
            connection,
            reused: false,
        }
    }
}

/// Returns the youngest connection without pending queries, so that surplus ones expire.
/// Established connections come first.
fn youngest_idle(connections: &[PipelinedConnection], now: Instant) -> Option<ChosenConnection> {
    let (connection, status) = connections
        .iter()
        .rev()
        .map(|connection| (connection, connection.status(now)))
        .filter(|(_, status)| status.waiting == 0)
        .min_by_key(|(_, status)| !status.open)?;
    Some(ChosenConnection::known(connection, status))
}

#[cfg(test)]
mod tests {
    use tokio::task::yield_now;
    use tokio_util::task::TaskTracker;

    use super::*;
    use crate::upstream::stream::dial::DialedStream;
    use crate::upstream::stream::prompt_ack::AckRequest;

    #[tokio::test]
    async fn queries_share_a_connection_until_it_is_full() {
        let connections = connections(None, 0);
        for _ in 0..2 * PIPELINE_DEPTH {
            wait_on(&connections).await;
        }
        assert_eq!(connections.connections.lock().len(), 2);
    }

    #[tokio::test]
    async fn an_upstream_that_closes_after_one_response_gets_one_query_per_connection() {
        let connections = connections(None, 0);
        connections.is_serial.store(true, Ordering::Relaxed);
        for _ in 0..3 {
            wait_on(&connections).await;
        }
        assert_eq!(connections.connections.lock().len(), 3);
        connections.record_reuse();
        wait_on(&connections).await;
        assert_eq!(connections.connections.lock().len(), 3);
    }

    #[tokio::test]
    async fn a_blocked_query_gets_an_idle_or_new_connection_within_the_limit() {
        let connections = connections(None, 0);
        let now = Instant::now();
        connections.add(open());
        let idle = connections.choose_idle_or_new(now, || panic!("one is idle"));
        hold(idle.unwrap().connection).await;
        for count in 1..MAX_CONNECTIONS {
            assert_eq!(connections.connections.lock().len(), count);
            let connection = connections
                .choose_idle_or_new(now, open)
                .unwrap()
                .connection;
            hold(connection).await;
        }
        assert!(
            connections
                .choose_idle_or_new(now, || panic!("too many"))
                .is_none()
        );
    }

    #[tokio::test]
    async fn a_blocked_query_gets_the_youngest_idle_connection() {
        let connections = connections(None, 0);
        let youngest = open();
        connections.add(open());
        connections.add(youngest.clone());
        let chosen = connections.choose_idle_or_new(Instant::now(), || panic!("two are idle"));
        assert!(chosen.unwrap().connection.is_same(&youngest));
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
        assert_eq!(connections.connections.lock().len(), 1);
    }

    /// Creates a pool whose connections expire after 10 s.
    fn connections(max_age: Option<Duration>, max_idle: usize) -> ConnectionPool {
        ConnectionPool::new(ConnectionLimits {
            expire: Duration::from_secs(10),
            max_age,
            max_idle,
        })
    }

    /// Adds a query that never gets a response to the pool.
    async fn wait_on(connections: &ConnectionPool) {
        let chosen = connections.choose(Instant::now(), || open_with(connections.limits));
        hold(chosen.connection).await;
    }

    /// Adds a query that never gets a response to `connection`.
    async fn hold(connection: PipelinedConnection) {
        TaskTracker::new().spawn(async move {
            let frame = |id: u16| [&[0, 2][..], &id.to_be_bytes()].concat();
            connection.query(frame).await.ok();
        });
        yield_now().await;
        yield_now().await;
    }

    /// Opens a connection to a peer that never responds.
    fn open() -> PipelinedConnection {
        open_with(connections(None, 0).limits)
    }

    fn open_with(limits: ConnectionLimits) -> PipelinedConnection {
        let dialed = async {
            let (near, far) = tokio::io::duplex(64 * 1024);
            TaskTracker::new().spawn(async move {
                let _far = far;
                std::future::pending::<()>().await;
            });
            Ok(DialedStream {
                stream: Box::new(near),
                local: None,
                ack: AckRequest::default(),
            })
        };
        let (connection, driver) = PipelinedConnection::new(dialed, limits);
        TaskTracker::new().spawn(driver);
        connection
    }
}
