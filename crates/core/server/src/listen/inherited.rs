//! Sockets that a service manager opened and passed to the server.
//!
//! The manager keeps them open while the server restarts, so queries wait in the kernel for the
//! next process instead of being rejected. For the same reason they are never closed here:
//! listeners use duplicates.

use std::io;
use std::net::{SocketAddr, TcpListener, UdpSocket};
use std::num::NonZeroUsize;

use portolan_corefile::key::ServerBlockScheme;
use socket2::SockRef;

use crate::listen::address::{ListenerSockets, prepare_udp, set_send_buffer};
use crate::multisocket::SocketOptions;
use crate::{BindError, ListenAddr, Transport};

/// The sockets that the process inherited, which listeners use instead of opening their own.
#[derive(Debug, Default)]
pub struct InheritedSockets {
    udp: Vec<(SocketAddr, UdpSocket)>,
    tcp: Vec<(SocketAddr, TcpListener)>,
}

impl InheritedSockets {
    /// Adds a bound UDP socket.
    ///
    /// # Errors
    ///
    /// Fails if the socket's address cannot be read.
    pub fn add_udp(&mut self, socket: UdpSocket) -> io::Result<()> {
        self.udp.push((socket.local_addr()?, socket));
        Ok(())
    }

    /// Adds a listening TCP socket.
    ///
    /// # Errors
    ///
    /// Fails if the socket's address cannot be read.
    pub fn add_tcp(&mut self, socket: TcpListener) -> io::Result<()> {
        self.tcp.push((socket.local_addr()?, socket));
        Ok(())
    }

    /// Returns the sockets for the listener `addr`, or `None` if it has inherited none. If it has
    /// inherited only UDP or only TCP sockets, those of the other transport are opened.
    ///
    /// `listeners` are all listeners of the configuration, and `workers` is the default number of
    /// UDP workers.
    pub(crate) fn adopt(
        &self,
        addr: ListenAddr,
        listeners: &[ListenAddr],
        options: SocketOptions,
        workers: usize,
    ) -> Result<Option<ListenerSockets>, BindError> {
        let is_own = |transport, bound| owner(listeners, transport, bound) == Some(addr);
        // The workers share each socket, because only the service manager could open more.
        let workers = match addr.scheme {
            ServerBlockScheme::Dns => options.count.map_or(workers, NonZeroUsize::get),
            ServerBlockScheme::Quic => 1,
            ServerBlockScheme::Https | ServerBlockScheme::Tls => 0,
        };

        let udp = self
            .udp
            .iter()
            .filter(|(bound, _)| is_own(Transport::Udp, *bound))
            .flat_map(|(bound, socket)| {
                (0..workers).map(move |_| duplicate_udp(socket, *bound, options))
            })
            .collect::<Result<_, _>>()
            .map_err(|error| addr.error(Transport::Udp, error))?;
        let tcp = self
            .tcp
            .iter()
            .filter(|(bound, _)| is_own(Transport::Tcp, *bound))
            .map(|(_, socket)| {
                socket
                    .set_nonblocking(true)
                    .and_then(|()| socket.try_clone())
            })
            .collect::<Result<_, _>>()
            .map_err(|error| addr.error(Transport::Tcp, error))?;
        let mut sockets = ListenerSockets {
            udp,
            tcp,
            is_udp_inherited: true,
        };

        match (sockets.udp.is_empty(), sockets.tcp.is_empty()) {
            (true, true) => return Ok(None),
            (true, false) => {
                sockets.udp = (0..workers)
                    .map(|worker| addr.open_udp(options, worker > 0))
                    .collect::<Result<_, _>>()?;
                sockets.is_udp_inherited = false;
            }
            (false, true) if addr.scheme == ServerBlockScheme::Dns => {
                sockets.tcp.push(addr.open_tcp()?);
            }
            (false, _) => {}
        }
        Ok(Some(sockets))
    }

    /// Iterates over the addresses of all sockets.
    pub(crate) fn addresses(&self) -> impl Iterator<Item = SocketAddr> {
        let udp = self.udp.iter().map(|(bound, _)| *bound);
        let tcp = self.tcp.iter().map(|(bound, _)| *bound);
        udp.chain(tcp)
    }

    /// Iterates over the sockets that none of `listeners` serves.
    pub(crate) fn unused(
        &self,
        listeners: &[ListenAddr],
    ) -> impl Iterator<Item = (Transport, SocketAddr)> {
        let udp = self.udp.iter().map(|(bound, _)| (Transport::Udp, *bound));
        let tcp = self.tcp.iter().map(|(bound, _)| (Transport::Tcp, *bound));
        udp.chain(tcp)
            .filter(|(transport, bound)| owner(listeners, *transport, *bound).is_none())
    }
}

/// Returns the listener that serves a socket: the one for exactly its address, or else the one for
/// all addresses on its port. A listener for one address never takes a socket for all addresses,
/// because `bind` would then no longer keep other networks out.
fn owner(listeners: &[ListenAddr], transport: Transport, bound: SocketAddr) -> Option<ListenAddr> {
    let has_transport = |scheme| match scheme {
        ServerBlockScheme::Dns => true,
        ServerBlockScheme::Quic => transport == Transport::Udp,
        ServerBlockScheme::Https | ServerBlockScheme::Tls => transport == Transport::Tcp,
    };
    let with_ip = |ip| {
        listeners
            .iter()
            .copied()
            .find(|it| it.port == bound.port() && it.ip == ip && has_transport(it.scheme))
    };
    with_ip(Some(bound.ip())).or_else(|| with_ip(None))
}

/// Duplicates a UDP socket and prepares it for a worker.
fn duplicate_udp(
    socket: &UdpSocket,
    bound: SocketAddr,
    options: SocketOptions,
) -> io::Result<UdpSocket> {
    let shared = SockRef::from(socket);
    // The socket is non-blocking when systemd passes it.
    shared.set_nonblocking(false)?;
    prepare_udp(&shared, bound.ip())?;
    // The service manager may have set larger buffers than an unprivileged process can.
    if let Some(octets) = options.receive_buffer {
        shared.set_recv_buffer_size(octets)?;
    }
    set_send_buffer(&shared, options.send_buffer)?;
    socket.try_clone()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_socket_belongs_to_the_listener_for_its_address_or_for_all_addresses() {
        let listener = |scheme, ip: Option<&str>, port| ListenAddr {
            ip: ip.map(|it| it.parse().unwrap()),
            scope: 0,
            port,
            scheme,
        };
        let listeners = [
            listener(ServerBlockScheme::Dns, None, 53),
            listener(ServerBlockScheme::Dns, Some("192.0.2.1"), 53),
            listener(ServerBlockScheme::Dns, Some("192.0.2.1"), 54),
            listener(ServerBlockScheme::Tls, None, 853),
            listener(ServerBlockScheme::Quic, None, 853),
        ];
        for (transport, bound, expected) in [
            (Transport::Udp, "[::]:53", Some(0)),
            (Transport::Tcp, "192.0.2.2:53", Some(0)),
            (Transport::Udp, "192.0.2.1:53", Some(1)),
            (Transport::Udp, "[::]:54", None),
            (Transport::Tcp, "0.0.0.0:853", Some(3)),
            (Transport::Udp, "0.0.0.0:853", Some(4)),
            (Transport::Udp, "[::]:55", None),
        ] {
            let found = owner(&listeners, transport, bound.parse().unwrap());
            assert_eq!(found, expected.map(|it| listeners[it]), "{bound}");
        }
    }
}
