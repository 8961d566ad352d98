//! DNS over HTTPS (RFC 8484): serves one connection with HTTP/2 or HTTP/1.1, whichever the client
//! uses.

mod activity;
mod exchange;
mod executor;
pub(crate) mod request;
pub mod setup;

use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Poll, ready};
use std::time::{Duration, Instant};

use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use hyper_util::server::conn::auto::Builder;
use parking_lot::Mutex;
use tokio::time::{sleep, sleep_until};
use tokio_util::io::InspectReader;

use self::activity::HttpActivity;
use crate::clock::now;
use crate::listen::connection::{ByteStream, ClientConnection};

/// An HTTP connection and the activity that determines its timeouts.
struct HttpSession {
    connection: ClientConnection,
    activity: Mutex<HttpActivity>,
}

/// An RAII guard that counts a request as in progress until it is dropped.
struct HttpRequestGuard(Arc<HttpSession>);

/// Answers DNS over HTTPS requests on one connection until the client disconnects or times out.
pub(crate) fn serve(
    connection: ClientConnection,
    stream: impl ByteStream + 'static,
) -> Pin<Box<dyn Future<Output = ()> + Send>> {
    Box::pin(run(connection, stream))
}

async fn run(connection: ClientConnection, stream: impl ByteStream + 'static) {
    let session = Arc::new(HttpSession {
        connection,
        activity: Mutex::new(HttpActivity::new(now())),
    });
    let reading = Arc::clone(&session);
    let stream = InspectReader::new(stream, move |octets| {
        reading.activity.lock().read(octets, now());
    });
    let answering = Arc::clone(&session);
    let service = service_fn(move |request| {
        let open = HttpRequestGuard::begin(&answering);
        let request = exchange::read_head(&answering.connection, request);
        async move {
            let connection = &open.0.connection;
            let result = exchange::answer(connection, request).await;
            Ok::<_, !>(exchange::respond(connection, result))
        }
    });
    let builder = builder();
    let mut http = pin!(builder.serve_connection(TokioIo::new(stream), service));
    let connection = &session.connection;
    tokio::select! {
        // Poll the connection first, because its progress moves the deadline.
        biased;
        _ = &mut http => return,
        () = session.expired() => {
            if session.activity.lock().has_partial_head() || connection.unsent() > 0 {
                return;
            }
        }
        () = connection.close.cancelled() => {}
    }
    http.as_mut().graceful_shutdown();
    tokio::select! {
        () = connection.finish(http) => {}
        () = session.drained() => {}
    }
}

impl HttpSession {
    /// Waits until the connection times out.
    async fn expired(&self) {
        let mut timer = pin!(sleep_until(self.deadline().into()));
        poll_fn(|context| {
            let deadline = self.deadline().into();
            // Every request postpones the deadline, so a later deadline resets the timer only when
            // it fires.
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

    /// Waits until all requests are answered and sent. This is needed because a sleeping phone
    /// never acknowledges GOAWAY.
    async fn drained(&self) {
        loop {
            sleep(LINGER).await;
            if !self.activity.lock().is_answering() && self.connection.unsent() == 0 {
                return;
            }
        }
    }

    /// Returns the time at which the connection is closed unless there is more activity.
    fn deadline(&self) -> Instant {
        let connection = &self.connection;
        self.activity
            .lock()
            .deadline(&connection.limits, connection.unsent() > 0, now())
    }
}

impl HttpRequestGuard {
    fn begin(session: &Arc<HttpSession>) -> Self {
        session.activity.lock().begin();
        Self(Arc::clone(session))
    }
}

impl Drop for HttpRequestGuard {
    fn drop(&mut self) {
        self.0.activity.lock().end(now());
    }
}

/// Returns an HTTP connection builder with this server's limits.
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

/// The maximum size of a request's head, in octets.
const MAX_HEAD: u16 = 16 << 10;

/// The maximum number of concurrent requests on one connection.
const MAX_STREAMS: u32 = 100;

/// The HTTP/2 flow-control window, in octets.
const WINDOW: u32 = 64 << 10;

/// The maximum number of streams that may be reset before they are accepted (CVE-2023-44487).
const MAX_RESETS: usize = 20;

/// The time allowed for requests that are already in transit when GOAWAY is sent.
const LINGER: Duration = Duration::from_millis(250);
