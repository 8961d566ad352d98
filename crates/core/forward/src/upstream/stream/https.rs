//! DNS over HTTPS (RFC 8484) to an upstream, on one HTTP/2 connection.
//!
//! HTTP/2 multiplexes requests itself, so an upstream has a single connection, unless it ends each one
//! after fewer queries than are waiting. A connection is opened for the first query, abandoned when
//! it falls silent or idle, and reopened for the next query. Redirects are not followed, and cookies are
//! not stored.

mod message;

use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, MaybeDone, maybe_done};
use h2::client::{ResponseFuture, SendRequest};
use hyper::Request;
use portolan_proto::{Message, Rcode};
use tokio::sync::watch;
use tokio::time::{Instant, timeout};
use tokio_rustls::rustls::pki_types::ServerName;

use super::TaskSpawner;
use crate::question::UpstreamProtocol;
use crate::upstream::error::{
    ExchangeError, ExchangeErrorKind, ExchangeStepError, UpstreamExchangeStep,
};
use crate::upstream::exchange::{ExchangeDeadline, ExchangeResponse, UDP_PAYLOAD};
use crate::upstream::round_trip::RttEstimate;
use crate::upstream::stream::activity::{
    ConnectionActivity, ConnectionLimits, ConnectionPhaseKind, ConnectionStatus,
};
use crate::upstream::stream::connection::DIAL_TIMEOUT;
use crate::upstream::stream::connections::{ChosenConnection, ConnectionPool, PooledConnection};
use crate::upstream::stream::dial::{UpstreamDialer, with_timeout};
use crate::upstream::stream::https::message::{
    DohEndpoint, ResponseBody, age, check, http_error, read_body,
};
use crate::upstream::stream::large_responses::{LARGE_RESPONSES, ResponseMemoryBudget};
use crate::upstream::stream::tcp::{parse_response, read_rcode};
use crate::{DohMethod, DohPath, Question};

/// The HTTP/2 flow control windows: the octets accepted per response before memory is reserved for
/// it, and per connection.
const STREAM_WINDOW: u32 = 16 << 10;
const CONNECTION_WINDOW: u32 = 4 << 20;

/// The number of requests that are sent before the upstream has stated its limit (RFC 9113 §6.5.2).
const INITIAL_MAX_STREAMS: usize = 100;

/// Maximum size of the header fields of a response, in octets.
const MAX_HEADER_OCTETS: u32 = 16 << 10;

/// The time for which a connection that is no longer needed may take to send GOAWAY.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// The id of every message, so that identical queries are identical requests (RFC 8484 §4.1).
/// HTTP/2 streams match responses to queries.
const ID: u16 = 0;

/// The DNS over HTTPS transport to one upstream.
#[derive(Debug)]
pub(crate) struct HttpsTransport {
    dialer: UpstreamDialer,
    endpoint: DohEndpoint,
    connections: ConnectionPool<HttpConnection>,
    spawner: TaskSpawner,
    /// The memory budget that large responses share.
    memory: &'static ResponseMemoryBudget,
}

/// A handle to an HTTP/2 connection that is open or being established.
#[derive(Debug)]
struct HttpConnection {
    /// The connection's phase. The connection is closed when the handle is dropped.
    phase: watch::Receiver<HttpConnectionPhase>,
    activity: Arc<ConnectionActivity>,
}

/// The lifecycle phase of an HTTP/2 connection.
#[derive(Clone, Debug)]
enum HttpConnectionPhase {
    /// The connection is being established.
    Dialing,
    /// The connection accepts requests.
    Open(SharedSender),
    /// The connection was closed with this error.
    Closed(ExchangeStepError),
}

/// The one sender of a connection. At the upstream's limit on streams, queries wait for it. A query that is
/// abandoned meanwhile then costs the upstream nothing, and the others are known to be unsent.
type SharedSender = Arc<tokio::sync::Mutex<SendRequest<Bytes>>>;

/// The body and age of a DNS over HTTPS response.
struct DohResponse {
    /// The DNS message.
    octets: Vec<u8>,
    /// The time that the response spent in HTTP caches, in seconds.
    age: u32,
}

/// A query on a connection. It is sent when it is first polled.
pub(super) struct SentHttpsQuery {
    chosen: ChosenConnection<HttpConnection>,
    at: Instant,
    response: MaybeDone<BoxFuture<'static, Result<DohResponse, ExchangeStepError>>>,
}

impl HttpsTransport {
    pub(crate) fn new(
        dialer: UpstreamDialer,
        server_name: &ServerName<'_>,
        path: &DohPath,
        method: DohMethod,
        limits: ConnectionLimits,
        spawner: TaskSpawner,
    ) -> Self {
        Self {
            endpoint: DohEndpoint::new(server_name, dialer.link.peer.port(), path, method),
            dialer,
            connections: ConnectionPool::new(limits),
            spawner,
            memory: &LARGE_RESPONSES,
        }
    }

    /// Prepares a query on the current connection, or on a new one.
    pub(super) fn send(&self, question: &Question, edns: bool, now: Instant) -> SentHttpsQuery {
        let chosen = self.choose(now);
        SentHttpsQuery {
            response: maybe_done(self.query(&chosen.connection, question, edns, now)),
            chosen,
            at: now,
        }
    }

    /// Sends a query, or continues a `resumed` one, and waits for its response until `deadline`.
    pub(super) async fn exchange(
        &self,
        question: &Question,
        edns: bool,
        mut resumed: Option<SentHttpsQuery>,
        round_trip: Option<RttEstimate>,
        deadline: ExchangeDeadline,
    ) -> Result<ExchangeResponse, ExchangeError> {
        let mut repeats = 0;
        loop {
            let sent = resumed
                .take()
                .unwrap_or_else(|| self.send(question, edns, Instant::now()));
            let chosen = ChosenConnection {
                connection: Arc::clone(&sent.chosen.connection),
                reused: sent.chosen.reused,
            };
            let at = sent.at;
            let result = chosen
                .connection
                .activity
                .run_until(
                    at,
                    deadline,
                    pin!(self.await_or_replace(sent, question, edns, round_trip)),
                )
                .await
                .and_then(|DohResponse { octets, age }| {
                    let mut message = parse_response(octets, question, ID, edns)?;
                    subtract_age(&mut message, age);
                    Ok(message)
                });
            let error = match result {
                Ok(message) => {
                    let reused = chosen.reused;
                    return Ok(ExchangeResponse { message, reused });
                }
                Err(error) => error,
            };
            self.connections
                .wait_to_repeat(&chosen, error, repeats, deadline)
                .await
                .map_err(|error| self.exchange_error(error))?;
            repeats += 1;
        }
    }

    /// Sends a probe on a new connection, and waits for any response until `deadline`. On success,
    /// the new connection replaces the current one.
    pub(crate) async fn probe(
        &self,
        question: &Question,
        step_timeout: Duration,
        deadline: ExchangeDeadline,
    ) -> Result<Rcode, ExchangeError> {
        let connection = self.open(step_timeout);
        let pending = pin!(self.query(&connection, question, false, Instant::now()));
        let result = connection
            .activity
            .run_until(Instant::now(), deadline, pending)
            .await;
        let rcode = result
            .and_then(|response| read_rcode(&response.octets, ID))
            .map_err(|error| self.exchange_error(error))?;
        self.connections.replace_all(connection);
        Ok(rcode)
    }

    /// Waits for the response to a query, and repeats it on a new connection if its own goes silent.
    async fn await_or_replace(
        &self,
        sent: SentHttpsQuery,
        question: &Question,
        edns: bool,
        round_trip: Option<RttEstimate>,
    ) -> Result<DohResponse, ExchangeStepError> {
        let connection = &sent.chosen.connection;
        let first = async {
            match sent.response {
                MaybeDone::Future(response) => response.await,
                MaybeDone::Done(result) => result,
                MaybeDone::Gone => Err(not_sent()),
            }
        };
        let mut is_replaced = false;
        let repeated = async {
            let silence = connection.activity.silence_timeout(round_trip);
            connection.activity.wait_for_silence(sent.at, silence).await;
            if !self.connections.remove_silent(silence, Instant::now()) {
                return None;
            }
            is_replaced = true;
            let other = self.choose(Instant::now()).connection;
            let error = match self.query(&other, question, edns, Instant::now()).await {
                Ok(response) => return Some(response),
                Err(error) => error,
            };
            self.connections.record_failed_copy(&other, error).await;
            None
        };
        let response = tokio::select! {
            biased;
            result = first => result?,
            Some(response) = repeated => return Ok(response),
        };
        // The connection has answered after all, so it is put back into use.
        if is_replaced {
            self.connections.replace_all(Arc::clone(connection));
        }
        Ok(response)
    }

    fn choose(&self, now: Instant) -> ChosenConnection<HttpConnection> {
        self.connections.choose(now, || self.open(DIAL_TIMEOUT))
    }

    /// Starts establishing a new connection.
    fn open(&self, step_timeout: Duration) -> Arc<HttpConnection> {
        let (sender, phase) = watch::channel(HttpConnectionPhase::Dialing);
        let activity = ConnectionActivity::new(self.connections.limits(), Instant::now());
        self.spawner.run(drive(
            self.dialer.clone(),
            step_timeout,
            sender,
            Arc::clone(&activity),
        ));
        Arc::new(HttpConnection { phase, activity })
    }

    /// Returns a future that sends a query on `connection` and waits for its response.
    fn query(
        &self,
        connection: &Arc<HttpConnection>,
        question: &Question,
        edns: bool,
        now: Instant,
    ) -> BoxFuture<'static, Result<DohResponse, ExchangeStepError>> {
        let mut query = Vec::with_capacity(512);
        let edns = edns.then_some(UDP_PAYLOAD);
        question.write_query(&mut query, ID, edns, UpstreamProtocol::Https);
        let request = self.endpoint.request(query);
        // A UDP worker chooses the connections for a whole batch before it polls any query.
        let pending = connection.activity.on_query(now);
        let connection = Arc::clone(connection);
        let memory = self.memory;
        Box::pin(async move {
            let result = connection.exchange(request?, memory).await;
            drop(pending);
            result
        })
    }

    /// Adds this transport's name and address to an error.
    fn exchange_error(&self, error: ExchangeStepError) -> ExchangeError {
        ExchangeError {
            step: error.step,
            protocol: UpstreamProtocol::Https,
            local: None,
            peer: self.dialer.link.peer,
            cause: error.cause,
        }
    }
}

impl SentHttpsQuery {
    /// Waits for the response or an error, and keeps it.
    pub(super) fn poll_arrival(&mut self, context: &mut Context<'_>) -> Poll<()> {
        self.response.poll_unpin(context)
    }

    /// Returns the query's id and the response, if that has arrived.
    pub(super) fn response(&mut self) -> Option<(u16, &[u8])> {
        Some((ID, &self.arrived()?.octets))
    }

    /// Ends the query with its parsed `answer`, and returns whether the connection was reused.
    pub(super) fn complete(mut self, answer: &mut Message) -> bool {
        if let Some(response) = self.arrived() {
            subtract_age(answer, response.age);
        }
        self.chosen.reused
    }

    fn arrived(&mut self) -> Option<&DohResponse> {
        Pin::new(&mut self.response).output_mut()?.as_ref().ok()
    }
}

impl PooledConnection for HttpConnection {
    const DEPTH: usize = usize::MAX;

    fn activity(&self) -> &ConnectionActivity {
        &self.activity
    }

    fn status(&self, now: Instant) -> ConnectionStatus {
        let phase = match *self.phase.borrow() {
            HttpConnectionPhase::Dialing => ConnectionPhaseKind::Dialing,
            HttpConnectionPhase::Open(_) => ConnectionPhaseKind::Open,
            HttpConnectionPhase::Closed(_) => ConnectionPhaseKind::Closed,
        };
        self.activity.status(phase, now)
    }

    fn answers_out_of_order(&self) -> bool {
        true
    }
}

impl HttpConnection {
    /// Sends a request, and reads its response.
    async fn exchange(
        &self,
        request: Request<Bytes>,
        memory: &'static ResponseMemoryBudget,
    ) -> Result<DohResponse, ExchangeStepError> {
        let response = self.send_request(request).await?;
        let sent = Instant::now();
        let response = response.await.map_err(|error| request_error(&error))?;
        self.activity.on_header(sent, Instant::now());
        check(&response)?;
        let age = age(response.headers());
        let octets = read_body(ResponseBody::of(response), memory).await?;
        self.activity.on_response(Some(sent), Instant::now());
        Ok(DohResponse { octets, age })
    }

    /// Queues a request, once the connection has room for it.
    async fn send_request(
        &self,
        request: Request<Bytes>,
    ) -> Result<ResponseFuture, ExchangeStepError> {
        let mut sender = self.opened().await?.lock_owned().await;
        poll_fn(|context| sender.poll_ready(context))
            .await
            .map_err(|_| not_sent())?;
        let (head, body) = request.into_parts();
        let (response, mut stream) = sender
            .send_request(Request::from_parts(head, ()), body.is_empty())
            .map_err(|_| not_sent())?;
        if !body.is_empty() {
            // This fails only on a stream that has been reset, whose response has the reason.
            stream.send_data(body, true).ok();
        }
        Ok(response)
    }

    /// Waits until the connection accepts requests.
    async fn opened(&self) -> Result<SharedSender, ExchangeStepError> {
        let mut phase = self.phase.clone();
        let phase = phase
            .wait_for(|phase| !matches!(phase, HttpConnectionPhase::Dialing))
            .await
            .map_err(|_| {
                ExchangeStepError::new(UpstreamExchangeStep::Dial, ExchangeErrorKind::Closed)
            })?
            .clone();
        match phase {
            HttpConnectionPhase::Open(sender) => Ok(sender),
            HttpConnectionPhase::Closed(error) => Err(error),
            HttpConnectionPhase::Dialing => Err(ExchangeStepError::new(
                UpstreamExchangeStep::Dial,
                ExchangeErrorKind::Closed,
            )),
        }
    }
}

/// Establishes a connection and drives it until it ends, expires, or its handle is dropped.
async fn drive(
    dialer: UpstreamDialer,
    step_timeout: Duration,
    phase: watch::Sender<HttpConnectionPhase>,
    activity: Arc<ConnectionActivity>,
) {
    let connecting = async {
        let stream = dialer.dial_http(step_timeout).await?;
        h2::client::Builder::new()
            .initial_window_size(STREAM_WINDOW)
            .initial_connection_window_size(CONNECTION_WINDOW)
            .initial_max_send_streams(INITIAL_MAX_STREAMS)
            .max_header_list_size(MAX_HEADER_OCTETS)
            .enable_push(false)
            .handshake(stream)
            .await
            .map_err(|error| {
                ExchangeStepError::new(UpstreamExchangeStep::Dial, request_error(&error).cause)
            })
    };
    let (sender, mut connection) = match with_timeout(DIAL_TIMEOUT, connecting).await {
        Ok(Ok(established)) => established,
        Ok(Err(error)) | Err(error) => {
            phase.send_replace(HttpConnectionPhase::Closed(error));
            return;
        }
    };

    activity.on_open(Instant::now());
    phase.send_replace(HttpConnectionPhase::Open(Arc::new(sender.into())));
    tokio::select! {
        result = &mut connection => {
            let error = result.map_or_else(|error| request_error(&error), |()| not_sent());
            phase.send_replace(HttpConnectionPhase::Closed(error));
            return;
        }
        () = activity.wait_until_expired() => {}
        () = phase.closed() => {}
    }
    // h2 sends GOAWAY once the sender is gone, and the new phase drops that.
    phase.send_replace(HttpConnectionPhase::Closed(not_sent()));
    timeout(CLOSE_TIMEOUT, connection).await.ok();
}

/// Subtracts the time that a response has spent in HTTP caches from its TTLs (RFC 8484 §5.1).
fn subtract_age(message: &mut Message, age: u32) {
    if age > 0 {
        message.map_ttls(|ttl| ttl.saturating_sub(age));
    }
}

/// Returns the error of a request that the upstream has not processed, so that it can be repeated.
fn not_sent() -> ExchangeStepError {
    ExchangeStepError::new(UpstreamExchangeStep::Write, ExchangeErrorKind::Declined)
}

/// Classifies the error of a request that got no complete response.
fn request_error(error: &h2::Error) -> ExchangeStepError {
    if is_declined(error) {
        return not_sent();
    }
    if error.is_io() {
        return ExchangeStepError::new(UpstreamExchangeStep::Read, ExchangeErrorKind::Closed);
    }
    http_error(error.to_string())
}

/// Returns whether the upstream did not process a request: its stream is above the last one in
/// GOAWAY, or was refused (RFC 9113 §6.8, §8.7).
fn is_declined(error: &h2::Error) -> bool {
    let is_orderly = error.is_go_away() && error.reason() == Some(h2::Reason::NO_ERROR);
    let is_refused = error.is_reset() && error.reason() == Some(h2::Reason::REFUSED_STREAM);
    error.is_remote() && (is_orderly || is_refused)
}
