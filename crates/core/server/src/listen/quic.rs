//! DNS over QUIC (RFC 9250): the endpoint of a listener, and its connections.

pub mod setup;
mod socket;
mod stream;

use std::io;
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::Duration;

use portolan_corefile::key::ServerBlockScheme;
use portolan_problems::ProblemReporter;
use quinn::crypto::rustls::QuicServerConfig;
use quinn::{Endpoint, EndpointConfig, Incoming, ServerConfig, TokioRuntime, TransportConfig};
use tokio::time::timeout;
use tokio_util::task::TaskTracker;

use self::socket::ProxyAwareSocket;
use self::stream::DoqErrorCode;
use crate::ListenerSettings;
use crate::listen::address::alpn_protocols;
use crate::listen::connection::{ClientConnection, ListenerContext};
use crate::listen::problems;

/// Accepts QUIC connections until the listener is stopped.
pub(crate) async fn listen(listener: Arc<ListenerContext>, socket: Arc<UdpSocket>) {
    if let Err(error) = accept_all(&listener, &socket).await {
        let reporter = ProblemReporter::new();
        reporter.raise(problems::listener_failed(listener.addr, "QUIC", &error));
        listener.stop.cancelled().await;
    }
}

/// Opens the endpoint, and serves each connection in a task of its own.
async fn accept_all(listener: &Arc<ListenerContext>, socket: &Arc<UdpSocket>) -> io::Result<()> {
    let bound = socket.local_addr()?;
    let socket = Arc::new(ProxyAwareSocket::new(socket, Arc::clone(listener))?);
    let mut config =
        ServerConfig::with_crypto(crypto(listener.routing.load().settings(), bound.ip())?);
    config
        .max_incoming(MAX_INCOMING)
        .incoming_buffer_size_total(MAX_INCOMING_OCTETS)
        // Access rules depend on the client's address, so it must not change.
        .migration(false);
    let endpoint = Endpoint::new_with_abstract_socket(
        EndpointConfig::default(),
        Some(config.clone()),
        Arc::clone(&socket) as _,
        Arc::new(TokioRuntime),
    )?;
    let connections = TaskTracker::new();
    while let Some(Some(incoming)) = listener.stop.run_until_cancelled(endpoint.accept()).await {
        // RFC 9000 §8.1.2: validate the address first, so that a forged one takes no connection
        // slot and costs no signature.
        if !incoming.remote_address_validated() {
            drop(incoming.retry());
            continue;
        }
        let sender = incoming.remote_address();
        let local = SocketAddr::new(
            incoming.local_ip().unwrap_or_else(|| bound.ip()),
            bound.port(),
        );
        let mut connection = ClientConnection::open(listener, sender, local);
        connection.admit(socket.client_of(sender));
        connections.spawn(serve(
            Arc::new(connection),
            Box::new(incoming),
            config.clone(),
        ));
    }
    connections.close();
    connections.wait().await;
    endpoint.close(DoqErrorCode::NoError.into(), b"");
    drop(timeout(LINGER, endpoint.wait_idle()).await);
    Ok(())
}

/// Answers the streams of a connection until the client disconnects or is idle for too long.
async fn serve(
    connection: Arc<ClientConnection>,
    incoming: Box<Incoming>,
    mut config: ServerConfig,
) {
    let handshake = Box::pin(async {
        config.crypto = crypto(&connection.settings, connection.local.ip())?;
        config.transport = Arc::new(transport(&connection));
        Ok(incoming.accept_with(Arc::new(config))?.await?)
    });
    let handshake = connection
        .listener
        .handshakes
        .run(connection.client.ip(), handshake);
    let Some(quic) = connection.handshake(handshake).await else {
        return;
    };
    let streams = TaskTracker::new();
    let accepting = async {
        loop {
            match timeout(connection.limits.idle, quic.accept_bi()).await {
                Ok(Ok(stream)) => {
                    streams.spawn(stream::serve(Arc::clone(&connection), quic.clone(), stream));
                }
                // A transfer may take longer.
                Err(_) if !streams.is_empty() => {}
                Ok(Err(_)) | Err(_) => return,
            }
        }
    };
    connection.close.run_until_cancelled(accepting).await;
    streams.close();
    connection.finish(streams.wait()).await;
    let is_evicted = connection.close.is_cancelled() && !connection.listener.stop.is_cancelled();
    let code = if is_evicted {
        DoqErrorCode::ExcessiveLoad
    } else {
        DoqErrorCode::NoError
    };
    quic.close(code.into(), b"");
}

/// Returns the TLS configuration for a client that connected to the local `address`.
fn crypto(settings: &ListenerSettings, address: IpAddr) -> io::Result<Arc<QuicServerConfig>> {
    let tls = settings
        .tls
        .as_ref()
        .ok_or_else(|| io::Error::other("QUIC requires TLS"))?;
    let crypto = tls
        .config(address, alpn_protocols(ServerBlockScheme::Quic))
        .try_into();
    crypto.map(Arc::new).map_err(io::Error::other)
}

/// Returns the QUIC transport configuration with this server's limits.
fn transport(connection: &ClientConnection) -> TransportConfig {
    let streams = connection
        .settings
        .max_streams
        .map_or(DEFAULT_MAX_STREAMS, NonZeroU32::get);
    let mut transport = TransportConfig::default();
    transport
        .max_concurrent_bidi_streams(streams.into())
        .max_concurrent_uni_streams(0_u8.into())
        .max_idle_timeout(connection.limits.idle.try_into().ok())
        .receive_window(RECEIVE_WINDOW.into())
        .send_window(SEND_WINDOW)
        .datagram_receive_buffer_size(None)
        // DNS messages are small, so MTU probes would be most of the traffic.
        .mtu_discovery_config(None);
    transport
}

/// The maximum number of connections waiting for their handshake to start.
const MAX_INCOMING: usize = 256;

/// The maximum number of octets buffered for all connections that wait for their handshake.
const MAX_INCOMING_OCTETS: u64 = 1 << 20;

/// The default limit on concurrent streams of one connection.
const DEFAULT_MAX_STREAMS: u32 = 256;

/// The number of octets that a client may send before the server reads them.
const RECEIVE_WINDOW: u32 = 16 << 10;

/// The maximum number of sent octets that a client has not acknowledged.
const SEND_WINDOW: u64 = 128 << 10;

/// The maximum time that a stopping listener waits for its last packets to be sent.
const LINGER: Duration = Duration::from_millis(100);
