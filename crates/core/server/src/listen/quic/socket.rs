//! The UDP socket under the QUIC endpoint, which strips PROXY protocol headers from datagrams.

use std::collections::BTreeMap;
use std::io::IoSliceMut;
use std::net::{SocketAddr, UdpSocket};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::{fmt, io, mem};

use nix::sys::socket::{setsockopt, sockopt};
use parking_lot::Mutex;
use portolan_datagram::LocalAddress;
use quinn::udp::{RecvMeta, Transmit};
use quinn::{AsyncUdpSocket, Runtime as _, TokioRuntime, UdpPoller};

use crate::listen::connection::ListenerContext;
use crate::listen::proxyproto::ProxyHeaderVerdict;
use crate::listen::sender::{Datagram, UdpSender, UdpSenders};
use crate::proxyproto::TrustedProxies;

/// A QUIC listener's UDP socket. It strips PROXY protocol headers and remembers the client
/// addresses in them.
pub(super) struct ProxyAwareSocket {
    inner: Arc<dyn AsyncUdpSocket>,
    /// Takes the datagrams for unreachable clients, which would hold up all connections.
    sender: Arc<UdpSender>,
    listener: Arc<ListenerContext>,
    /// The client addresses from PROXY headers by sender, in two maps: the current one and the one
    /// that it replaced when that was full.
    clients: Mutex<[BTreeMap<SocketAddr, SocketAddr>; 2]>,
}

impl ProxyAwareSocket {
    pub(super) fn new(socket: &Arc<UdpSocket>, listener: Arc<ListenerContext>) -> io::Result<Self> {
        let inner = TokioRuntime.wrap_udp_socket(socket.try_clone()?)?;
        // Disable GRO: its buffers take 3 MB, and each coalesced datagram may have its own header.
        // A kernel without the option does not coalesce.
        let _ = setsockopt(socket, sockopt::UdpGroSegment, &false);
        Ok(Self {
            inner,
            sender: UdpSenders::new(&listener).sender_of(socket)?,
            listener,
            clients: Mutex::default(),
        })
    }

    /// Returns the client address from the last PROXY header of `sender`, if any.
    pub(super) fn client_of(&self, sender: SocketAddr) -> Option<SocketAddr> {
        self.clients
            .lock()
            .iter()
            .find_map(|generation| generation.get(&sender).copied())
    }

    /// Removes the PROXY header from a datagram in place. Returns the remaining length, which is 0
    /// if the datagram is rejected.
    fn strip(&self, proxies: &TrustedProxies, sender: SocketAddr, datagram: &mut [u8]) -> usize {
        let checked = proxies.check(sender.ip(), datagram, &self.listener.shared.families);
        let ProxyHeaderVerdict::Accepted { length, client } = checked else {
            return 0;
        };
        let [current, previous] = &mut *self.clients.lock();
        if let Some(client) = client {
            if current.len() >= MAX_SENDERS {
                *previous = mem::take(current);
            }
            current.insert(sender, client);
        } else {
            current.remove(&sender);
            previous.remove(&sender);
        }
        datagram.copy_within(length.., 0);
        datagram.len() - length
    }
}

impl AsyncUdpSocket for ProxyAwareSocket {
    fn poll_recv(
        &self,
        context: &mut Context<'_>,
        buffers: &mut [IoSliceMut<'_>],
        metas: &mut [RecvMeta],
    ) -> Poll<io::Result<usize>> {
        let count = ready!(self.inner.poll_recv(context, buffers, metas))?;
        if let Some(proxies) = &self.listener.routing.load().settings().proxies {
            for (buffer, meta) in buffers.iter_mut().zip(metas).take(count) {
                let datagram = buffer.get_mut(..meta.len).unwrap_or_default();
                meta.len = self.strip(proxies, meta.addr, datagram);
            }
        }
        Poll::Ready(Ok(count))
    }

    fn create_io_poller(self: Arc<Self>) -> Pin<Box<dyn UdpPoller>> {
        Arc::clone(&self.inner).create_io_poller()
    }

    fn try_send(&self, transmit: &Transmit<'_>) -> io::Result<()> {
        // This socket offers no segmentation, so the contents are one datagram.
        let datagram = Datagram {
            octets: transmit.contents,
            peer: transmit.destination,
            local: transmit.src_ip.map(|ip| LocalAddress { ip, interface: 0 }),
        };
        if !self.sender.reserve(1, datagram.octets.len()) && self.sender.intercept(datagram) {
            return Ok(());
        }
        self.inner.try_send(transmit)
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.inner.local_addr()
    }
}

impl fmt::Debug for ProxyAwareSocket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.inner.fmt(f)
    }
}

/// The maximum number of senders in each of the two maps of PROXY client addresses. An entry has to
/// survive only from a datagram until its connection is accepted.
const MAX_SENDERS: usize = 4096;
