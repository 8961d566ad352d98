//! Server-sent event streams, with a limit per listener.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use axum::http::header::RETRY_AFTER;
use axum::http::{HeaderName, HeaderValue, StatusCode};
use axum::response::sse::{
    KeepAlive, Sse, {self},
};
use axum::response::{IntoResponse as _, Response};
use futures_util::stream;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio_util::sync::CancellationToken;

use crate::credentials::AccessPeriod;
use crate::route::{ServerSentEvent, problem};

/// One connection's handle to the listener-wide limit on open server-sent event streams.
#[derive(Clone, Debug)]
pub(crate) struct EventStreamLimiter {
    /// The permits for streams, shared by all connections of the listener.
    permits: Arc<Semaphore>,
    /// Whether this connection is currently serving a server-sent event stream.
    is_open: Arc<AtomicBool>,
    stop: CancellationToken,
}

/// An open server-sent event stream, which holds a permit until it is dropped.
struct EventStream {
    events: mpsc::Receiver<ServerSentEvent>,
    /// The connection's limiter, whose `is_open` is cleared on drop.
    streams: EventStreamLimiter,
    /// The period for which the client is authorized.
    period: AccessPeriod,
    _permit: OwnedSemaphorePermit,
}

impl EventStreamLimiter {
    /// Creates the limiter of a listener. Its streams end when `stop` is cancelled.
    pub(crate) fn new(stop: CancellationToken) -> Self {
        Self {
            permits: Arc::new(Semaphore::new(MAX_STREAMS)),
            is_open: Arc::default(),
            stop,
        }
    }

    /// Returns a handle for a new connection, which shares the permits.
    pub(crate) fn for_connection(&self) -> Self {
        Self {
            is_open: Arc::default(),
            ..self.clone()
        }
    }

    /// Returns whether the connection is serving a server-sent event stream, and is therefore
    /// long-lived.
    pub(crate) fn is_open(&self) -> bool {
        self.is_open.load(Ordering::Relaxed)
    }

    /// Returns a response that streams `events` until they end, `period` ends or the client
    /// disconnects, or 503 if no permit is free.
    pub(crate) fn open(
        &self,
        events: mpsc::Receiver<ServerSentEvent>,
        period: AccessPeriod,
    ) -> Response {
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
            period,
            _permit: permit,
        };
        let events = stream::unfold(open_stream, async |mut open_stream| {
            let event = open_stream.next().await?;
            Some((Ok::<_, !>(event), open_stream))
        });
        let keep_alive = KeepAlive::new().interval(KEEP_ALIVE_INTERVAL);
        let mut response = Sse::new(events).keep_alive(keep_alive).into_response();
        response.headers_mut().insert(UNBUFFERED.0, UNBUFFERED.1);
        response
    }
}

impl EventStream {
    /// Returns the next event, or `None` at the end of the stream or at shutdown.
    async fn next(&mut self) -> Option<sse::Event> {
        let event = tokio::select! {
            biased;
            () = self.streams.stop.cancelled() => None,
            () = self.period.ended() => None,
            event = self.events.recv() => event,
        }?;
        let message = sse::Event::default().event(event.kind);
        let message = match event.id {
            Some(id) => message.id(id.to_string()),
            None => message,
        };
        Some(message.data(portolan_telemetry::escape::json(&event.data)))
    }
}

impl Drop for EventStream {
    fn drop(&mut self) {
        self.streams.is_open.store(false, Ordering::Relaxed);
    }
}

/// Maximum number of open server-sent event streams per listener.
pub(crate) const MAX_STREAMS: usize = 16;

/// The interval of keep-alive comments, shorter than the idle timeout of proxies.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(15);

/// The header that makes nginx forward events without buffering.
const UNBUFFERED: (HeaderName, HeaderValue) = (
    HeaderName::from_static("x-accel-buffering"),
    HeaderValue::from_static("no"),
);
