//! The accept loop of an admin listener, and the serving of its connections.

use std::collections::VecDeque;
use std::io::{
    ErrorKind, {self},
};
use std::pin::pin;
use std::time::Duration;

use axum::Router;
use futures_util::FutureExt as _;
use hyper::Request;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::{Service as _, service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use socket2::SockRef;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream, UnixListener, UnixStream};
use tokio::sync::watch;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time;
use tokio_rustls::TlsAcceptor;
use tokio_util::io::{InspectReader, InspectWriter};
use tokio_util::sync::CancellationToken;
use tracing::{debug, warn};

use crate::CLOSE_GRACE;
use crate::access::AdminTlsConfig;
use crate::activity::ConnectionActivity;
use crate::peer::AdminConnectionInfo;
use crate::streams::EventStreamLimiter;

/// The accept loop of one admin listener.
///
/// At most [`MAX_CONNECTIONS`] are open. A new connection evicts the one that has been idle longest,
/// so that clients holding connections cannot lock others out. Connections with a request or an event
/// stream go last.
pub(crate) struct AcceptLoop {
    listener: ListenSocket,
    /// The current routes.
    router: watch::Receiver<Router>,
    tls: AdminTlsConfig,
    stop: CancellationToken,
    /// The connection tasks.
    connections: JoinSet<()>,
    /// The open connections, oldest first.
    by_age: VecDeque<(AbortHandle, ConnectionState)>,
    /// The limiter on server-sent event streams, shared by all connections of the listener.
    streams: EventStreamLimiter,
}

/// The state that a connection shares with the accept loop.
#[derive(Clone)]
struct ConnectionState {
    streams: EventStreamLimiter,
    activity: ConnectionActivity,
}

/// A listening socket of the admin server.
pub(crate) enum ListenSocket {
    Tcp(TcpListener),
    /// The abstract socket, which every container in the host's network can reach.
    Abstract(UnixListener),
    /// The socket file, which only those who share its file system can reach.
    File(UnixListener),
}

/// An accepted connection.
enum AcceptedStream {
    Tcp(TcpStream),
    Unix(UnixStream, AdminConnectionInfo),
}

impl ListenSocket {
    /// Accepts the next connection. Cancel safe.
    async fn accept(&self) -> io::Result<AcceptedStream> {
        Ok(match self {
            Self::Tcp(listener) => AcceptedStream::Tcp(listener.accept().await?.0),
            // The user ID says nothing here, because each container has a root of its own.
            Self::Abstract(listener) => {
                AcceptedStream::Unix(listener.accept().await?.0, AdminConnectionInfo::default())
            }
            Self::File(listener) => {
                let (stream, _) = listener.accept().await?;
                let info = AdminConnectionInfo::from_socket_file(&stream);
                AcceptedStream::Unix(stream, info)
            }
        })
    }
}

impl AcceptLoop {
    /// Creates an accept loop that runs until `stop` is cancelled.
    pub(crate) fn new(
        listener: ListenSocket,
        router: watch::Receiver<Router>,
        tls: AdminTlsConfig,
        stop: CancellationToken,
    ) -> Self {
        Self {
            streams: EventStreamLimiter::new(stop.clone()),
            listener,
            router,
            tls,
            stop,
            connections: JoinSet::new(),
            by_age: VecDeque::new(),
        }
    }

    /// Serves connections until cancelled, then gives running requests `CLOSE_GRACE` to finish.
    pub(crate) async fn run(mut self) {
        loop {
            tokio::select! {
                biased;
                () = self.stop.cancelled() => break,
                Some(_) = self.connections.join_next() => self.forget_finished(),
                accepted = self.listener.accept() => match accepted {
                    Ok(stream) => self.open(stream),
                    // The client disconnected before it was accepted.
                    Err(error) if error.kind() == ErrorKind::ConnectionAborted => {}
                    Err(error) => {
                        // Most likely there are no descriptors left, and retrying at once would
                        // only burn CPU.
                        warn!(target: "plugin", %error, "cannot accept an admin connection");
                        time::sleep(ACCEPT_BACKOFF).await;
                    }
                },
            }
        }
        let Self {
            listener,
            mut connections,
            ..
        } = self;
        drop(listener);
        let finished = async { while connections.join_next().await.is_some() {} };
        // Connections that are still open after the timeout are aborted.
        let _ = time::timeout(CLOSE_GRACE, finished).await;
    }

    /// Starts serving a connection.
    fn open(&mut self, stream: AcceptedStream) {
        if self.by_age.len() >= MAX_CONNECTIONS {
            self.evict_one();
        }
        let router = self.router.clone();
        let stop = self.stop.clone();
        let connections = &mut self.connections;
        let state = ConnectionState {
            streams: self.streams.for_connection(),
            activity: ConnectionActivity::default(),
        };
        let connection = match stream {
            AcceptedStream::Tcp(stream) => {
                // It may fail on a connection that has ended already.
                let _ = SockRef::from(&stream).set_tcp_user_timeout(Some(SEND_TIMEOUT));
                let info = AdminConnectionInfo::from_tcp(&stream);
                let known = (info, state.clone());
                match info.local.and_then(|local| (self.tls)(local)) {
                    Some(config) => connections.spawn(serve_with_tls(
                        stream,
                        config.into(),
                        known,
                        router,
                        stop,
                    )),
                    None => connections.spawn(serve(stream, known, router, stop)),
                }
            }
            AcceptedStream::Unix(stream, info) => {
                connections.spawn(serve(stream, (info, state.clone()), router, stop))
            }
        };
        self.by_age.push_back((connection, state));
    }

    fn evict_one(&mut self) {
        let least_active = self
            .by_age
            .iter()
            .take(MAX_CONNECTIONS - SPARED_NEW_CONNECTIONS)
            .enumerate()
            .min_by_key(|(_, (_, state))| (state.streams.is_open(), state.activity.rank()))
            .map(|(index, _)| index);
        if let Some((connection, _)) = least_active.and_then(|index| self.by_age.remove(index)) {
            connection.abort();
        }
    }

    /// Drops the handles of connections that have ended.
    fn forget_finished(&mut self) {
        self.by_age
            .retain(|(connection, _)| !connection.is_finished());
    }
}

/// Serves a connection over TLS if the client starts a handshake. Health checks and metrics
/// collectors keep using plain HTTP on the same port.
async fn serve_with_tls(
    stream: TcpStream,
    acceptor: TlsAcceptor,
    known: (AdminConnectionInfo, ConnectionState),
    router: watch::Receiver<Router>,
    stop: CancellationToken,
) {
    /// The content type of a TLS record with a handshake message (RFC 8446 §5.1).
    const HANDSHAKE: u8 = 22;

    let mut first = [0];
    let peeked = time::timeout(HEADER_TIMEOUT, stream.peek(&mut first));
    let Some(Ok(Ok(_))) = stop.run_until_cancelled(peeked).await else {
        return;
    };
    if first != [HANDSHAKE] {
        return serve(stream, known, router, stop).await;
    }
    let accepted = time::timeout(HEADER_TIMEOUT, acceptor.accept(stream)).await;
    match accepted.map_err(io::Error::from).flatten() {
        Ok(stream) => serve(stream, known, router, stop).await,
        Err(error) => debug!(target: "plugin", %error, "an admin connection failed"),
    }
}

/// Serves one connection until it ends, or until `stop` shuts it down gracefully. The connection's
/// details are added to each request as extensions.
async fn serve(
    stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    (info, state): (AdminConnectionInfo, ConnectionState),
    router: watch::Receiver<Router>,
    stop: CancellationToken,
) {
    let stream = InspectReader::new(stream, state.activity.observer());
    let stream = InspectWriter::new(stream, state.activity.observer());
    // Each request uses the current routes, however old its connection is.
    let service = service_fn(move |mut request: Request<Incoming>| {
        request.extensions_mut().insert(info);
        request.extensions_mut().insert(state.streams.clone());
        let current = router.borrow().clone();
        let activity = state.activity.clone();
        activity.set_has_request(true);
        TowerToHyperService::new(current)
            .call(request)
            .inspect(move |_| activity.set_has_request(false))
    });
    let connection = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(HEADER_TIMEOUT)
        .max_headers(MAX_HEADERS)
        .max_buf_size(BUFFER_BYTES)
        .serve_connection(TokioIo::new(stream), service);
    let mut connection = pin!(connection);
    let outcome = tokio::select! {
        outcome = connection.as_mut() => outcome,
        () = stop.cancelled() => {
            connection.as_mut().graceful_shutdown();
            connection.await
        }
    };
    if let Err(error) = outcome {
        debug!(target: "plugin", %error, "an admin connection failed");
    }
}

/// Maximum number of open connections per listener.
pub(crate) const MAX_CONNECTIONS: usize = 64;

/// The number of the newest connections that are never evicted. They look idle until their first
/// request has been read, and one of them may be a health check.
const SPARED_NEW_CONNECTIONS: usize = 16;

/// Timeout for reading the request headers, and the idle timeout between requests.
pub(crate) const HEADER_TIMEOUT: Duration = Duration::from_secs(5);

/// The time that sent data may stay unacknowledged before the connection is dropped
/// (`TCP_USER_TIMEOUT`).
const SEND_TIMEOUT: Duration = Duration::from_secs(30);

/// Maximum number of header fields in a request.
const MAX_HEADERS: usize = 64;

/// The read buffer size in bytes, which also limits the size of the request headers.
const BUFFER_BYTES: usize = 16 << 10;

/// The pause after a connection could not be accepted.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(250);
