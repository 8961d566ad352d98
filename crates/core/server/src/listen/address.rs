//! Listen addresses and the opening of a listener's sockets.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener, UdpSocket};
use std::num::NonZeroUsize;
use std::time::Duration;
use std::{fmt, io};

use nix::sys::socket::{setsockopt, sockopt};
use portolan_corefile::key::ServerBlockScheme;
use socket2::{Domain, Protocol, Socket, Type};

use crate::Transport;
use crate::multisocket::SocketOptions;

/// The address, port and protocol of a listener.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct ListenAddr {
    /// The local IP address, or `None` for all IPv4 and IPv6 addresses of this host.
    pub ip: Option<IpAddr>,
    /// Index of the interface, for a link-local IPv6 address; else 0.
    pub scope: u32,
    /// The port, used for both UDP and TCP.
    pub port: u16,
    /// The protocol served on this address.
    pub scheme: ServerBlockScheme,
}

/// An error opening a listener's socket.
#[derive(Debug, thiserror::Error)]
#[error("listen {} {addr}: bind: {reason}", transport.as_str())]
pub struct BindError {
    /// The address that could not be bound.
    pub addr: ListenAddr,
    /// The transport of the socket.
    pub transport: Transport,
    /// The description of `source` that is shown to the user.
    reason: String,
    /// The underlying I/O error.
    #[source]
    pub source: io::Error,
}

/// The open sockets of a listener.
#[derive(Debug)]
pub(crate) struct ListenerSockets {
    /// One socket for each UDP worker, or the single socket for QUIC.
    pub(crate) udp: Vec<UdpSocket>,
    /// The TCP listeners; none for QUIC.
    pub(crate) tcp: Vec<TcpListener>,
    /// Whether the UDP sockets are duplicates of inherited ones, which outlive the listener.
    pub(crate) is_udp_inherited: bool,
}

/// The maximum number of connections waiting to be accepted.
const BACKLOG: i32 = 512;

/// The default size to request for a send buffer, in octets. It is the most that the usual
/// `net.core.wmem_max` allows.
const DEFAULT_SEND_BUFFER: usize = 212_992;

/// The read timeout of a UDP worker's socket, after which the worker cleans up and goes to sleep.
const UDP_READ_TIMEOUT: Duration = Duration::from_millis(100);

impl ListenAddr {
    /// Returns the transport that the listener's connections use.
    pub(crate) fn transport(&self) -> Transport {
        match self.scheme {
            ServerBlockScheme::Dns => Transport::Tcp,
            ServerBlockScheme::Https => Transport::Https,
            ServerBlockScheme::Tls => Transport::Tls,
            ServerBlockScheme::Quic => Transport::Quic,
        }
    }

    /// Returns the value of the `server` metric label.
    pub fn label(&self) -> String {
        format!("{}://{self}", self.scheme.as_str())
    }

    /// Opens the listener's sockets, with `workers` UDP sockets unless `options` sets a count. With
    /// `exclusive`, binding fails if another process listens on the address, even if the kernel
    /// would share it.
    ///
    /// # Errors
    ///
    /// [`BindError`] for the first socket that cannot be opened.
    pub(crate) fn bind(
        self,
        options: SocketOptions,
        workers: usize,
        exclusive: bool,
    ) -> Result<ListenerSockets, BindError> {
        // `SO_REUSEPORT` would let a second server of the same user silently take half of the
        // traffic, so the first socket is bound without it.
        let udp_sockets = match self.scheme {
            ServerBlockScheme::Quic => {
                let udp = vec![self.open_udp(options, !exclusive)?];
                return Ok(ListenerSockets {
                    udp,
                    tcp: Vec::new(),
                    is_udp_inherited: false,
                });
            }
            ServerBlockScheme::Https | ServerBlockScheme::Tls => 0,
            ServerBlockScheme::Dns => options.count.map_or(workers, NonZeroUsize::get),
        };
        let mut udp = Vec::new();
        for worker in 0..udp_sockets {
            udp.push(self.open_udp(options, worker > 0 || !exclusive)?);
            if worker == 0 && exclusive {
                self.check_tcp_port_is_free()?;
            }
        }
        if udp_sockets == 0 && exclusive {
            self.check_tcp_port_is_free()?;
        }
        let tcp = vec![self.open_tcp()?];
        Ok(ListenerSockets {
            udp,
            tcp,
            is_udp_inherited: false,
        })
    }

    /// Fails if another process listens on the TCP port, by binding it once without `SO_REUSEPORT`.
    fn check_tcp_port_is_free(self) -> Result<(), BindError> {
        self.open(Transport::Tcp, false).map(drop)
    }

    /// Opens the listening TCP socket.
    pub(super) fn open_tcp(self) -> Result<TcpListener, BindError> {
        let tcp = self.open(Transport::Tcp, true)?;
        tcp.listen(BACKLOG)
            .map_err(|source| self.error(Transport::Tcp, source))?;
        Ok(tcp.into())
    }

    /// Opens the socket of a UDP worker and then enables port sharing on it.
    ///
    /// A socket that was bound exclusively to check that the port is free is kept, because closing
    /// it would lose the queries that it has already received.
    pub(super) fn open_udp(
        self,
        options: SocketOptions,
        shared: bool,
    ) -> Result<UdpSocket, BindError> {
        let socket = self.open(Transport::Udp, shared)?;
        // The kernel silently caps the requested size.
        drop(socket.set_recv_buffer_size(options.receive_buffer_or_default()));
        drop(set_send_buffer(&socket, options.send_buffer));
        socket
            .set_reuse_port(true)
            .map_err(|source| self.error(Transport::Udp, source))?;
        Ok(socket.into())
    }

    /// Opens one socket. Without a specific address it binds to all addresses, dual-stack if the
    /// host has IPv6.
    fn open(self, transport: Transport, shared: bool) -> Result<Socket, BindError> {
        let result = match self.ip {
            Some(IpAddr::V4(v4)) => self.open_on(IpAddr::V4(v4), transport, shared),
            Some(IpAddr::V6(v6)) => self.open_on(IpAddr::V6(v6), transport, shared),
            None => {
                let both = self.open_on(IpAddr::V6(Ipv6Addr::UNSPECIFIED), transport, shared);
                match both {
                    // Fall back to IPv4 on a host without IPv6.
                    Err(error) if is_ipv6_unavailable(&error) => {
                        self.open_on(IpAddr::V4(Ipv4Addr::UNSPECIFIED), transport, shared)
                    }
                    other => other,
                }
            }
        };
        result.map_err(|source| self.error(transport, source))
    }

    /// Opens one socket on one address.
    fn open_on(self, ip: IpAddr, transport: Transport, shared: bool) -> io::Result<Socket> {
        let (kind, protocol) = match transport {
            Transport::Udp | Transport::Quic => (Type::DGRAM, Protocol::UDP),
            Transport::Tcp | Transport::Tls | Transport::Https => (Type::STREAM, Protocol::TCP),
        };
        let socket = Socket::new(Domain::for_address((ip, 0).into()), kind, Some(protocol))?;
        if ip.is_ipv6() {
            socket.set_only_v6(self.ip.is_some())?;
        }
        if transport == Transport::Tcp {
            // A restart must not wait for the connections of the last run.
            socket.set_reuse_address(true)?;
        }
        if shared {
            socket.set_reuse_port(true)?;
        }
        let address = match ip {
            IpAddr::V6(v6) => std::net::SocketAddrV6::new(v6, self.port, 0, self.scope).into(),
            IpAddr::V4(v4) => SocketAddr::from((v4, self.port)),
        };
        match socket.bind(&address.into()) {
            // keepalived or DHCP may add the address later, and the socket receives from then on.
            Err(error) if self.ip.is_some() && error.kind() == io::ErrorKind::AddrNotAvailable => {
                match ip {
                    IpAddr::V4(_) => socket.set_freebind_v4(true)?,
                    IpAddr::V6(_) => socket.set_freebind_v6(true)?,
                }
                socket.bind(&address.into())?;
            }
            bound => bound?,
        }
        match transport {
            Transport::Udp | Transport::Quic => prepare_udp(&socket, ip)?,
            Transport::Tcp | Transport::Tls | Transport::Https => socket.set_nonblocking(true)?,
        }
        Ok(socket)
    }

    /// Wraps an I/O error in a `BindError` for this address.
    pub(super) fn error(self, transport: Transport, source: io::Error) -> BindError {
        let reason = match source.kind() {
            io::ErrorKind::AddrInUse => "address already in use".to_owned(),
            io::ErrorKind::PermissionDenied => "permission denied".to_owned(),
            io::ErrorKind::AddrNotAvailable => "cannot assign requested address".to_owned(),
            _ => source.to_string(),
        };
        BindError {
            addr: self,
            transport,
            reason,
            source,
        }
    }
}

impl fmt::Display for ListenAddr {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.ip {
            None => write!(f, ":{}", self.port),
            Some(IpAddr::V4(v4)) => write!(f, "{v4}:{}", self.port),
            Some(IpAddr::V6(v6)) => write!(f, "[{v6}]:{}", self.port),
        }
    }
}

/// Sets the socket options that a UDP worker needs.
pub(super) fn prepare_udp(socket: &Socket, ip: IpAddr) -> io::Result<()> {
    socket.set_read_timeout(Some(UDP_READ_TIMEOUT))?;
    // A response must leave from the address that its query was sent to (RFC 5625 §5), even on a
    // multihomed host. A socket bound to one address needs no packet info for that, which saves
    // work in the kernel and here.
    if !ip.is_unspecified() {
        return Ok(());
    }
    if ip.is_ipv6() {
        setsockopt(socket, sockopt::Ipv6RecvPacketInfo, &true)?;
    } else {
        setsockopt(socket, sockopt::Ipv4PacketInfo, &true)?;
    }
    Ok(())
}

/// Requests the `configured` size for the send buffer, or else the default unless the socket has more.
pub(super) fn set_send_buffer(socket: &Socket, configured: Option<usize>) -> io::Result<()> {
    if let Some(octets) = configured {
        return socket.set_send_buffer_size(octets);
    }
    // The kernel doubles the requested size.
    if socket.send_buffer_size()? < 2 * DEFAULT_SEND_BUFFER {
        socket.set_send_buffer_size(DEFAULT_SEND_BUFFER)?;
    }
    Ok(())
}

/// Returns whether the error means that the host has no IPv6.
fn is_ipv6_unavailable(error: &io::Error) -> bool {
    matches!(
        error.raw_os_error(),
        Some(nix::libc::EAFNOSUPPORT | nix::libc::EADDRNOTAVAIL)
    )
}

/// Returns the ALPN protocol identifiers of a scheme in order of preference.
pub(crate) fn alpn_protocols(scheme: ServerBlockScheme) -> &'static [&'static str] {
    match scheme {
        ServerBlockScheme::Dns => &[],
        ServerBlockScheme::Https => &["h2", "http/1.1"],
        ServerBlockScheme::Tls => &["dot"],
        ServerBlockScheme::Quic => &["doq"],
    }
}

#[cfg(test)]
mod tests {
    use portolan_testkit::servers::free_address;

    use super::*;

    #[test]
    fn workers_share_a_port_that_other_servers_cannot_bind() {
        let addr = free_addr();
        let sockets = addr.bind(SocketOptions::default(), 2, true).unwrap();
        for exclusive in [true, false] {
            let other = Socket::new(Domain::IPV4, Type::DGRAM, None).unwrap();
            other.set_reuse_port(!exclusive).unwrap();
            let taken = SocketAddr::from((Ipv4Addr::LOCALHOST, addr.port));
            // The kernel would allow sharing. Only `exclusive` prevents it.
            assert_eq!(other.bind(&taken.into()).is_err(), exclusive);
        }
        assert!(matches!(
            addr.bind(SocketOptions::default(), 1, true),
            Err(BindError {
                transport: Transport::Udp,
                ..
            })
        ));

        let clients: Vec<UdpSocket> = (0..64)
            .map(|_| UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).unwrap())
            .collect();
        for client in &clients {
            client
                .send_to(b"q", (Ipv4Addr::LOCALHOST, addr.port))
                .unwrap();
        }
        let counts: Vec<usize> = sockets.udp.iter().map(count_datagrams).collect();
        assert_eq!(counts.iter().sum::<usize>(), clients.len(), "{counts:?}");
        assert!(counts.iter().all(|count| *count > 0), "{counts:?}");
    }

    #[test]
    fn datagrams_received_before_the_last_socket_opens_are_kept() {
        let addr = free_addr();
        let first = addr.open_udp(SocketOptions::default(), false).unwrap();
        let client = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        client
            .send_to(b"q", (Ipv4Addr::LOCALHOST, addr.port))
            .unwrap();
        let _second = addr.open_udp(SocketOptions::default(), true).unwrap();
        assert_eq!(count_datagrams(&first), 1);
    }

    #[test]
    fn socket_count_and_buffer_sizes_follow_the_options() {
        let options = SocketOptions {
            count: NonZeroUsize::new(3),
            receive_buffer: Some(40_000),
            send_buffer: Some(30_000),
            segmentation: true,
        };
        let sockets = free_addr().bind(options, 1, true).unwrap();
        assert_eq!(sockets.udp.len(), 3);
        for socket in sockets.udp {
            let socket = Socket::from(socket);
            // The kernel doubles the size to allow for its own bookkeeping.
            assert_eq!(socket.recv_buffer_size().unwrap(), 80_000);
            assert_eq!(socket.send_buffer_size().unwrap(), 60_000);
        }
        let sockets = free_addr().bind(SocketOptions::default(), 2, true).unwrap();
        assert_eq!(sockets.udp.len(), 2);
    }

    #[test]
    fn the_default_never_shrinks_a_send_buffer() {
        for requested in [30_000, 1 << 20] {
            let socket = Socket::new(Domain::IPV4, Type::DGRAM, None).unwrap();
            socket.set_send_buffer_size(requested).unwrap();
            let before = socket.send_buffer_size().unwrap();

            set_send_buffer(&socket, None).unwrap();

            // The system may grant less than the default.
            let other = Socket::new(Domain::IPV4, Type::DGRAM, None).unwrap();
            other.set_send_buffer_size(DEFAULT_SEND_BUFFER).unwrap();
            let expected = before.max(other.send_buffer_size().unwrap());
            assert_eq!(socket.send_buffer_size().unwrap(), expected);
        }
    }

    /// Reads and counts the datagrams queued on a socket.
    fn count_datagrams(socket: &UdpSocket) -> usize {
        socket.set_nonblocking(true).unwrap();
        let mut octets = [0; 16];
        std::iter::from_fn(|| socket.recv(&mut octets).ok()).count()
    }

    /// Returns a loopback address with a free port.
    fn free_addr() -> ListenAddr {
        ListenAddr {
            ip: Some(IpAddr::V4(Ipv4Addr::LOCALHOST)),
            scope: 0,
            port: free_address().port(),
            scheme: ServerBlockScheme::Dns,
        }
    }
}
