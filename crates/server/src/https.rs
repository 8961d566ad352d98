//! DNS over HTTPS (RFC 8484): a connection of HTTP/2 or HTTP/1.1, whichever the client speaks.

mod activity;
mod exchange;
mod executor;
pub(crate) mod request;

use std::convert::Infallible;
use std::future::poll_fn;
use std::pin::Pin;
use std::pin::pin;
use std::sync::Arc;
use std::sync::Mutex;
use std::sync::MutexGuard;
use std::sync::PoisonError;
use std::task::Poll;
use std::task::ready;
use std::time::Duration;
use std::time::Instant;

use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use hyper_util::server::conn::auto::Builder;
use tokio::time::sleep;
use tokio::time::sleep_until;
use tokio_util::io::InspectReader;

use self::activity::HttpActivity;
use crate::clock::now;
use crate::connection::ByteStream;
use crate::connection::ClientConnection;

/// A connection of HTTP.
struct HttpSession {
    /// The connection.
    connection: ClientConnection,
    /// What has happened on it.
    activity: Mutex<HttpActivity>,
}

/// A request, which counts as open until it is dropped.
struct OpenRequest(Arc<HttpSession>);

/// Answers requests until the client is done, silent or slow.
pub(crate) fn serve(
    connection: ClientConnection,
    stream: impl ByteStream + 'static,
) -> Pin<Box<dyn Future<Output = ()> + Send>> {
    Box::pin(run(connection, stream))
}

/// What [`serve`] boxes.
async fn run(connection: ClientConnection, stream: impl ByteStream + 'static) {
    let session = Arc::new(HttpSession {
        connection,
        activity: Mutex::new(HttpActivity::new(now())),
    });
    let reading = Arc::clone(&session);
    let stream = InspectReader::new(stream, move |octets| reading.activity().read(octets, now()));
    let answering = Arc::clone(&session);
    let service = service_fn(move |request| {
        let open = OpenRequest::begin(&answering);
        async move { Ok::<_, Infallible>(exchange::respond(&open.0.connection, request).await) }
    });
    let builder = builder();
    let mut http = pin!(builder.serve_connection(TokioIo::new(stream), service));
    let connection = &session.connection;
    tokio::select! {
        // The deadline follows what the connection has just done.
        biased;
        _ = &mut http => return,
        () = session.expired() => if session.activity().has_partial_head() || connection.unsent() > 0 {
            return;
        },
        () = connection.close.cancelled() => {}
    }
    http.as_mut().graceful_shutdown();
    tokio::select! {
        () = connection.finish(http) => {}
        () = session.drained() => {}
    }
}

// === impl Session ===

impl HttpSession {
    /// Waits until the connection has taken too long.
    async fn expired(&self) {
        let mut timer = pin!(sleep_until(self.deadline().into()));
        poll_fn(|context| {
            let deadline = self.deadline().into();
            // A deadline that is put off, as by each request, costs no new timer until it fires.
            if deadline < timer.deadline() {
                timer.as_mut().reset(deadline);
            }
            loop {
                ready!(timer.as_mut().poll(context));
                if deadline <= timer.deadline() {
                    return Poll::Ready(());
                }
                timer.as_mut().reset(deadline);
            }
        })
        .await;
    }

    /// Waits until nothing is left to answer. A phone that sleeps acknowledges no GOAWAY.
    async fn drained(&self) {
        loop {
            sleep(LINGER).await;
            if !self.activity().is_answering() && self.connection.unsent() == 0 {
                return;
            }
        }
    }

    /// When the connection is closed unless something happens.
    fn deadline(&self) -> Instant {
        let connection = &self.connection;
        self.activity()
            .deadline(&connection.limits, connection.unsent() > 0, now())
    }

    /// What has happened. A panic elsewhere leaves it as good as it was.
    fn activity(&self) -> MutexGuard<'_, HttpActivity> {
        self.activity.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

// === impl OpenRequest ===

impl OpenRequest {
    /// Counts one.
    fn begin(session: &Arc<HttpSession>) -> Self {
        session.activity().begin();
        Self(Arc::clone(session))
    }
}

impl Drop for OpenRequest {
    fn drop(&mut self) {
        self.0.activity().end(now());
    }
}

/// HTTP within our bounds.
fn builder() -> Builder<executor::EagerExecutor> {
    let mut builder = Builder::new(executor::EagerExecutor);
    builder.http1().max_buf_size(MAX_HEAD.into());
    builder
        .http2()
        .max_concurrent_streams(MAX_STREAMS)
        .max_header_list_size(MAX_HEAD.into())
        .initial_connection_window_size(WINDOW)
        .initial_stream_window_size(WINDOW)
        .max_pending_accept_reset_streams(MAX_RESETS);
    builder
}

/// Most octets of the head of a request.
const MAX_HEAD: u16 = 16 << 10;

/// Most requests of a connection at a time.
const MAX_STREAMS: u32 = 100;

/// Octets that a client may send before they are read.
const WINDOW: u32 = 64 << 10;

/// Most streams that are reset before they are looked at (CVE-2023-44487).
const MAX_RESETS: usize = 20;

/// How long requests may still be on their way when a GOAWAY is sent.
const LINGER: Duration = Duration::from_millis(250);
