//! Events for whoever stays on the line (server-sent events).

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use axum::http::header::RETRY_AFTER;
use axum::http::{HeaderName, HeaderValue, StatusCode};
use axum::response::sse::{self, KeepAlive, Sse};
use axum::response::{IntoResponse as _, Response};
use futures_util::stream;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio_util::sync::CancellationToken;

use super::route::{StreamEvent, problem};

/// The streams of a listener, as one of its connections sees them.
#[derive(Clone, Debug)]
pub(super) struct StreamLimiter {
    /// Places for further ones.
    permits: Arc<Semaphore>,
    /// Whether the connection has one just now.
    is_open: Arc<AtomicBool>,
    /// Ends them.
    stop: CancellationToken,
}

/// A stream that is open, until it is dropped.
struct EventStream {
    /// What there is to tell.
    events: mpsc::Receiver<StreamEvent>,
    /// Its connection has a stream.
    streams: StreamLimiter,
    /// Its place.
    _permit: OwnedSemaphorePermit,
}

// === impl Streams ===

impl StreamLimiter {
    /// None yet, for a listener that ends with `stop`.
    pub(super) fn new(stop: CancellationToken) -> Self {
        Self {
            permits: Arc::new(Semaphore::new(MAX_STREAMS)),
            is_open: Arc::default(),
            stop,
        }
    }

    /// The same for another connection.
    pub(super) fn for_connection(&self) -> Self {
        Self {
            is_open: Arc::default(),
            ..self.clone()
        }
    }

    /// Whether the connection has a stream, and so is meant to last.
    pub(super) fn is_open(&self) -> bool {
        self.is_open.load(Ordering::Relaxed)
    }

    /// Sends events for as long as there are any and the client listens, if there is a place.
    pub(super) fn open(&self, events: mpsc::Receiver<StreamEvent>) -> Response {
        let Ok(permit) = Arc::clone(&self.permits).try_acquire_owned() else {
            let detail = format!("the limit of {MAX_STREAMS} streaming clients has been reached");
            let mut refused = problem(StatusCode::SERVICE_UNAVAILABLE, &detail, None);
            let fields = refused.headers_mut();
            fields.insert(RETRY_AFTER, HeaderValue::from_static("10"));
            return refused;
        };
        self.is_open.store(true, Ordering::Relaxed);
        let open_stream = EventStream {
            events,
            streams: self.clone(),
            _permit: permit,
        };
        let events = stream::unfold(open_stream, async |mut open_stream| {
            let event = open_stream.next().await?;
            Some((Ok::<_, Infallible>(event), open_stream))
        });
        let keep_alive = KeepAlive::new().interval(KEEP_ALIVE_INTERVAL);
        let mut response = Sse::new(events).keep_alive(keep_alive).into_response();
        response.headers_mut().insert(UNBUFFERED.0, UNBUFFERED.1);
        response
    }
}

// === impl Line ===

impl EventStream {
    /// The next event; none at the end.
    async fn next(&mut self) -> Option<sse::Event> {
        let stop = &self.streams.stop;
        let event = stop.run_until_cancelled(self.events.recv()).await??;
        let message = sse::Event::default().event(event.kind);
        let message = match event.id {
            Some(id) => message.id(id.to_string()),
            None => message,
        };
        Some(message.data(crate::escape::json(&event.data)))
    }
}

impl Drop for EventStream {
    fn drop(&mut self) {
        self.streams.is_open.store(false, Ordering::Relaxed);
    }
}

/// Streams of one listener that are open at a time.
pub(super) const MAX_STREAMS: usize = 16;

/// How long nothing is sent at most: less than proxies wait.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(15);

/// Tells nginx to pass events on at once.
const UNBUFFERED: (HeaderName, HeaderValue) = (
    HeaderName::from_static("x-accel-buffering"),
    HeaderValue::from_static("no"),
);
