//! TCP listeners: accepts connections, then handles the PROXY protocol header and the TLS handshake
//! that precede the first query.

mod frames;
mod messages;

use std::io;
use std::io::Cursor;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use portolan_certificates::ServerTls;
use portolan_corefile::key::ServerBlockScheme;
use portolan_problems::ProblemReporter;
use socket2::SockRef;
use tokio::io::AsyncReadExt as _;
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};
use tokio_rustls::LazyConfigAcceptor;
use tokio_rustls::rustls::server::Acceptor;

use crate::listen::address::alpn_protocols;
use crate::listen::connection::{ByteStream, ClientConnection, ListenerContext};
use crate::listen::proxyproto::ProxyHeaderVerdict;
use crate::listen::{handshakes, https, problems};

/// Accepts TCP connections until the listener is stopped.
pub(crate) async fn listen(listener: Arc<ListenerContext>, socket: std::net::TcpListener) {
    // Answers are small and complete: waiting to fill a segment only delays them. Connections inherit the option.
    drop(SockRef::from(&socket).set_tcp_nodelay(true));
    let reporter = ProblemReporter::new();
    let socket = match TcpListener::from_std(socket) {
        Ok(socket) => socket,
        Err(error) => {
            let problem = problems::listener_failed(listener.addr, "TCP", &error);
            reporter.raise_with(problem, |problem| {
                tracing::error!(
                    %error,
                    problem = problem.kind.code,
                    hint = problem.remedy,
                    "cannot listen for TCP connections"
                );
            });
            return listener.stop.cancelled().await;
        }
    };
    while let Some(accepted) = listener.stop.run_until_cancelled(socket.accept()).await {
        match accepted {
            Ok((stream, client)) => spawn_connection(&listener, stream, client),
            Err(error) if is_connection_error(&error) => {}
            Err(error) => {
                // One accepted connection does not prove recovery, so the problem expires by time
                // instead.
                let problem = problems::cannot_accept(listener.addr, &error);
                reporter.raise(problem.with_lifetime(20 * ACCEPT_PAUSE));
                sleep(ACCEPT_PAUSE).await;
            }
        }
    }
}

/// Registers a new connection and spawns the task that serves it.
fn spawn_connection(listener: &Arc<ListenerContext>, stream: TcpStream, client: SocketAddr) {
    let Ok(local) = stream.local_addr() else {
        return;
    };
    let connection = ClientConnection::open(listener, client, local);
    listener.queries.tasks().spawn(serve(connection, stream));
}

/// Serves one connection. Returns `None` if it fails before the first query. State that plain
/// connections do not need is boxed, because it would enlarge the future of every connection.
async fn serve(mut connection: ClientConnection, stream: TcpStream) -> Option<()> {
    let (proxied_client, mut stream) = read_proxy_header(&connection, stream).await?;
    connection.admit(proxied_client);
    if let Some(tls) = &connection.settings.tls {
        let handshake = Box::pin(accept_tls(&connection, tls, stream));
        stream = connection.handshake(handshake).await?;
    }
    if connection.listener.addr.scheme == ServerBlockScheme::Https {
        https::serve(connection, stream).await;
    } else {
        messages::serve(&connection, stream).await;
    }
    Some(())
}

/// Reads an optional PROXY protocol header. Returns the client address in it and the rest of the
/// stream, or `None` if the connection must be closed.
async fn read_proxy_header(
    connection: &ClientConnection,
    mut stream: TcpStream,
) -> Option<(Option<SocketAddr>, Box<dyn ByteStream>)> {
    let Some(proxies) = &connection.settings.proxies else {
        return Some((None, Box::new(stream)));
    };
    let families = &connection.listener.shared.families;
    let mut octets = Vec::new();
    let header_timeout = match connection.settings.tls {
        Some(_) => handshakes::HANDSHAKE_TIMEOUT,
        None => connection.limits.idle,
    };
    let reading = timeout(header_timeout, async {
        loop {
            match proxies.check(connection.client.ip(), &octets, families) {
                ProxyHeaderVerdict::Accepted { length, client } => return Some((length, client)),
                ProxyHeaderVerdict::Incomplete if stream.read_buf(&mut octets).await.ok()? > 0 => {}
                ProxyHeaderVerdict::Incomplete | ProxyHeaderVerdict::Refused => return None,
            }
        }
    });
    let (length, client) = connection
        .close
        .run_until_cancelled(reading)
        .await?
        .ok()??;
    let (reader, writer) = stream.into_split();
    let reader = Cursor::new(octets.split_off(length)).chain(reader);
    Some((client, Box::new(tokio::io::join(reader, writer))))
}

/// Performs the TLS handshake and returns the encrypted stream.
async fn accept_tls(
    connection: &ClientConnection,
    tls: &ServerTls,
    stream: Box<dyn ByteStream>,
) -> io::Result<Box<dyn ByteStream>> {
    let listener = &connection.listener;
    // Wait for the `ClientHello` first, so that a silent client takes no handshake permit.
    let hello = LazyConfigAcceptor::new(Acceptor::default(), stream).await?;
    let config = tls.config(connection.local.ip(), alpn_protocols(listener.addr.scheme));
    let handshake = async { hello.into_stream(config).await };
    let mut stream = listener
        .handshakes
        .run(connection.client.ip(), handshake)
        .await?;
    stream.get_mut().1.set_buffer_limit(Some(TLS_BUFFER_LIMIT));
    Ok(Box::new(stream))
}

/// Returns whether an accept error affects only one connection rather than the listener.
fn is_connection_error(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::ConnectionAborted
            | io::ErrorKind::ConnectionReset
            | io::ErrorKind::Interrupted
            | io::ErrorKind::WouldBlock
    )
}

/// The pause after `accept` fails for lack of descriptors or memory. An immediate retry would fail
/// again.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// The maximum number of octets that TLS buffers for a slow client. No other limit covers them.
const TLS_BUFFER_LIMIT: usize = 8 << 10;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_of_one_connection_do_not_make_the_listener_wait() {
        assert!(is_connection_error(
            &io::ErrorKind::ConnectionAborted.into()
        ));
        assert!(!is_connection_error(&io::Error::from_raw_os_error(24)));
    }
}
