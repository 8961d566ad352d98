//! The socket transport for memberlist.
//!
//! It replaces the memberlist-net crate, which cannot filter peers, and which treats an unroutable
//! host as a local failure, so that the host is never suspected.

use std::borrow::Cow;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwapOption;
use bytes::Bytes;
use memberlist::agnostic::tokio::TokioRuntime;
use memberlist_core::transport::resolver::socket_addr::SocketAddrResolver;
use memberlist_core::transport::{
    Packet, PacketProducer, PacketSubscriber, StreamProducer, StreamSubscriber,
    Transport as MemberlistTransport, TransportError, packet_stream, promised_stream,
};
use memberlist_proto::Payload;
use socket2::{Domain, Protocol, SockAddr, Socket, Type};
use tokio::net::{TcpListener, TcpSocket, UdpSocket};
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::gate::GossipAdmissionGate;
use super::guard::GossipConnection;

/// The memberlist transport, with UDP and TCP on one port.
pub(super) struct GossipTransport {
    id: Arc<str>,
    bound: SocketAddr,
    /// The address at which others reach us.
    advertise: SocketAddr,
    /// The maximum number of octets that memberlist may put into a datagram.
    max_packet: usize,
    gate: Arc<GossipAdmissionGate>,
    /// The UDP socket, or `None` after shutdown.
    datagrams: ArcSwapOption<UdpSocket>,
    /// Received datagrams.
    packets: PacketSubscriber<SocketAddr, Instant>,
    /// Accepted connections.
    streams: StreamSubscriber<SocketAddr, GossipConnection>,
    /// Stops the listener tasks.
    stop: CancellationToken,
    tasks: TaskTracker,
}

/// The configuration of the gossip transport.
pub(super) struct GossipTransportOptions {
    pub(super) id: Arc<str>,
    pub(super) bind: SocketAddr,
    /// The address at which others reach us. Port 0 means the bound port.
    pub(super) advertise: SocketAddr,
    /// The maximum number of octets that memberlist may put into a datagram.
    pub(super) max_packet: usize,
    pub(super) gate: Arc<GossipAdmissionGate>,
}

/// An error of the gossip transport.
#[derive(Debug, thiserror::Error)]
pub(super) enum GossipTransportError {
    #[error(transparent)]
    Io(#[from] io::Error),
    /// The address is outside the allowed networks.
    #[error("{0} is outside cluster_networks")]
    Network(IpAddr),
    /// An error message from memberlist.
    #[error("{0}")]
    Custom(Cow<'static, str>),
}

/// The capacity of the queue of received datagrams.
const MAX_QUEUED_PACKETS: usize = 1_024;

/// The size of the receive buffer. Datagrams that fill it are not ours and are dropped.
const MAX_DATAGRAM: usize = 4_096;

/// The requested size of the kernel's UDP receive buffer.
const RECEIVE_BUFFER: usize = 2 << 20;

/// The TCP listen backlog.
const BACKLOG: u32 = 128;

/// The delay after a socket error, so that a persistent one does not spin a core.
const ERROR_DELAY: Duration = Duration::from_millis(50);

/// The number of attempts to find a port that is free for both TCP and UDP.
const MAX_BIND_ATTEMPTS: usize = 16;

impl MemberlistTransport for GossipTransport {
    type Error = GossipTransportError;
    type Id = Arc<str>;
    type Address = SocketAddr;
    type ResolvedAddress = SocketAddr;
    type Resolver = SocketAddrResolver<TokioRuntime>;
    type Connection = GossipConnection;
    type Runtime = TokioRuntime;
    type Options = GossipTransportOptions;

    async fn new(options: GossipTransportOptions) -> Result<Self, GossipTransportError> {
        let (listener, datagrams) = bind(options.bind)?;
        let bound = listener.local_addr()?;
        let mut advertise = options.advertise;
        if advertise.port() == 0 {
            advertise.set_port(bound.port());
        }
        let datagrams = Arc::new(datagrams);
        let (packet_tx, packets) = packet_stream::<Self>(MAX_QUEUED_PACKETS);
        let (stream_tx, streams) = promised_stream::<Self>();
        let stop = CancellationToken::new();
        let tasks = TaskTracker::new();
        let gate = &options.gate;
        let accepting = accept(listener, Arc::clone(gate), stream_tx);
        let receiving = receive(Arc::clone(&datagrams), Arc::clone(gate), packet_tx);
        tasks.spawn(stop.clone().run_until_cancelled_owned(accepting));
        tasks.spawn(stop.clone().run_until_cancelled_owned(receiving));
        tasks.close();
        Ok(Self {
            id: options.id,
            bound,
            advertise,
            max_packet: options.max_packet,
            gate: options.gate,
            datagrams: ArcSwapOption::new(Some(datagrams)),
            packets,
            streams,
            stop,
            tasks,
        })
    }

    async fn resolve(&self, address: &SocketAddr) -> Result<SocketAddr, GossipTransportError> {
        Ok(*address)
    }

    fn local_id(&self) -> &Arc<str> {
        &self.id
    }

    fn local_address(&self) -> &SocketAddr {
        &self.bound
    }

    fn advertise_address(&self) -> &SocketAddr {
        &self.advertise
    }

    fn max_packet_size(&self) -> usize {
        self.max_packet
    }

    fn header_overhead(&self) -> usize {
        0
    }

    fn blocked_address(&self, address: &SocketAddr) -> Result<(), GossipTransportError> {
        if self.gate.allows(address.ip()) {
            Ok(())
        } else {
            Err(GossipTransportError::Network(address.ip()))
        }
    }

    async fn send_to(
        &self,
        address: &SocketAddr,
        payload: Payload,
    ) -> Result<(usize, Instant), GossipTransportError> {
        self.blocked_address(address)?;
        let Some(socket) = self.datagrams.load_full() else {
            return Err(GossipTransportError::Custom(Cow::Borrowed("shut down")));
        };
        let start = Instant::now();
        let sent = socket.send_to(payload.as_slice(), address).await?;
        Ok((sent, start))
    }

    async fn open(
        &self,
        address: &SocketAddr,
        deadline: Instant,
    ) -> Result<GossipConnection, GossipTransportError> {
        self.blocked_address(address)?;
        let socket = if address.is_ipv4() {
            TcpSocket::new_v4()
        } else {
            TcpSocket::new_v6()
        }?;
        let ip = self.bound.ip();
        if !ip.is_unspecified() && ip.is_ipv4() == address.is_ipv4() {
            // Connect from the address that we listen on.
            socket.bind(SocketAddr::new(ip, 0))?;
        }
        let stream = timeout_at(deadline, socket.connect(*address))
            .await
            .map_err(|_| {
                io::Error::new(io::ErrorKind::TimedOut, "the connection attempt timed out")
            })??;
        stream.set_nodelay(true)?;
        Ok(GossipConnection::new(
            stream,
            *address,
            Arc::clone(&self.gate),
            None,
        ))
    }

    fn packet(&self) -> PacketSubscriber<SocketAddr, Instant> {
        self.packets.clone()
    }

    fn stream(&self) -> StreamSubscriber<SocketAddr, GossipConnection> {
        self.streams.clone()
    }

    fn packet_reliable(&self) -> bool {
        false
    }

    fn packet_secure(&self) -> bool {
        false
    }

    fn stream_secure(&self) -> bool {
        false
    }

    async fn shutdown(&self) -> Result<(), GossipTransportError> {
        self.stop.cancel();
        self.datagrams.store(None);
        if timeout(Duration::from_secs(1), self.tasks.wait())
            .await
            .is_err()
        {
            tracing::warn!(
                plugin = "docker-cluster",
                "cluster sockets did not close in time"
            );
        }
        Ok(())
    }
}

impl Drop for GossipTransport {
    fn drop(&mut self) {
        self.stop.cancel();
    }
}

impl TransportError for GossipTransportError {
    /// Treats every socket error as the peer's failure, because an unroutable member is effectively
    /// down.
    fn is_remote_failure(&self) -> bool {
        matches!(self, Self::Io(_) | Self::Network(_))
    }

    fn custom(error: Cow<'static, str>) -> Self {
        Self::Custom(error)
    }
}

/// Accepts gossip connections, and immediately closes those that the `GossipAdmissionGate` rejects.
async fn accept(
    listener: TcpListener,
    gate: Arc<GossipAdmissionGate>,
    streams: StreamProducer<SocketAddr, GossipConnection>,
) {
    loop {
        let (stream, peer) = match listener.accept().await {
            Ok(accepted) => accepted,
            Err(error) => {
                tracing::debug!(plugin = "docker-cluster", %error, "accept");
                sleep(ERROR_DELAY).await;
                continue;
            }
        };
        let Some(permit) = gate.admit(peer.ip()) else {
            continue;
        };
        // A failure here only delays responses.
        let _ = stream.set_nodelay(true);
        let peer = SocketAddr::new(peer.ip().to_canonical(), peer.port());
        let guarded = GossipConnection::new(stream, peer, Arc::clone(&gate), Some(permit));
        if streams.send(peer, guarded).await.is_err() {
            return;
        }
    }
}

/// Receives gossip datagrams, and drops those that the `GossipAdmissionGate` rejects or that do not fit
/// into the queue.
async fn receive(
    socket: Arc<UdpSocket>,
    gate: Arc<GossipAdmissionGate>,
    packets: PacketProducer<SocketAddr, Instant>,
) {
    let mut buffer = [0; MAX_DATAGRAM];
    loop {
        let (length, from) = match socket.recv_from(&mut buffer).await {
            Ok(received) => received,
            Err(error) => {
                tracing::debug!(plugin = "docker-cluster", %error, "receive");
                sleep(ERROR_DELAY).await;
                continue;
            }
        };
        let Some(octets) = buffer
            .get(..length)
            .filter(|octets| octets.len() < MAX_DATAGRAM)
        else {
            gate.count_overflow();
            continue;
        };
        if !gate.admit_datagram(from.ip(), octets) {
            continue;
        }
        let from = SocketAddr::new(from.ip().to_canonical(), from.port());
        let packet = Packet::new(from, Instant::now(), Bytes::copy_from_slice(octets));
        if packets.try_send(packet).is_err() {
            if packets.is_closed() {
                return;
            }
            gate.count_overflow();
        }
    }
}

/// Binds TCP and UDP to the same port.
fn bind(address: SocketAddr) -> io::Result<(TcpListener, UdpSocket)> {
    let mut last = io::Error::from(io::ErrorKind::AddrInUse);
    let tries = if address.port() == 0 {
        MAX_BIND_ATTEMPTS
    } else {
        1
    };
    for _ in 0..tries {
        let tcp = socket(address, Type::STREAM, Protocol::TCP)?;
        // Otherwise a restart would have to wait for connections in `TIME_WAIT`.
        tcp.set_reuse_address(true)?;
        tcp.bind(&SockAddr::from(address))?;
        tcp.listen(i32::try_from(BACKLOG).unwrap_or(i32::MAX))?;
        let listener = TcpListener::from_std(tcp.into())?;
        let udp = socket(address, Type::DGRAM, Protocol::UDP)?;
        // Best effort: the system may cap the size.
        let _ = udp.set_recv_buffer_size(RECEIVE_BUFFER);
        match udp.bind(&SockAddr::from(listener.local_addr()?)) {
            Ok(()) => return Ok((listener, UdpSocket::from_std(udp.into())?)),
            Err(error) => last = error,
        }
    }
    Err(last)
}

/// Creates a non-blocking socket. An IPv6 socket is dual-stack.
fn socket(address: SocketAddr, r#type: Type, protocol: Protocol) -> io::Result<Socket> {
    let socket = Socket::new(Domain::for_address(address), r#type, Some(protocol))?;
    if address.is_ipv6() {
        socket.set_only_v6(false)?;
    }
    socket.set_nonblocking(true)?;
    Ok(socket)
}
