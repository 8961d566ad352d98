//! One query and its response over HTTPS (RFC 8484), on one HTTP/2
//! connection.
//!
//! HTTP carries many requests on a connection and tells them apart itself, so
//! there is one connection to an upstream. It is made when the first query
//! comes, given up when it falls silent or is idle for a while, and made anew
//! for the next query. An upstream that has had enough of it says which queries
//! it has not taken; they go on the next one. Redirections are not followed and
//! cookies not kept.

mod message;

use std::error::Error;
use std::sync::Arc;
use std::sync::Mutex;
use std::sync::MutexGuard;
use std::sync::PoisonError;
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use http_body_util::Full;
use hyper::Method;
use hyper::Request;
use hyper::client::conn::http2;
use hyper::header;
use hyper::rt::Executor;
use hyper_util::rt::TokioIo;
use portolan_proto::Rcode;
use tokio::sync::watch;
use tokio::time::Instant;
use tokio::time::timeout_at;
use tokio_rustls::rustls::pki_types::ServerName;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::DohMethod;
use crate::Question;
use crate::question::UpstreamHop;
use crate::question::response_rcode;
use crate::upstream::error::ExchangeError;
use crate::upstream::error::ExchangeErrorKind;
use crate::upstream::error::ExchangeStep;
use crate::upstream::error::StepError;
use crate::upstream::exchange::ExchangeResponse;
use crate::upstream::exchange::UDP_PAYLOAD;
use crate::upstream::stream::connection::DIAL_TIMEOUT;
use crate::upstream::stream::connection::SILENCE_TIMEOUT;
use crate::upstream::stream::connections::ConnectionLimits;
use crate::upstream::stream::dial::UpstreamDialer;
use crate::upstream::stream::https::message::MEDIA_TYPE;
use crate::upstream::stream::https::message::age;
use crate::upstream::stream::https::message::base64url;
use crate::upstream::stream::https::message::check;
use crate::upstream::stream::https::message::http_error;
use crate::upstream::stream::https::message::read_body;
use crate::upstream::stream::https::message::uri;
use crate::upstream::stream::large_responses::LARGE_RESPONSES;
use crate::upstream::stream::large_responses::ResponseMemoryBudget;
use crate::upstream::stream::tcp::read;

/// Most connections that may decline one query.
const MAX_DECLINED: u32 = 4;

/// Octets of a response that are taken before there is memory for it, and those
/// of all responses on one connection.
const STREAM_WINDOW: u32 = 16 << 10;
const CONNECTION_WINDOW: u32 = 4 << 20;

/// The id of every message: equal queries are equal requests (RFC 8484 §4.1).
/// What tells them apart is the stream of HTTP/2.
const ID: u16 = 0;

/// How one upstream is asked over HTTPS.
#[derive(Debug)]
pub(crate) struct HttpsTransport {
    /// Makes connections.
    dialer: UpstreamDialer,
    /// Whether queries are sent by GET or POST.
    method: DohMethod,
    /// The URI that queries are sent to.
    uri: String,
    /// Bounds of the connection.
    limits: ConnectionLimits,
    /// The connection, if there is one.
    current: Mutex<Option<HttpConnection>>,
    /// Where connections run.
    spawner: TaskSpawner,
    /// The memory that large responses share.
    memory: &'static ResponseMemoryBudget,
}

/// A connection, or one that is being made. Cloning shares it.
#[derive(Clone, Debug)]
struct HttpConnection {
    /// Phase of the connection. The connection is closed when every clone is
    /// gone.
    phase: watch::Receiver<HttpConnectionPhase>,
    /// How the connection is used.
    usage: Arc<Mutex<ConnectionUsage>>,
    /// When the connection was begun.
    created: Instant,
}

/// Phases in the life of a connection.
#[derive(Clone, Debug)]
enum HttpConnectionPhase {
    /// It is being made.
    Dialing,
    /// It takes requests.
    Open(http2::SendRequest<Full<Bytes>>),
    /// It is closed, for this reason.
    Closed(StepError),
}

/// How a connection is used.
#[derive(Debug)]
struct ConnectionUsage {
    /// Queries that wait for a response.
    waiting: usize,
    /// Since when a query has waited while the upstream was silent.
    silent_since: Option<Instant>,
    /// When a query or a response last went through.
    used: Instant,
}

/// A response that was read.
struct DohResponse {
    /// The message.
    octets: Vec<u8>,
    /// For how many seconds HTTP caches had it.
    age: u32,
}

/// A query that waits on a connection.
struct PendingRequestGuard(Arc<Mutex<ConnectionUsage>>);

/// Runs the tasks of connections.
#[derive(Clone, Debug)]
struct TaskSpawner {
    /// Where they run.
    tracker: TaskTracker,
    /// Ends them.
    token: CancellationToken,
}

// === impl HttpsTransport ===

impl HttpsTransport {
    /// Nothing is connected yet.
    pub(crate) fn new(
        dialer: UpstreamDialer,
        server_name: &ServerName<'_>,
        method: DohMethod,
        limits: ConnectionLimits,
        tracker: TaskTracker,
        token: CancellationToken,
    ) -> Self {
        Self {
            uri: uri(server_name, dialer.link.peer.port()),
            dialer,
            method,
            limits,
            current: Mutex::default(),
            spawner: TaskSpawner { tracker, token },
            memory: &LARGE_RESPONSES,
        }
    }

    /// Asks a question and waits for its response until `deadline`. Boxed, as
    /// every query to any upstream has room for what it awaits.
    pub(crate) fn exchange<'a>(
        &'a self,
        question: &'a Question,
        edns: bool,
        deadline: Instant,
    ) -> BoxFuture<'a, Result<ExchangeResponse, ExchangeError>> {
        self.exchange_unboxed(question, edns, deadline).boxed()
    }

    /// Does what [`Self::exchange`] does, not boxed.
    async fn exchange_unboxed(
        &self,
        question: &Question,
        edns: bool,
        deadline: Instant,
    ) -> Result<ExchangeResponse, ExchangeError> {
        let mut is_repeated = false;
        let mut declined = 0;
        loop {
            let (connection, reused) = self.choose(Instant::now());
            let pending = self.query(&connection, question, edns);
            let result = match timeout_at(deadline, pending).await {
                Ok(result) => result.and_then(|DohResponse { octets, age }| {
                    let mut message = read(octets, question, ID, edns)?;
                    // RFC 8484 §5.1: the time in caches is over.
                    message.map_ttls(|ttl| ttl.saturating_sub(age));
                    Ok(message)
                }),
                Err(_) => Err(StepError::new(
                    connection.step(),
                    ExchangeErrorKind::Timeout,
                )),
            };
            match result {
                Ok(message) => return Ok(ExchangeResponse { message, reused }),
                Err(error)
                    if matches!(error.cause, ExchangeErrorKind::Declined)
                        && declined < MAX_DECLINED =>
                {
                    declined += 1;
                    self.retire(&connection);
                }
                // The upstream closed it just now: another one may do.
                Err(error) if reused && !is_repeated && error.is_connection_lost() => {
                    is_repeated = true;
                }
                Err(error) => return Err(self.error(error)),
            }
        }
    }

    /// Sends a query on a new connection and waits until `deadline` for any
    /// response to it. A connection that works takes the place of the one
    /// there is.
    pub(crate) async fn probe(
        &self,
        question: &Question,
        deadline: Instant,
    ) -> Result<Rcode, ExchangeError> {
        let connection = self.open();
        let pending = self.query(&connection, question, false);
        let error = match timeout_at(deadline, pending).await {
            Ok(Ok(response)) => match response_rcode(&response.octets, ID) {
                Some(rcode) => {
                    *self.current() = Some(connection);
                    return Ok(rcode);
                }
                None => StepError::new(ExchangeStep::Read, ExchangeErrorKind::Mismatch),
            },
            Ok(Err(error)) => error,
            Err(_) => StepError::new(connection.step(), ExchangeErrorKind::Timeout),
        };
        Err(self.error(error))
    }

    /// The connection that the next query takes, and whether it is there.
    fn choose(&self, now: Instant) -> (HttpConnection, bool) {
        let mut current = self.current();
        if let Some(connection) = current.as_ref()
            && connection.is_usable(&self.limits, now)
        {
            let open = matches!(*connection.phase.borrow(), HttpConnectionPhase::Open(_));
            return (connection.clone(), open);
        }
        let connection = self.open();
        *current = Some(connection.clone());
        (connection, false)
    }

    /// Gives a connection no other query.
    fn retire(&self, connection: &HttpConnection) {
        let is_it = |current: &mut HttpConnection| Arc::ptr_eq(&current.usage, &connection.usage);
        self.current().take_if(is_it);
    }

    /// Begins a connection.
    fn open(&self) -> HttpConnection {
        let (sender, phase) = watch::channel(HttpConnectionPhase::Dialing);
        let now = Instant::now();
        let usage = Arc::new(Mutex::new(ConnectionUsage {
            waiting: 0,
            silent_since: None,
            used: now,
        }));
        let connection = HttpConnection {
            phase,
            usage: Arc::clone(&usage),
            created: now,
        };
        let (dialer, spawner) = (self.dialer.clone(), self.spawner.clone());
        self.spawner
            .run(drive(dialer, spawner, sender, usage, self.limits.expire));
        connection
    }

    /// Puts a question and waits for its response.
    async fn query(
        &self,
        connection: &HttpConnection,
        question: &Question,
        edns: bool,
    ) -> Result<DohResponse, StepError> {
        let waiting = PendingRequestGuard::begin(&connection.usage);
        let mut sender = connection.opened().await?;
        let request = self.request(question, edns)?;
        let response = sender.send_request(request).await.map_err(request_error)?;
        waiting.on_response();
        check(&response)?;
        let age = age(response.headers());
        let octets = read_body(response.into_body(), self.memory).await?;
        waiting.on_response();
        Ok(DohResponse { octets, age })
    }

    /// The request for a question.
    fn request(&self, question: &Question, edns: bool) -> Result<Request<Full<Bytes>>, StepError> {
        let mut query = Vec::with_capacity(512);
        let edns = edns.then_some(UDP_PAYLOAD);
        question.write_query(&mut query, ID, edns, UpstreamHop::Https);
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

    /// An error of this transport.
    fn error(&self, error: StepError) -> ExchangeError {
        ExchangeError {
            step: error.step,
            network: "https",
            local: None,
            peer: self.dialer.link.peer,
            cause: error.cause,
        }
    }

    /// The connection, if there is one.
    fn current(&self) -> MutexGuard<'_, Option<HttpConnection>> {
        self.current.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

// === impl HttpConnection ===

impl HttpConnection {
    /// Whether it can take another query.
    fn is_usable(&self, limits: &ConnectionLimits, now: Instant) -> bool {
        let young = limits
            .max_age
            .is_none_or(|age| now.saturating_duration_since(self.created) < age);
        let closed = match &*self.phase.borrow() {
            HttpConnectionPhase::Dialing => false,
            HttpConnectionPhase::Open(sender) => sender.is_closed(),
            HttpConnectionPhase::Closed(_) => true,
        };
        let usage = lock(&self.usage);
        let speaks = usage
            .silent_since
            .is_none_or(|since| now.saturating_duration_since(since) < SILENCE_TIMEOUT);
        young && !closed && speaks
    }

    /// Waits until it takes requests.
    async fn opened(&self) -> Result<http2::SendRequest<Full<Bytes>>, StepError> {
        let mut phase = self.phase.clone();
        let phase = phase
            .wait_for(|phase| !matches!(phase, HttpConnectionPhase::Dialing))
            .await
            .map_err(|_| StepError::new(ExchangeStep::Dial, ExchangeErrorKind::Closed))?
            .clone();
        match phase {
            HttpConnectionPhase::Open(sender) => Ok(sender),
            HttpConnectionPhase::Closed(error) => Err(error),
            HttpConnectionPhase::Dialing => Err(StepError::new(
                ExchangeStep::Dial,
                ExchangeErrorKind::Closed,
            )),
        }
    }

    /// At which step a query is that gets no response.
    fn step(&self) -> ExchangeStep {
        match *self.phase.borrow() {
            HttpConnectionPhase::Dialing => ExchangeStep::Dial,
            HttpConnectionPhase::Open(_) | HttpConnectionPhase::Closed(_) => ExchangeStep::Read,
        }
    }
}

// === impl Waiting ===

impl PendingRequestGuard {
    /// Counts a query for as long as it waits.
    fn begin(usage: &Arc<Mutex<ConnectionUsage>>) -> Self {
        let mut held = lock(usage);
        let now = Instant::now();
        held.waiting += 1;
        held.used = now;
        held.silent_since.get_or_insert(now);
        Self(Arc::clone(usage))
    }

    /// Notes that the upstream responded.
    fn on_response(&self) {
        let mut usage = lock(&self.0);
        let now = Instant::now();
        usage.used = now;
        usage.silent_since = (usage.waiting > 1).then_some(now);
    }
}

impl Drop for PendingRequestGuard {
    fn drop(&mut self) {
        lock(&self.0).waiting -= 1;
    }
}

// === impl Spawner ===

impl TaskSpawner {
    /// Runs a task until it is done or the stanza ends.
    fn run(&self, work: impl Future<Output = ()> + Send + 'static) {
        let token = self.token.clone();
        self.tracker.spawn(async move {
            tokio::select! {
                () = token.cancelled() => {}
                () = work => {}
            }
        });
    }
}

impl<F> Executor<F> for TaskSpawner
where
    F: Future + Send + 'static,
    F::Output: Send,
{
    fn execute(&self, work: F) {
        self.run(async move {
            work.await;
        });
    }
}

/// Makes a connection and drives it until it ends, is idle for a while, or
/// nobody holds it any more.
async fn drive(
    dialer: UpstreamDialer,
    spawner: TaskSpawner,
    phase: watch::Sender<HttpConnectionPhase>,
    usage: Arc<Mutex<ConnectionUsage>>,
    expire: Duration,
) {
    let connecting = async {
        let stream = dialer.dial_http().await?;
        http2::Builder::new(spawner)
            .initial_stream_window_size(STREAM_WINDOW)
            .initial_connection_window_size(CONNECTION_WINDOW)
            .handshake(TokioIo::new(stream))
            .await
            .map_err(|error| {
                StepError::new(
                    ExchangeStep::Dial,
                    ExchangeErrorKind::Http(error_chain(&error).into()),
                )
            })
    };
    let error = match tokio::time::timeout(DIAL_TIMEOUT, connecting).await {
        Ok(Ok((sender, connection))) => {
            phase.send_replace(HttpConnectionPhase::Open(sender));
            tokio::select! {
                // A query that meets this fault has not been sent.
                result = connection => result.err().map_or_else(
                    || StepError::new(ExchangeStep::Read, ExchangeErrorKind::Declined),
                    |error| http_error(error_chain(&error)),
                ),
                () = idle(&usage, expire) => StepError::new(ExchangeStep::Read, ExchangeErrorKind::Declined),
                () = phase.closed() => return,
            }
        }
        Ok(Err(error)) => error,
        Err(_) => StepError::new(ExchangeStep::Dial, ExchangeErrorKind::Timeout),
    };
    phase.send_replace(HttpConnectionPhase::Closed(error));
}

/// Waits until there was nothing to do for a while.
async fn idle(usage: &Mutex<ConnectionUsage>, expire: Duration) {
    loop {
        let due = {
            let usage = lock(usage);
            match usage.waiting {
                0 if usage.used.elapsed() >= expire => return,
                0 => usage.used + expire,
                _ => Instant::now() + expire,
            }
        };
        tokio::time::sleep_until(due).await;
    }
}

/// How a connection is used.
fn lock(usage: &Mutex<ConnectionUsage>) -> MutexGuard<'_, ConnectionUsage> {
    usage.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The fault of a request without a response.
fn request_error(error: hyper::Error) -> StepError {
    let cause = error.source().and_then(|it| it.downcast_ref::<h2::Error>());
    // A request that is canceled, or meets a connection that ends, has not been
    // sent.
    if cause.is_some_and(is_declined) || error.is_canceled() || error.is_closed() {
        StepError::new(ExchangeStep::Write, ExchangeErrorKind::Declined)
    } else if error.is_incomplete_message() {
        StepError::new(ExchangeStep::Write, ExchangeErrorKind::Closed)
    } else {
        http_error(error_chain(&error))
    }
}

/// Whether the upstream has not processed a request: it is above the last one
/// that GOAWAY names, or refused (RFC 9113 §6.8, §8.7).
fn is_declined(error: &h2::Error) -> bool {
    let is_orderly = error.is_go_away() && error.reason() == Some(h2::Reason::NO_ERROR);
    let is_refused = error.is_reset() && error.reason() == Some(h2::Reason::REFUSED_STREAM);
    error.is_remote() && (is_orderly || is_refused)
}

/// An error with its causes.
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
