//! The UDP and TCP sockets of a member, which stay open when its memberlist instance is replaced.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwapOption;
use bytes::Bytes;
use memberlist_core::transport::{Packet, PacketProducer, StreamProducer};
use socket2::{Domain, Protocol, SockAddr, Socket, Type};
use tokio::net::{TcpListener, TcpSocket, TcpStream, UdpSocket};
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::gate::GossipAdmissionGate;
use super::guard::GossipConnection;

/// The gossip sockets, with UDP and TCP on one port, and the tasks that receive from them.
pub(super) struct GossipSockets {
    pub(super) bound: SocketAddr,
    /// The address at which others reach us.
    pub(super) advertise: SocketAddr,
    /// The UDP socket, or `None` after it was closed.
    datagrams: ArcSwapOption<UdpSocket>,
    /// The receiver of all traffic, or `None` until the first instance has started.
    inbox: Arc<ArcSwapOption<GossipInbox>>,
    /// Stops the listener tasks.
    stop: CancellationToken,
    tasks: TaskTracker,
}

/// The queues from which one memberlist instance reads datagrams and connections.
pub(super) struct GossipInbox {
    pub(super) packets: PacketProducer<SocketAddr, Instant>,
    pub(super) streams: StreamProducer<SocketAddr, GossipConnection>,
}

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

impl GossipSockets {
    /// Binds the sockets and starts to receive. Port 0 in `advertise` means the bound port.
    pub(super) fn open(
        address: SocketAddr,
        mut advertise: SocketAddr,
        gate: &Arc<GossipAdmissionGate>,
    ) -> io::Result<Self> {
        let (listener, datagrams) = bind(address)?;
        let bound = listener.local_addr()?;
        if advertise.port() == 0 {
            advertise.set_port(bound.port());
        }
        let datagrams = Arc::new(datagrams);
        let inbox = Arc::new(ArcSwapOption::empty());
        let stop = CancellationToken::new();
        let tasks = TaskTracker::new();
        let accepting = accept(listener, Arc::clone(gate), Arc::clone(&inbox));
        let receiving = receive(Arc::clone(&datagrams), Arc::clone(gate), Arc::clone(&inbox));
        tasks.spawn(stop.clone().run_until_cancelled_owned(accepting));
        tasks.spawn(stop.clone().run_until_cancelled_owned(receiving));
        tasks.close();
        Ok(Self {
            bound,
            advertise,
            datagrams: ArcSwapOption::new(Some(datagrams)),
            inbox,
            stop,
            tasks,
        })
    }

    /// Delivers all traffic to `inbox` from now on.
    pub(super) fn deliver_to(&self, inbox: GossipInbox) {
        self.inbox.store(Some(Arc::new(inbox)));
    }

    /// Returns the inbox to which traffic is delivered.
    pub(super) fn inbox(&self) -> Option<Arc<GossipInbox>> {
        self.inbox.load_full()
    }

    /// Returns the UDP socket, unless it has been closed.
    pub(super) fn datagrams(&self) -> Option<Arc<UdpSocket>> {
        self.datagrams.load_full()
    }

    /// Opens a TCP connection from the address that we listen on.
    pub(super) async fn connect(&self, address: SocketAddr) -> io::Result<TcpStream> {
        let socket = if address.is_ipv4() {
            TcpSocket::new_v4()
        } else {
            TcpSocket::new_v6()
        }?;
        let ip = self.bound.ip();
        if !ip.is_unspecified() && ip.is_ipv4() == address.is_ipv4() {
            socket.bind(SocketAddr::new(ip, 0))?;
        }
        socket.connect(address).await
    }

    /// Stops receiving and frees the port.
    pub(super) async fn close(&self) {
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
    }
}

impl Drop for GossipSockets {
    fn drop(&mut self) {
        self.stop.cancel();
    }
}

/// Accepts gossip connections, and immediately closes those that the `GossipAdmissionGate` rejects.
async fn accept(
    listener: TcpListener,
    gate: Arc<GossipAdmissionGate>,
    inbox: Arc<ArcSwapOption<GossipInbox>>,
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
        if let Some(inbox) = inbox.load_full() {
            // This fails only if the instance has just been replaced, and the peer tries again.
            drop(inbox.streams.send(peer, guarded).await);
        }
    }
}

/// Receives gossip datagrams, and drops those that the `GossipAdmissionGate` rejects or that do not
/// fit into the queue.
async fn receive(
    socket: Arc<UdpSocket>,
    gate: Arc<GossipAdmissionGate>,
    inbox: Arc<ArcSwapOption<GossipInbox>>,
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
        if let Some(inbox) = inbox.load_full()
            && inbox.packets.try_send(packet).is_err()
        {
            gate.count_overflow();
        }
    }
}

/// Binds TCP and UDP to the same port.
fn bind(address: SocketAddr) -> io::Result<(TcpListener, UdpSocket)> {
    let mut last_error = io::Error::from(io::ErrorKind::AddrInUse);
    // The port that the system chooses for TCP may be in use for UDP.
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
            Err(error) => last_error = error,
        }
    }
    Err(last_error)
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
