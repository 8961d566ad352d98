//! A listener and its connections.

use std::collections::VecDeque;
use std::io::{self, ErrorKind};
use std::net::{IpAddr, SocketAddr};
use std::pin::pin;
use std::time::Duration;

use axum::Router;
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
use tokio_util::sync::CancellationToken;
use tracing::{debug, warn};

use super::CLOSE_GRACE;
use super::streams::StreamLimiter;

/// Accepts connections and serves them.
///
/// At most [`MAX_CONNECTIONS`] are open: a further one takes the place of the
/// oldest, so that clients that hold connections keep nobody out. Those with a stream
/// are meant to last, and few: they stay.
pub(super) struct AcceptLoop {
    /// Where connections come from.
    listener: ListenSocket,
    /// What is served now.
    router: watch::Receiver<Router>,
    /// Ends the listener.
    stop: CancellationToken,
    /// The connections, to wait for.
    connections: JoinSet<()>,
    /// The connections, oldest first.
    by_age: VecDeque<(AbortHandle, StreamLimiter)>,
    /// The streams of all.
    streams: StreamLimiter,
}

/// Where connections come from.
pub(super) enum ListenSocket {
    /// A port.
    Tcp(TcpListener),
    /// A socket of this host.
    Unix(UnixListener),
}

/// A connection.
enum AcceptedStream {
    /// To a port.
    Tcp(TcpStream),
    /// To a socket of this host.
    Unix(UnixStream),
}

/// The addresses of both ends of a connection, if it has any: one to a socket of this host
/// has none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct ConnectionInfo {
    /// That of the client.
    pub(super) peer: Option<IpAddr>,
    /// The one that it speaks to.
    pub(super) local: Option<IpAddr>,
    /// The user at the other end of a socket of this host.
    pub(super) user: Option<u32>,
}

/// Where a client is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ClientLocation {
    /// On this host.
    Local,
    /// Anywhere else.
    Remote,
}

// === impl Client ===

impl ClientLocation {
    /// Where the other end of a connection to a port is: here if it has a loopback
    /// address, or the address that it speaks to.
    fn from_connection(info: ConnectionInfo) -> Self {
        match (info.peer, info.local) {
            (Some(peer), Some(local)) => Self::from_addresses(peer, local),
            _ => Self::Remote,
        }
    }

    /// Where it is by the addresses of both ends.
    fn from_addresses(peer: IpAddr, local: IpAddr) -> Self {
        let (peer, local) = (peer.to_canonical(), local.to_canonical());
        if peer.is_loopback() || peer == local {
            Self::Local
        } else {
            Self::Remote
        }
    }
}

// === impl Source ===

impl ListenSocket {
    /// The next connection. Cancel safe.
    async fn accept(&self) -> io::Result<AcceptedStream> {
        Ok(match self {
            Self::Tcp(listener) => AcceptedStream::Tcp(listener.accept().await?.0),
            Self::Unix(listener) => AcceptedStream::Unix(listener.accept().await?.0),
        })
    }
}

// === impl Ends ===

impl ConnectionInfo {
    /// Those of a connection to a port.
    fn from_tcp(stream: &TcpStream) -> Self {
        let canonical = |addr: SocketAddr| addr.ip().to_canonical();
        Self {
            peer: stream.peer_addr().ok().map(canonical),
            local: stream.local_addr().ok().map(canonical),
            user: None,
        }
    }

    /// Those of a connection to a socket of this host.
    fn from_unix(stream: &UnixStream) -> Self {
        Self {
            user: stream.peer_cred().ok().map(|credentials| credentials.uid()),
            ..Self::default()
        }
    }

    /// Whether the client is root, or the user that this process runs as.
    pub(super) fn is_owner(self) -> bool {
        let own = rustix::process::geteuid().as_raw();
        self.user.is_some_and(|user| user == 0 || user == own)
    }
}

// === impl Listener ===

impl AcceptLoop {
    /// A listener that serves until `stop`.
    pub(super) fn new(
        listener: ListenSocket,
        router: watch::Receiver<Router>,
        stop: CancellationToken,
    ) -> Self {
        let (connections, by_age) = (JoinSet::new(), VecDeque::new());
        Self {
            streams: StreamLimiter::new(stop.clone()),
            listener,
            router,
            stop,
            connections,
            by_age,
        }
    }

    /// Serves until told to stop, then lets requests finish for a while.
    pub(super) async fn run(mut self) {
        loop {
            tokio::select! {
                biased;
                () = self.stop.cancelled() => break,
                Some(_) = self.connections.join_next() => self.forget_finished(),
                accepted = self.listener.accept() => match accepted {
                    Ok(stream) => self.open(stream),
                    // The client has gone before it was accepted.
                    Err(error) if error.kind() == ErrorKind::ConnectionAborted => {}
                    Err(error) => {
                        // No descriptors are left, most likely: trying again at
                        // once would only burn the processor.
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
        // What has not finished by then is cut off.
        let _ = time::timeout(CLOSE_GRACE, finished).await;
    }

    /// Starts serving a connection.
    fn open(&mut self, stream: AcceptedStream) {
        while self.by_age.len() >= MAX_CONNECTIONS {
            let oldest = self.by_age.iter().position(|(_, it)| !it.is_open());
            if let Some((oldest, _)) = self.by_age.remove(oldest.unwrap_or(0)) {
                oldest.abort();
            }
        }
        let (router, stop) = (self.router.clone(), self.stop.clone());
        let connections = &mut self.connections;
        let streams = self.streams.for_connection();
        let known = |client, info| (client, info, streams.clone());
        let connection = match stream {
            AcceptedStream::Tcp(stream) => {
                // It may fail on a connection that has ended already.
                let _ = SockRef::from(&stream).set_tcp_user_timeout(Some(SEND_TIMEOUT));
                let info = ConnectionInfo::from_tcp(&stream);
                connections.spawn(serve(
                    stream,
                    known(ClientLocation::from_connection(info), info),
                    router,
                    stop,
                ))
            }
            // Who reaches it is in the network of this very host.
            AcceptedStream::Unix(stream) => {
                let known = known(ClientLocation::Local, ConnectionInfo::from_unix(&stream));
                connections.spawn(serve(stream, known, router, stop))
            }
        };
        self.by_age.push_back((connection, streams));
    }

    /// Drops the handles of connections that have ended.
    fn forget_finished(&mut self) {
        self.by_age
            .retain(|(connection, _)| !connection.is_finished());
    }
}

/// Serves one connection until it ends or `stop` lets it finish its request. Routes see what
/// is known of it.
async fn serve(
    stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    (client, info, streams): (ClientLocation, ConnectionInfo, StreamLimiter),
    router: watch::Receiver<Router>,
    stop: CancellationToken,
) {
    // Each request sees the routes of its time, on a connection of any age.
    let service = service_fn(move |mut request: Request<Incoming>| {
        request.extensions_mut().insert(client);
        request.extensions_mut().insert(info);
        request.extensions_mut().insert(streams.clone());
        let current = router.borrow().clone();
        TowerToHyperService::new(current).call(request)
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

/// Connections of one listener that are open at a time.
pub(super) const MAX_CONNECTIONS: usize = 64;

/// How long a client may take over the head of a request, and how long a
/// connection may be idle between two.
pub(super) const HEADER_TIMEOUT: Duration = Duration::from_secs(5);

/// How long a client may leave what it is sent untouched, before it counts as gone.
const SEND_TIMEOUT: Duration = Duration::from_secs(30);

/// Header fields of a request.
const MAX_HEADERS: usize = 64;

/// Octets of a request that are held at a time; a longer head is refused. The
/// body of a request is never read by a handler.
const BUFFER_BYTES: usize = 16 << 10;

/// The pause after a connection could not be accepted.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(250);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_is_local_on_loopback_or_the_same_address() {
        for (peer, local, expected) in [
            ("127.0.0.1", "127.0.0.1", ClientLocation::Local),
            ("127.0.0.9", "127.0.0.1", ClientLocation::Local),
            ("::1", "::1", ClientLocation::Local),
            (
                "::ffff:127.0.0.1",
                "::ffff:127.0.0.1",
                ClientLocation::Local,
            ),
            ("192.0.2.1", "192.0.2.1", ClientLocation::Local),
            (
                "::ffff:192.0.2.1",
                "::ffff:192.0.2.1",
                ClientLocation::Local,
            ),
            ("192.0.2.2", "192.0.2.1", ClientLocation::Remote),
            ("172.17.0.1", "172.17.0.2", ClientLocation::Remote),
            (
                "::ffff:192.0.2.2",
                "::ffff:192.0.2.1",
                ClientLocation::Remote,
            ),
            ("2001:db8::2", "2001:db8::1", ClientLocation::Remote),
        ] {
            let (peer, local) = (peer.parse().unwrap(), local.parse().unwrap());
            assert_eq!(
                ClientLocation::from_addresses(peer, local),
                expected,
                "{peer} at {local}"
            );
        }
    }
}
