//! DNS over HTTPS (RFC 8484) to an upstream, on one HTTP/2 connection.
//!
//! HTTP/2 multiplexes requests itself, so each upstream has a single connection. It is opened for
//! the first query, abandoned when it falls silent or idle, and reopened for the next query. An
//! upstream that shuts the connection down reports which queries it has not processed, and they are
//! retried on the next one. Redirects are not followed, and cookies are not stored.

mod message;

use std::error::Error;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::Full;
use hyper::client::conn::http2;
use hyper::rt::Executor;
use hyper::{Method, Request, header};
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use portolan_proto::Rcode;
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_rustls::rustls::pki_types::ServerName;

use super::TaskSpawner;
use crate::question::UpstreamProtocol;
use crate::upstream::error::{
    ExchangeError, ExchangeErrorKind, ExchangeStepError, UpstreamExchangeStep,
};
use crate::upstream::exchange::{ExchangeDeadline, ExchangeResponse, UDP_PAYLOAD};
use crate::upstream::round_trip::RttEstimate;
use crate::upstream::stream::activity::{ConnectionActivity, ConnectionLimits};
use crate::upstream::stream::connection::DIAL_TIMEOUT;
use crate::upstream::stream::dial::{UpstreamDialer, with_timeout};
use crate::upstream::stream::https::message::{
    MEDIA_TYPE, age, base64url, check, http_error, read_body, uri,
};
use crate::upstream::stream::large_responses::{LARGE_RESPONSES, ResponseMemoryBudget};
use crate::upstream::stream::tcp::{parse_response, read_rcode};
use crate::{DohMethod, DohPath, Question};

/// Maximum number of times that a query is retried on a new connection because the upstream did not
/// process its HTTP/2 stream.
const MAX_DECLINED: u32 = 4;

/// The HTTP/2 flow control windows: the octets accepted per response before memory is reserved for
/// it, and per connection.
const STREAM_WINDOW: u32 = 16 << 10;
const CONNECTION_WINDOW: u32 = 4 << 20;

/// The id of every message, so that identical queries are identical requests (RFC 8484 §4.1).
/// HTTP/2 streams match responses to queries.
const ID: u16 = 0;

/// The DNS over HTTPS transport to one upstream.
#[derive(Debug)]
pub(crate) struct HttpsTransport {
    dialer: UpstreamDialer,
    /// Whether queries are sent by GET or POST.
    method: DohMethod,
    /// The URI that queries are sent to.
    uri: String,
    limits: ConnectionLimits,
    /// The connection that new queries use, if there is one.
    current: Mutex<Option<HttpConnection>>,
    spawner: TaskSpawner,
    /// The memory budget that large responses share.
    memory: &'static ResponseMemoryBudget,
}

/// A handle to an HTTP/2 connection that is open or being established. Clones share the connection.
#[derive(Clone, Debug)]
struct HttpConnection {
    /// The connection's phase. The connection is closed when the last clone is dropped.
    phase: watch::Receiver<HttpConnectionPhase>,
    activity: Arc<ConnectionActivity>,
}

/// The lifecycle phase of an HTTP/2 connection.
#[derive(Clone, Debug)]
enum HttpConnectionPhase {
    /// The connection is being established.
    Dialing,
    /// The connection accepts requests.
    Open(http2::SendRequest<Full<Bytes>>),
    /// The connection was closed with this error.
    Closed(ExchangeStepError),
}

/// The body and age of a DNS over HTTPS response.
struct DohResponse {
    /// The DNS message.
    octets: Vec<u8>,
    /// The time that the response spent in HTTP caches, in seconds.
    age: u32,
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
            uri: uri(server_name, dialer.link.peer.port(), path),
            dialer,
            method,
            limits,
            current: Mutex::default(),
            spawner,
            memory: &LARGE_RESPONSES,
        }
    }

    /// Sends a query and waits for its response until `deadline`.
    pub(crate) async fn exchange(
        &self,
        question: &Question,
        edns: bool,
        round_trip: Option<RttEstimate>,
        deadline: ExchangeDeadline,
    ) -> Result<ExchangeResponse, ExchangeError> {
        let mut is_repeated = false;
        let mut declined = 0;
        loop {
            let (connection, reused) = self.choose(Instant::now());
            let pending = pin!(self.query_or_replace(&connection, question, edns, round_trip));
            let result = connection
                .activity
                .run_until(deadline, pending)
                .await
                .and_then(|DohResponse { octets, age }| {
                    let mut message = parse_response(octets, question, ID, edns)?;
                    // RFC 8484 §5.1: subtract the time spent in HTTP caches.
                    message.map_ttls(|ttl| ttl.saturating_sub(age));
                    Ok(message)
                });
            match result {
                Ok(message) => return Ok(ExchangeResponse { message, reused }),
                Err(error)
                    if matches!(error.cause, ExchangeErrorKind::Declined)
                        && declined < MAX_DECLINED =>
                {
                    declined += 1;
                    self.retire(&connection);
                }
                // The upstream has just closed the connection, so a new one may succeed.
                Err(error) if reused && !is_repeated && error.is_connection_lost() => {
                    is_repeated = true;
                }
                Err(error) => return Err(self.exchange_error(error)),
            }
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
        let pending = pin!(self.query(&connection, question, false));
        let result = connection.activity.run_until(deadline, pending).await;
        let rcode = result
            .and_then(|response| read_rcode(&response.octets, ID))
            .map_err(|error| self.exchange_error(error))?;
        *self.current.lock() = Some(connection.clone());
        Ok(rcode)
    }

    /// Sends a query on `connection`, and also on a new one if it goes silent.
    async fn query_or_replace(
        &self,
        connection: &HttpConnection,
        question: &Question,
        edns: bool,
        round_trip: Option<RttEstimate>,
    ) -> Result<DohResponse, ExchangeStepError> {
        let mut is_retired = false;
        let repeated = async {
            let silence = connection.activity.silence_timeout(round_trip);
            connection.activity.wait_for_silence(silence).await;
            self.retire(connection);
            is_retired = true;
            let (other, _) = self.choose(Instant::now());
            Box::pin(self.query(&other, question, edns)).await
        };
        let response = tokio::select! {
            biased;
            result = self.query(connection, question, edns) => result?,
            Ok(response) = repeated => return Ok(response),
        };
        // The connection has answered after all, so it is put back into use.
        if is_retired {
            *self.current.lock() = Some(connection.clone());
        }
        Ok(response)
    }

    /// Returns the connection for the next query, and whether it is already established.
    fn choose(&self, now: Instant) -> (HttpConnection, bool) {
        let mut current = self.current.lock();
        if let Some(connection) = current.as_ref()
            && connection.is_usable(now)
        {
            let open = matches!(*connection.phase.borrow(), HttpConnectionPhase::Open(_));
            return (connection.clone(), open);
        }
        let connection = self.open(DIAL_TIMEOUT);
        *current = Some(connection.clone());
        (connection, false)
    }

    /// Stops using `connection` for new queries.
    fn retire(&self, connection: &HttpConnection) {
        self.current
            .lock()
            .take_if(|current| Arc::ptr_eq(&current.activity, &connection.activity));
    }

    /// Starts establishing a new connection.
    fn open(&self, step_timeout: Duration) -> HttpConnection {
        let (sender, phase) = watch::channel(HttpConnectionPhase::Dialing);
        let activity = ConnectionActivity::new(self.limits, Instant::now());
        self.spawner.run(drive(
            self.dialer.clone(),
            step_timeout,
            self.spawner.clone(),
            sender,
            Arc::clone(&activity),
        ));
        HttpConnection { phase, activity }
    }

    /// Sends a query on `connection` and waits for its response.
    async fn query(
        &self,
        connection: &HttpConnection,
        question: &Question,
        edns: bool,
    ) -> Result<DohResponse, ExchangeStepError> {
        let _pending = connection.activity.on_query(Instant::now());
        let mut sender = connection.opened().await?;
        let request = self.request(question, edns)?;
        let sent = Instant::now();
        let response = sender.send_request(request).await.map_err(request_error)?;
        connection.activity.on_response(Some(sent), Instant::now());
        check(&response)?;
        let age = age(response.headers());
        let octets = read_body(response.into_body(), self.memory).await?;
        connection.activity.on_response(Some(sent), Instant::now());
        Ok(DohResponse { octets, age })
    }

    /// Builds the HTTP request for a query.
    fn request(
        &self,
        question: &Question,
        edns: bool,
    ) -> Result<Request<Full<Bytes>>, ExchangeStepError> {
        let mut query = Vec::with_capacity(512);
        let edns = edns.then_some(UDP_PAYLOAD);
        question.write_query(&mut query, ID, edns, UpstreamProtocol::Https);
        let request = Request::builder().header(header::ACCEPT, MEDIA_TYPE);
        let request = match self.method {
            DohMethod::Post => request
                .method(Method::POST)
                .uri(&self.uri)
                .header(header::CONTENT_TYPE, MEDIA_TYPE)
                .body(Full::from(query)),
            DohMethod::Get => request
                .method(Method::GET)
                .uri(format!("{}?dns={}", self.uri, base64url(&query)))
                .body(Full::default()),
        };
        request.map_err(|error| http_error(error.to_string()))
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

impl HttpConnection {
    /// Returns whether the connection can accept another query.
    fn is_usable(&self, now: Instant) -> bool {
        let closed = match &*self.phase.borrow() {
            HttpConnectionPhase::Dialing => false,
            HttpConnectionPhase::Open(sender) => sender.is_closed(),
            HttpConnectionPhase::Closed(_) => true,
        };
        !closed && self.activity.is_usable(now)
    }

    /// Waits until the connection accepts requests.
    async fn opened(&self) -> Result<http2::SendRequest<Full<Bytes>>, ExchangeStepError> {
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

impl<F> Executor<F> for TaskSpawner
where
    F: Future + Send + 'static,
    F::Output: Send,
{
    fn execute(&self, work: F) {
        self.run(work);
    }
}

/// Establishes a connection and drives it until it ends, expires, or its last handle is dropped.
async fn drive(
    dialer: UpstreamDialer,
    step_timeout: Duration,
    spawner: TaskSpawner,
    phase: watch::Sender<HttpConnectionPhase>,
    activity: Arc<ConnectionActivity>,
) {
    let connecting = async {
        let stream = dialer.dial_http(step_timeout).await?;
        http2::Builder::new(spawner)
            .initial_stream_window_size(STREAM_WINDOW)
            .initial_connection_window_size(CONNECTION_WINDOW)
            .handshake(TokioIo::new(stream))
            .await
            .map_err(|error| {
                ExchangeStepError::new(
                    UpstreamExchangeStep::Dial,
                    ExchangeErrorKind::Http(error_chain(&error).into()),
                )
            })
    };
    let error = match with_timeout(DIAL_TIMEOUT, connecting).await {
        Ok(Ok((sender, connection))) => {
            activity.on_open(Instant::now());
            phase.send_replace(HttpConnectionPhase::Open(sender));
            // A query that gets this error has not been sent.
            let declined =
                || ExchangeStepError::new(UpstreamExchangeStep::Read, ExchangeErrorKind::Declined);
            tokio::select! {
                result = connection => match result {
                    Ok(()) => declined(),
                    Err(error) => http_error(error_chain(&error)),
                },
                () = activity.wait_until_expired() => declined(),
                () = phase.closed() => return,
            }
        }
        Ok(Err(error)) | Err(error) => error,
    };
    phase.send_replace(HttpConnectionPhase::Closed(error));
}

/// Classifies the error of a request that got no response.
fn request_error(error: hyper::Error) -> ExchangeStepError {
    let cause = error
        .source()
        .and_then(|source| source.downcast_ref::<h2::Error>());
    // A request that is canceled, or meets a closing connection, has not been sent.
    if cause.is_some_and(is_declined) || error.is_canceled() || error.is_closed() {
        ExchangeStepError::new(UpstreamExchangeStep::Write, ExchangeErrorKind::Declined)
    } else if error.is_incomplete_message() {
        ExchangeStepError::new(UpstreamExchangeStep::Write, ExchangeErrorKind::Closed)
    } else {
        http_error(error_chain(&error))
    }
}

/// Returns whether the upstream did not process a request: its stream is above the last one in
/// GOAWAY, or was refused (RFC 9113 §6.8, §8.7).
fn is_declined(error: &h2::Error) -> bool {
    let is_orderly = error.is_go_away() && error.reason() == Some(h2::Reason::NO_ERROR);
    let is_refused = error.is_reset() && error.reason() == Some(h2::Reason::REFUSED_STREAM);
    error.is_remote() && (is_orderly || is_refused)
}

/// Formats an error with its chain of causes.
fn error_chain(error: &dyn Error) -> String {
    let mut text = error.to_string();
    let mut source = error.source();
    while let Some(cause) = source {
        text.push_str(": ");
        text.push_str(&cause.to_string());
        source = cause.source();
    }
    text
}
