//! TCP connections to a host with several addresses, through hyper-util's connector.

use std::error::Error as _;
use std::future::{Ready, ready};
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::task::{Context, Poll};
use std::time::Duration;

use hyper::Uri;
use hyper_util::client::legacy::connect::HttpConnector;
use tokio::net::TcpStream;
use tower_service::Service;

/// A service that returns a stored value once. It passes resolved addresses or an open connection
/// to a connector of hyper-util, which expects a service that produces them.
#[derive(Clone)]
pub(crate) struct Prepared<T>(pub(crate) Option<T>);

/// The least time that one address gets, which lets the kernel repeat a lost SYN.
const MIN_TIME_PER_ADDRESS: Duration = Duration::from_secs(2);

/// The time without a sign of the peer after which a connection fails. A peer that loses power does
/// not close its connections, so a reader of events would otherwise wait forever.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(40);

/// The idle time before the first keepalive probe (RFC 9293 §3.8.4).
const KEEPALIVE_IDLE: Duration = Duration::from_secs(20);

const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(5);

/// Connects to one of `addresses`, and turns Nagle's algorithm off. The connection fails once the
/// peer has been silent for [`SILENCE_TIMEOUT`].
///
/// IPv6 is tried first, and IPv4 joins the race 300 ms later (RFC 8305). The addresses of one
/// family are tried in order, and share `time_limit`. Many addresses can take longer than that, so
/// the caller must apply a timeout.
///
/// # Errors
///
/// Fails if no address accepts the connection.
pub async fn connect_tcp(
    mut addresses: Vec<SocketAddr>,
    time_limit: Duration,
) -> io::Result<TcpStream> {
    addresses.sort_by_key(SocketAddr::is_ipv4);
    let v6 = addresses.partition_point(SocketAddr::is_ipv6);
    let turns = u32::try_from(v6.max(addresses.len() - v6)).unwrap_or(u32::MAX);
    let mut connector = HttpConnector::new_with_resolver(Prepared(Some(addresses.into_iter())));
    connector.set_connect_timeout(Some(time_limit.max(MIN_TIME_PER_ADDRESS * turns)));
    connector.set_nodelay(true);
    connector.set_keepalive(Some(KEEPALIVE_IDLE));
    connector.set_keepalive_interval(Some(KEEPALIVE_INTERVAL));
    // This timeout overrides the count of keepalive probes.
    connector.set_tcp_user_timeout(Some(SILENCE_TIMEOUT));
    // Without a port in the URI, the connector uses the ports of the addresses.
    let error = match connector.call(Uri::from_static("http://server")).await {
        Ok(stream) => return Ok(stream.into_inner()),
        Err(error) => error,
    };
    // Callers suggest a fix based on the OS error. The connector exposes it only by reference, so
    // it is rebuilt here.
    let cause = error.source().and_then(|it| it.downcast_ref::<io::Error>());
    Err(match cause.map(|it| (it.raw_os_error(), it.kind())) {
        Some((Some(code), _)) => io::Error::from_raw_os_error(code),
        Some((None, ErrorKind::TimedOut)) => {
            io::Error::new(ErrorKind::TimedOut, "connect timed out")
        }
        _ => io::Error::other(error),
    })
}

impl<T, Request> Service<Request> for Prepared<T> {
    type Response = T;
    type Error = io::Error;
    type Future = Ready<io::Result<T>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _: Request) -> Self::Future {
        ready(self.0.take().ok_or_else(|| ErrorKind::NotConnected.into()))
    }
}

#[cfg(test)]
mod tests {
    use tokio::net::{TcpListener, TcpSocket};

    use super::*;

    #[tokio::test]
    async fn an_idle_connection_is_probed_and_fails_within_45_seconds() {
        use rustix::net::sockopt;

        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let stream = connect_tcp(vec![listener.local_addr().unwrap()], Duration::from_mins(1))
            .await
            .unwrap();
        let limit = Duration::from_millis(sockopt::tcp_user_timeout(&stream).unwrap().into());
        assert!(sockopt::socket_keepalive(&stream).unwrap());
        assert!(sockopt::tcp_keepidle(&stream).unwrap() < limit);
        assert!(limit + sockopt::tcp_keepintvl(&stream).unwrap() <= Duration::from_secs(45));
    }

    #[tokio::test]
    async fn a_silent_address_leaves_time_for_the_next() {
        // Linux drops connection attempts while the queue of a listener is full.
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let full = socket.listen(0).unwrap();
        let silent = full.local_addr().unwrap();
        let _queued = TcpStream::connect(silent).await.unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let working = listener.local_addr().unwrap();

        let stream = connect_tcp(vec![silent, working], Duration::from_secs(4))
            .await
            .unwrap();
        assert_eq!(stream.peer_addr().unwrap(), working);
        assert!(stream.nodelay().unwrap());
    }
}
