//! A pipelined connection to an upstream that carries many queries at once.
//!
//! Queries are written as they come, and responses are accepted in any order and matched by id (RFC
//! 7766 §6.2.1.1, §7). Queries may be queued on a connection that is still being established, so
//! that a burst of a hundred queries opens only one.
//!
//! A task drives the connection. It ends when the peer closes, when the connection has been idle
//! for too long, or when the [`PipelinedConnection`] is dropped.
//!
//! Large responses are read only when memory is available for them
//! ([`crate::upstream::stream::large_responses`]).

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::io::{
    AsyncBufRead, AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, AsyncWrite,
    AsyncWriteExt as _, BufReader,
};
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

use crate::upstream::error::{ExchangeErrorKind, ExchangeStepError, UpstreamExchangeStep};
use crate::upstream::stream::activity::{
    ConnectionActivity, ConnectionLimits, ConnectionPhaseKind, ConnectionStatus, PendingQueryGuard,
};
use crate::upstream::stream::connections::PooledConnection;
use crate::upstream::stream::dial::{DialedStream, with_timeout};
use crate::upstream::stream::large_responses::{
    LARGE_RESPONSES, LARGE_THRESHOLD, MemoryReservation, ResponseMemoryBudget,
};
use crate::upstream::stream::prompt_ack::AckRequest;

/// Maximum number of pending queries on one connection.
const MAX_WAITING: usize = 1024;

/// The timeout for establishing a connection.
pub(crate) const DIAL_TIMEOUT: Duration = Duration::from_secs(3);

/// The number of octets up to which queries are combined into one write.
const WRITE_BATCH_SIZE: usize = 16 * 1024;

/// A handle to a TCP or TLS connection that carries many queries at once.
#[derive(Debug)]
pub(crate) struct PipelinedConnection {
    /// The queue of length-prefixed queries to write.
    outbox: mpsc::Sender<Vec<u8>>,
    /// The state that the task and the queries share.
    state: Arc<Mutex<ConnectionState>>,
    pub(super) activity: Arc<ConnectionActivity>,
}

/// A query that has been queued on a connection and awaits its response.
pub(crate) struct PipelinedQuery {
    /// Removes the query from the connection when dropped.
    guard: ResponseWaiterGuard,
    response: oneshot::Receiver<PipelinedQueryResult>,
    /// The result, from its arrival until it is taken.
    arrived: Option<PipelinedQueryResult>,
    /// The time at which the query was queued.
    pub(super) sent: Instant,
    /// Whether other queries were already pending on the connection.
    pub(crate) is_behind: bool,
}

/// A connection's entry for one pending query.
#[derive(Debug)]
struct ResponseWaiter {
    response: oneshot::Sender<PipelinedQueryResult>,
    /// The query's sequence number on this connection, starting at 1.
    number: u64,
    /// The time since which the query has been waiting for the upstream.
    since: Instant,
    _pending: PendingQueryGuard,
}

/// The response to a query on a connection, or the error that ended the wait.
type PipelinedQueryResult = Result<RawMessage, ExchangeStepError>;

/// An unparsed DNS message that was read from a connection.
#[derive(Debug)]
struct RawMessage {
    /// The message, without its length prefix.
    octets: Vec<u8>,
    /// The memory reservation that a large message holds until it is delivered.
    memory: Option<MemoryReservation>,
}

/// The state of a pipelined connection, shared by its task, its handle and its queries.
#[derive(Debug)]
struct ConnectionState {
    phase: ConnectionPhase,
    activity: Arc<ConnectionActivity>,
    /// The pending queries, by message id.
    waiting: BTreeMap<u16, ResponseWaiter>,
    /// The number of queries sent on the connection so far.
    sent: u64,
    /// Whether the upstream has ever responded out of order on this connection.
    has_answered_out_of_order: bool,
}

/// The lifecycle phase of a pipelined connection.
#[derive(Clone, Debug)]
enum ConnectionPhase {
    /// The connection is being established.
    Dialing,
    /// The connection is open, with this local address.
    Open(Option<SocketAddr>),
    /// The connection was closed with this error.
    Closed(ExchangeStepError),
}

/// A guard that removes a pending query from its connection when dropped.
struct ResponseWaiterGuard {
    state: Arc<Mutex<ConnectionState>>,
    id: u16,
    /// The query's sequence number. After the response, another query may have its id.
    number: u64,
}

impl PipelinedConnection {
    /// Returns a connection that `dial` establishes, and the future that drives it.
    pub(crate) fn new(
        dial: impl Future<Output = Result<DialedStream, ExchangeStepError>> + Send + 'static,
        limits: ConnectionLimits,
    ) -> (Self, impl Future<Output = ()> + Send + 'static) {
        let (outbox, frames) = mpsc::channel(MAX_WAITING);
        let activity = ConnectionActivity::new(limits, Instant::now());
        let state = Arc::new(Mutex::new(ConnectionState {
            phase: ConnectionPhase::Dialing,
            activity: Arc::clone(&activity),
            waiting: BTreeMap::new(),
            sent: 0,
            has_answered_out_of_order: false,
        }));
        let connection = Self {
            outbox,
            state: Arc::clone(&state),
            activity: Arc::clone(&activity),
        };
        (connection, drive(dial, state, frames, activity))
    }

    /// Sends the query that `frame` builds for a message id, and waits for the response with that
    /// id.
    pub(crate) async fn query(
        &self,
        frame: impl FnOnce(u16) -> Vec<u8>,
    ) -> Result<(u16, Vec<u8>), ExchangeStepError> {
        self.send(frame)?.answer().await
    }

    /// Queues the query that `frame` builds for a message id.
    pub(crate) fn send(
        &self,
        frame: impl FnOnce(u16) -> Vec<u8>,
    ) -> Result<PipelinedQuery, ExchangeStepError> {
        let sent_query = self.register_query()?;
        self.outbox
            .try_send(frame(sent_query.guard.id))
            .map_err(|_| {
                ExchangeStepError::new(UpstreamExchangeStep::Write, ExchangeErrorKind::Closed)
            })?;
        Ok(sent_query)
    }

    /// Returns the local address while the connection is open.
    pub(crate) fn local(&self) -> Option<SocketAddr> {
        match self.state.lock().phase {
            ConnectionPhase::Open(local) => local,
            ConnectionPhase::Dialing | ConnectionPhase::Closed(_) => None,
        }
    }

    /// Registers a pending query under an unused random id.
    fn register_query(&self) -> Result<PipelinedQuery, ExchangeStepError> {
        let mut state = self.state.lock();
        if let ConnectionPhase::Closed(error) = &state.phase {
            return Err(error.clone());
        }
        if state.waiting.len() >= MAX_WAITING {
            return Err(ExchangeStepError::new(
                UpstreamExchangeStep::Write,
                ExchangeErrorKind::Closed,
            ));
        }
        let now = Instant::now();
        let is_behind = !state.waiting.is_empty();
        let (sender, response) = oneshot::channel();
        // Ids are random on connections too (RFC 5452 §9.2). There are far more ids than pending
        // queries, so the loop ends quickly.
        let id = loop {
            let id = rand::random();
            if !state.waiting.contains_key(&id) {
                break id;
            }
        };
        state.sent += 1;
        let waiter = ResponseWaiter {
            response: sender,
            number: state.sent,
            since: now,
            _pending: self.activity.on_query(now),
        };
        state.waiting.insert(id, waiter);
        Ok(PipelinedQuery {
            guard: ResponseWaiterGuard {
                state: Arc::clone(&self.state),
                id,
                number: state.sent,
            },
            response,
            arrived: None,
            sent: now,
            is_behind,
        })
    }
}

impl PooledConnection for PipelinedConnection {
    const DEPTH: usize = 8;

    fn activity(&self) -> &ConnectionActivity {
        &self.activity
    }

    fn status(&self, now: Instant) -> ConnectionStatus {
        let state = self.state.lock();
        let phase = match state.phase {
            ConnectionPhase::Dialing => ConnectionPhaseKind::Dialing,
            ConnectionPhase::Open(_) => ConnectionPhaseKind::Open,
            ConnectionPhase::Closed(_) => ConnectionPhaseKind::Closed,
        };
        let mut status = self.activity.status(phase, now);
        status.usable &= status.waiting < MAX_WAITING;
        status
    }

    fn answers_out_of_order(&self) -> bool {
        self.state.lock().has_answered_out_of_order
    }
}

impl PipelinedQuery {
    /// Waits for the response with this query's id. Cancel safe.
    pub(crate) async fn answer(&mut self) -> Result<(u16, Vec<u8>), ExchangeStepError> {
        poll_fn(|context| self.poll_arrival(context)).await;
        let RawMessage { octets, memory } = self.arrived.take().unwrap_or_else(closed)?;
        // From here on the message is processed without waiting, so the reservation can be released.
        drop(memory);
        Ok((self.guard.id, octets))
    }

    /// Waits for the response or an error, and keeps it for [`Self::answer`].
    pub(super) fn poll_arrival(&mut self, context: &mut Context<'_>) -> Poll<()> {
        if self.arrived.is_none() {
            let received = ready!(Pin::new(&mut self.response).poll(context));
            self.arrived = Some(received.unwrap_or_else(|_| closed()));
        }
        Poll::Ready(())
    }

    /// Returns the query's id and the response, if that has arrived.
    pub(super) fn response(&self) -> Option<(u16, &[u8])> {
        let message = self.arrived.as_ref()?.as_ref().ok()?;
        Some((self.guard.id, &message.octets))
    }

    /// Returns whether the query has been pending for at least `stall_timeout` behind an earlier
    /// one that the upstream may have to answer first.
    pub(crate) fn is_held_up(&self, stall_timeout: Duration, now: Instant) -> bool {
        let state = self.guard.state.lock();
        let own = state.waiting.get(&self.guard.id);
        matches!(state.phase, ConnectionPhase::Open(_))
            && own.is_some_and(|own| {
                now.saturating_duration_since(own.since) >= stall_timeout
                    && state.has_before(own.number)
            })
    }
}

impl ConnectionState {
    /// Marks the connection as established.
    fn open(&mut self, local: Option<SocketAddr>, now: Instant) {
        self.phase = ConnectionPhase::Open(local);
        self.activity.on_open(now);
        for waiter in self.waiting.values_mut() {
            waiter.since = now;
        }
    }

    /// Returns whether a query with a lower sequence number is pending.
    fn has_before(&self, number: u64) -> bool {
        self.waiting.values().any(|other| other.number < number)
    }

    /// Delivers a response to the query with its id. A response without a pending query still
    /// counts as a sign of life.
    fn dispatch(&mut self, message: RawMessage, now: Instant) {
        let id = message
            .octets
            .first_chunk::<2>()
            .map(|octets| u16::from_be_bytes(*octets));
        let waiter = id.and_then(|id| self.waiting.remove(&id));
        self.activity
            .on_response(waiter.as_ref().map(|waiter| waiter.since), now);
        if let Some(waiter) = waiter {
            self.has_answered_out_of_order =
                self.has_answered_out_of_order || self.has_before(waiter.number);
            waiter.response.send(Ok(message)).ok();
        }
    }

    /// Closes the connection and fails all pending queries.
    fn close(&mut self, error: &ExchangeStepError) {
        self.phase = ConnectionPhase::Closed(error.clone());
        while let Some((_, waiter)) = self.waiting.pop_first() {
            waiter.response.send(Err(error.clone())).ok();
        }
    }
}

impl Drop for ResponseWaiterGuard {
    fn drop(&mut self) {
        if let Entry::Occupied(waiter) = self.state.lock().waiting.entry(self.id)
            && waiter.get().number == self.number
        {
            waiter.remove();
        }
    }
}

fn closed() -> PipelinedQueryResult {
    Err(ExchangeStepError::new(
        UpstreamExchangeStep::Read,
        ExchangeErrorKind::Closed,
    ))
}

/// Establishes the connection and transfers messages until it is closed.
async fn drive(
    dial: impl Future<Output = Result<DialedStream, ExchangeStepError>> + Send,
    state: Arc<Mutex<ConnectionState>>,
    frames: mpsc::Receiver<Vec<u8>>,
    activity: Arc<ConnectionActivity>,
) {
    let dialed = match with_timeout(DIAL_TIMEOUT, dial).await {
        Ok(Ok(dialed)) => dialed,
        Ok(Err(error)) | Err(error) => return state.lock().close(&error),
    };
    state.lock().open(dialed.local, Instant::now());
    let (reader, writer) = tokio::io::split(dialed.stream);
    let error = tokio::select! {
        error = read(reader, &state, &dialed.ack) => error,
        error = write(writer, frames) => error,
        () = activity.wait_until_expired() => {
            ExchangeStepError::new(UpstreamExchangeStep::Read, ExchangeErrorKind::Closed)
        }
    };
    state.lock().close(&error);
}

/// Reads messages until the connection ends.
async fn read(
    reader: impl AsyncRead + Unpin,
    state: &Mutex<ConnectionState>,
    ack: &AckRequest,
) -> ExchangeStepError {
    let mut reader = BufReader::new(reader);
    loop {
        match read_message(&mut reader, &LARGE_RESPONSES).await {
            Ok(message) => {
                let mut state = state.lock();
                state.dispatch(message, Instant::now());
                ack.set(!state.waiting.is_empty());
            }
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {
                return ExchangeStepError::new(
                    UpstreamExchangeStep::Read,
                    ExchangeErrorKind::Closed,
                );
            }
            Err(error) => return ExchangeStepError::new(UpstreamExchangeStep::Read, error.into()),
        }
    }
}

/// Reads one length-prefixed message (RFC 1035 §4.2.2). For a large one, first waits for a memory
/// reservation.
async fn read_message(
    reader: &mut (impl AsyncBufRead + Unpin),
    memory: &'static ResponseMemoryBudget,
) -> io::Result<RawMessage> {
    let length = reader.read_u16().await?;
    if usize::from(length) >= LARGE_THRESHOLD {
        // Wait for data first, so that a message that is announced but never sent reserves no
        // memory.
        reader.fill_buf().await?;
    }
    let reading = async {
        let mut octets = vec![0; usize::from(length)];
        reader.read_exact(&mut octets).await?;
        Ok::<_, io::Error>(octets)
    };
    let (octets, memory) = memory.read(length, reading).await;
    Ok(RawMessage {
        octets: octets?,
        memory,
    })
}

/// Writes queries until the connection fails or its handle is dropped.
async fn write(
    mut writer: impl AsyncWrite + Unpin,
    mut frames: mpsc::Receiver<Vec<u8>>,
) -> ExchangeStepError {
    while let Some(mut octets) = frames.recv().await {
        // Queries that have been queued meanwhile go into the same segment.
        while octets.len() < WRITE_BATCH_SIZE
            && let Ok(frame) = frames.try_recv()
        {
            octets.extend_from_slice(&frame);
        }
        let written = async {
            writer.write_all(&octets).await?;
            writer.flush().await
        };
        if let Err(error) = written.await {
            return ExchangeStepError::new(UpstreamExchangeStep::Write, error.into());
        }
    }
    ExchangeStepError::new(UpstreamExchangeStep::Write, ExchangeErrorKind::Closed)
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use tokio::io::DuplexStream;
    use tokio::time::timeout;
    use tokio_util::task::TaskTracker;

    use super::*;
    use crate::upstream::stream::activity::SILENCE_TIMEOUT;

    #[tokio::test]
    async fn responses_come_in_any_order() {
        let (connection, mut peer) = open(Duration::from_secs(10)).await;
        let a = connection.query(|id| frame(id, b'a'));
        let b = connection.query(|id| frame(id, b'b'));
        let serve = async {
            let first = next(&mut peer).await;
            let second = next(&mut peer).await;
            for message in [second, first] {
                peer.write_u16(3).await.unwrap();
                peer.write_all(&message).await.unwrap();
            }
        };
        let (a, b, ()) = tokio::join!(a, b, serve);
        assert_eq!(a.unwrap().1[2], b'a');
        assert_eq!(b.unwrap().1[2], b'b');
    }

    #[tokio::test]
    async fn queries_wait_for_the_connection_and_share_its_error() {
        let refused = async {
            tokio::task::yield_now().await;
            Err(ExchangeStepError::new(
                UpstreamExchangeStep::Dial,
                ExchangeErrorKind::Timeout,
            ))
        };
        let (connection, driver) =
            PipelinedConnection::new(refused, limits(Duration::from_secs(10)));
        let (a, b, ()) = tokio::join!(
            connection.query(|id| frame(id, b'a')),
            connection.query(|id| frame(id, b'b')),
            driver
        );
        assert!(matches!(a.unwrap_err().cause, ExchangeErrorKind::Timeout));
        assert!(matches!(b.unwrap_err().cause, ExchangeErrorKind::Timeout));
        assert!(!connection.status(Instant::now()).usable);
    }

    #[tokio::test(start_paused = true)]
    async fn a_query_is_held_up_only_by_an_earlier_one() {
        let (connection, mut peer) = open(Duration::from_secs(10)).await;
        let stall_timeout = Duration::from_millis(50);
        let mut queries: Vec<_> = (0..3)
            .map(|_| connection.send(|id| frame(id, b'a')).unwrap())
            .collect();
        let held_up = |queries: &[PipelinedQuery]| {
            let now = Instant::now();
            queries
                .iter()
                .map(|query| query.is_held_up(stall_timeout, now))
                .collect::<Vec<_>>()
        };
        assert_eq!(held_up(&queries), [false; 3], "not yet");
        tokio::time::advance(stall_timeout).await;
        assert_eq!(held_up(&queries), [false, true, true]);
        for overtakes in [false, true] {
            let index = usize::from(overtakes);
            let query = [&queries[index].guard.id.to_be_bytes()[..], b"a"].concat();
            peer.write_u16(3).await.unwrap();
            peer.write_all(&query).await.unwrap();
            queries.remove(index).answer().await.unwrap();
            assert_eq!(connection.answers_out_of_order(), overtakes);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_connection_that_falls_silent_is_not_used_again() {
        let (connection, _peer) = open(Duration::from_secs(10)).await;
        let sent_query = connection.query(|id| frame(id, b'a'));
        timeout(Duration::from_millis(300), sent_query)
            .await
            .unwrap_err();
        let status = connection.status(Instant::now());
        assert!(status.usable && status.waiting == 0);
        tokio::time::advance(SILENCE_TIMEOUT).await;
        assert!(!connection.status(Instant::now()).usable);
    }

    #[tokio::test(start_paused = true)]
    async fn a_connection_without_queries_expires() {
        let (connection, _peer) = open(Duration::from_millis(200)).await;
        tokio::time::sleep(Duration::from_millis(150)).await;
        assert!(connection.status(Instant::now()).usable);
        tokio::time::sleep(Duration::from_millis(100)).await;
        assert!(!connection.status(Instant::now()).usable);
    }

    #[tokio::test(start_paused = true)]
    async fn a_connection_closes_before_the_keepalive_timeout_of_the_upstream() {
        // Our timeout in ms, the upstream's in units of 100 ms, and the times in ms at which the
        // connection is still usable and no longer is.
        for (own, announced, is, is_not) in [
            (10_000, Some(20), 1_400, 1_600),
            (10_000, Some(4), 150, 250),
            (2_000, Some(600), 1_900, 2_100),
            (2_000, None, 1_900, 2_100),
        ] {
            let (connection, _peer) = open(Duration::from_millis(own)).await;
            // Let the connection's task start sleeping toward its own timeout.
            tokio::time::sleep(Duration::from_millis(10)).await;
            connection.activity.keep_alive(Some(1_000));
            connection.activity.keep_alive(announced);
            let usable = || connection.status(Instant::now()).usable;
            tokio::time::sleep(Duration::from_millis(is - 10)).await;
            assert!(usable(), "{announced:?} after {is} ms");
            tokio::time::sleep(Duration::from_millis(is_not - is)).await;
            assert!(!usable(), "{announced:?} after {is_not} ms");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_closing_connection_accepts_no_query_and_waits_for_responses() {
        let (connection, mut peer) = open(Duration::from_secs(10)).await;
        let response = connection.query(|id| frame(id, b'a'));
        let serve = async {
            let query = next(&mut peer).await;
            connection.activity.keep_alive(Some(0));
            assert!(!connection.status(Instant::now()).usable);
            tokio::time::sleep(Duration::from_secs(1)).await;
            peer.write_u16(3).await.unwrap();
            peer.write_all(&query).await.unwrap();
        };
        let (answer, ()) = tokio::join!(response, serve);
        assert_eq!(answer.unwrap().1[2], b'a');
        let mut rest = Vec::new();
        assert_eq!(peer.read_to_end(&mut rest).await.unwrap(), 0, "closed");
    }

    #[tokio::test]
    async fn a_connection_ends_when_its_last_handle_is_dropped() {
        let (near, mut peer) = tokio::io::duplex(1024);
        let (connection, driver) =
            PipelinedConnection::new(dialed(near), limits(Duration::from_secs(10)));
        drop(connection);
        driver.await;
        assert_eq!(peer.read(&mut [0]).await.unwrap(), 0);
    }

    #[tokio::test(start_paused = true)]
    async fn large_messages_are_read_once_there_is_memory() {
        let memory: &'static ResponseMemoryBudget =
            Box::leak(Box::new(ResponseMemoryBudget::new(9_000)));
        let wait = Duration::from_millis(100);
        let (mut near, far) = tokio::io::duplex(64 * 1024);
        let mut far = BufReader::new(far);
        for length in [5_000, 5_000, 100, 5_000] {
            near.write_u16(length).await.unwrap();
            near.write_all(&vec![7; usize::from(length)]).await.unwrap();
        }
        let first = read_message(&mut far, memory).await.unwrap();
        assert_eq!(memory.free(), 4_000);
        let second = {
            let mut second = pin!(read_message(&mut far, memory));
            timeout(wait, &mut second).await.unwrap_err();
            drop(first);
            timeout(wait, second).await.unwrap().unwrap()
        };
        assert_eq!(second.octets, [7; 5_000]);
        assert_eq!(memory.free(), 4_000);
        // A small message needs no reservation.
        let small = timeout(wait, read_message(&mut far, memory)).await.unwrap();
        assert!(small.unwrap().memory.is_none());
        drop(second);
        assert_eq!(memory.free(), 9_000);
        assert_eq!(
            read_message(&mut far, memory).await.unwrap().octets,
            [7; 5_000]
        );
    }

    #[tokio::test(start_paused = true)]
    async fn a_large_message_that_stalls_keeps_no_memory() {
        let memory: &'static ResponseMemoryBudget =
            Box::leak(Box::new(ResponseMemoryBudget::new(9_000)));
        let (mut near, far) = tokio::io::duplex(64 * 1024);
        let mut far = BufReader::new(far);
        let mut reading = pin!(read_message(&mut far, memory));
        near.write_u16(5_000).await.unwrap();
        timeout(HALF_STALL, &mut reading).await.unwrap_err();
        assert_eq!(memory.free(), 9_000, "nothing came yet");
        near.write_all(&[7; 4_000]).await.unwrap();
        timeout(HALF_STALL, &mut reading).await.unwrap_err();
        assert_eq!(memory.free(), 4_000);
        timeout(2 * HALF_STALL, &mut reading).await.unwrap_err();
        assert_eq!(memory.free(), 9_000);
        near.write_all(&[7; 1_000]).await.unwrap();
        assert_eq!(reading.await.unwrap().octets, [7; 5_000]);
    }

    #[tokio::test]
    async fn a_delivered_or_abandoned_response_releases_its_memory() {
        let (connection, mut peer) = open(Duration::from_secs(10)).await;
        let large = |id: u16| [&id.to_be_bytes()[..], &[0; 59_998]].concat();
        // Enough responses to exhaust the memory if any of it leaked.
        for turn in 0..2 * LARGE_RESPONSES.free() / 60_000 {
            let response = connection.query(|id| frame(id, b'a'));
            let serve = async {
                let query = next(&mut peer).await;
                peer.write_u16(60_000).await.unwrap();
                let id = u16::from_be_bytes([query[0], query[1]]);
                // In every other turn, also send a response whose id has no pending query.
                let other = id.wrapping_add(1);
                if turn % 2 == 0 {
                    peer.write_all(&large(other)).await.unwrap();
                    peer.write_u16(60_000).await.unwrap();
                }
                peer.write_all(&large(id)).await.unwrap();
            };
            let limit = Duration::from_secs(30);
            let (answer, ()) = timeout(limit, async { tokio::join!(response, serve) })
                .await
                .unwrap();
            assert_eq!(answer.unwrap().1.len(), 60_000);
        }
    }

    /// Half of the time that a response may stall.
    const HALF_STALL: Duration = Duration::from_millis(500);

    /// Reads the next message at the peer's end.
    async fn next(peer: &mut DuplexStream) -> Vec<u8> {
        let length = peer.read_u16().await.unwrap();
        let mut message = vec![0; usize::from(length)];
        peer.read_exact(&mut message).await.unwrap();
        message
    }

    /// Opens a connection to an in-memory peer.
    async fn open(expire: Duration) -> (PipelinedConnection, DuplexStream) {
        let (near, far) = tokio::io::duplex(64 * 1024);
        let (connection, driver) = PipelinedConnection::new(dialed(near), limits(expire));
        TaskTracker::new().spawn(driver);
        while !connection.status(Instant::now()).open {
            tokio::task::yield_now().await;
        }
        (connection, far)
    }

    fn limits(expire: Duration) -> ConnectionLimits {
        ConnectionLimits {
            expire,
            max_age: None,
            max_idle: 0,
        }
    }

    /// Returns a dial future that is already complete.
    fn dialed(stream: DuplexStream) -> std::future::Ready<Result<DialedStream, ExchangeStepError>> {
        std::future::ready(Ok(DialedStream {
            stream: Box::new(stream),
            local: None,
            ack: AckRequest::default(),
        }))
    }

    /// Builds a frame with an id and one octet.
    fn frame(id: u16, octet: u8) -> Vec<u8> {
        let [i0, i1] = id.to_be_bytes();
        vec![0, 3, i0, i1, octet]
    }
}
