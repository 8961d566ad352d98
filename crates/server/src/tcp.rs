//! TCP: accepting connections, and what comes before the first query on one: the header of a
//! proxy, then the TLS handshake.

mod frames;
mod messages;

use std::io;
use std::io::Cursor;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use portolan_certificates::ServerTls;
use portolan_problems::ProblemReporter;
use tokio::io::AsyncReadExt as _;
use tokio::net::TcpListener;
use tokio::net::TcpStream;
use tokio::time::sleep;
use tokio::time::timeout;
use tokio_rustls::LazyConfigAcceptor;
use tokio_rustls::rustls::server::Acceptor;

use crate::ListenScheme;
use crate::connection::ByteStream;
use crate::connection::ClientConnection;
use crate::connection::ListenerContext;
use crate::handshakes;
use crate::https;
use crate::problems;
use crate::proxyproto::ProxyCheck;

/// Accepts connections until told to stop.
pub(crate) async fn listen(listener: Arc<ListenerContext>, socket: std::net::TcpListener) {
    let reporter = ProblemReporter::new();
    let socket = match TcpListener::from_std(socket) {
        Ok(socket) => socket,
        Err(error) => {
            let problem = problems::listener_failed(listener.addr, "TCP", &error);
            reporter.raise_with(problem, |problem| {
                let (problem, hint) = (problem.kind.code, &problem.remedy);
                tracing::error!(%error, problem, hint, "cannot listen for TCP connections");
            });
            return listener.stop.cancelled().await;
        }
    };
    while let Some(accepted) = listener.stop.run_until_cancelled(socket.accept()).await {
        match accepted {
            Ok((stream, client)) => open(&listener, stream, client),
            Err(error) if is_connection_error(&error) => {}
            Err(error) => {
                // One connection that gets through is no sign of recovery.
                let problem = problems::cannot_accept(listener.addr, &error);
                reporter.raise(problem.with_lifetime(20 * ACCEPT_PAUSE));
                sleep(ACCEPT_PAUSE).await;
            }
        }
    }
}

/// Serves a new connection, in a task of its own.
fn open(listener: &Arc<ListenerContext>, stream: TcpStream, client: SocketAddr) {
    let Ok(local) = stream.local_addr() else {
        return;
    };
    // Answers are small and complete: waiting to fill a segment only
    // delays them.
    drop(stream.set_nodelay(true));
    let connection = ClientConnection::open(listener, client, local);
    listener.queries.tasks().spawn(serve(connection, stream));
}

/// Serves a client; `None` if it does not get as far as to ask. What plain connections do not
/// need is boxed, or each of them would have room for it.
async fn serve(mut connection: ClientConnection, stream: TcpStream) -> Option<()> {
    let (proxied_client, mut stream) = read_proxy_header(&connection, stream).await?;
    connection.admit(proxied_client);
    if let Some(tls) = &connection.settings.tls {
        let handshake = Box::pin(accept_tls(&connection, tls, stream));
        stream = connection.handshake(handshake).await?;
    }
    if connection.listener.addr.scheme == ListenScheme::Https {
        https::serve(connection, stream).await;
    } else {
        messages::serve(&connection, stream).await;
    }
    Some(())
}

/// The client that a proxy tells of, if any, and the stream behind its header. `None` if the
/// connection is to be closed.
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
                ProxyCheck::Accepted { length, client } => return Some((length, client)),
                ProxyCheck::Incomplete if stream.read_buf(&mut octets).await.ok()? > 0 => {}
                ProxyCheck::Incomplete | ProxyCheck::Refused => return None,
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

/// Makes the TLS handshake.
async fn accept_tls(
    connection: &ClientConnection,
    tls: &ServerTls,
    stream: Box<dyn ByteStream>,
) -> io::Result<Box<dyn ByteStream>> {
    let listener = &connection.listener;
    // A client that says nothing takes no place from others.
    let hello = LazyConfigAcceptor::new(Acceptor::default(), stream).await?;
    let config = tls.config(connection.local.ip(), listener.addr.scheme.alpn_protocols());
    let handshake = async { hello.into_stream(config).await };
    let mut stream = listener
        .handshakes
        .run(connection.client.ip(), handshake)
        .await?;
    stream.get_mut().1.set_buffer_limit(Some(TLS_BUFFER_LIMIT));
    Ok(Box::new(stream))
}

/// Whether an accept error concerns just the connection that was not opened.
fn is_connection_error(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::ConnectionAborted
            | io::ErrorKind::ConnectionReset
            | io::ErrorKind::Interrupted
            | io::ErrorKind::WouldBlock
    )
}

/// How long to wait after the kernel refused a connection for want of
/// descriptors or memory; at once it would refuse again.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Most octets that TLS holds back for a slow client. No other bound counts them.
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
