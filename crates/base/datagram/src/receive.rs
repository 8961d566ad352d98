//! Batched receiving of datagrams with `recvmmsg`.

use std::marker::PhantomData;
use std::net::UdpSocket;
use std::os::fd::AsRawFd as _;
use std::ptr;

use nix::errno::Errno;
use nix::libc;
use nix::sys::socket::SockaddrLike;

use crate::LocalAddress;
use crate::control::ReceivedControlMessages;
use crate::send::empty_header;

/// Maximum number of messages that one call receives. With GRO, a message may hold several
/// datagrams.
pub const MAX_RECEIVE_BATCH: usize = 32;

/// Reusable buffers for receiving a batch of datagrams with one `recvmmsg` call. The type is not
/// `Send`.
///
/// Each datagram starts in a small slot, and the slots are contiguous. A datagram that exceeds its
/// slot continues in a full-size overflow area, whose pages the system allocates only on first use.
/// The part in the slot is then copied in front of the rest.
#[derive(Debug)]
pub struct DatagramBatchReceiver<P> {
    /// The receive buffer: a small slot for each datagram, followed by the overflow areas for
    /// datagrams that exceed their slot.
    octets: Vec<u8>,
    /// The maximum size in octets of a datagram, or of a coalesced group.
    max_len: usize,
    /// The source address of each message.
    peers: Vec<libc::sockaddr_in6>,
    /// The control message buffer of each message.
    controls: Vec<[u8; CONTROL]>,
    /// The I/O vectors that `headers` point to, stored here to keep them alive.
    _iovecs: Vec<[libc::iovec; 2]>,
    headers: Vec<libc::mmsghdr>,
    /// The number of `recvmmsg` message headers that the kernel has modified and that must be reset
    /// before the next call.
    used: usize,
    family: PhantomData<P>,
}

/// The metadata of a received datagram, or of several that the kernel coalesced.
#[derive(Clone, Copy, Debug)]
pub struct ReceivedDatagram<P> {
    /// The offset of the payload in the receiver's buffer.
    pub start: usize,
    /// The payload length in octets.
    pub length: usize,
    /// Whether the payload was truncated to fit the buffer.
    pub is_truncated: bool,
    /// The size of each datagram but the last, if the kernel coalesced several (`UDP_GRO`, udp(7)).
    pub segment: Option<usize>,
    /// The source address.
    pub peer: P,
    /// The destination address, if packet info is enabled on the socket.
    pub local: Option<LocalAddress>,
}

impl<P: SockaddrLike> DatagramBatchReceiver<P> {
    /// Allocates buffers for datagrams of up to `max_len` octets.
    pub fn new(max_len: usize) -> Self {
        let max_len = max_len.max(SLOT_LEN);
        let mut octets = vec![0; overflow_offset(max_len, MAX_RECEIVE_BATCH)];
        let mut peers = vec![NO_PEER; MAX_RECEIVE_BATCH];
        let mut controls = vec![[0; CONTROL]; MAX_RECEIVE_BATCH];
        let base = octets.as_mut_ptr();
        let mut parts: Vec<_> = (0..MAX_RECEIVE_BATCH)
            .map(|index| {
                [
                    libc::iovec {
                        iov_base: base.wrapping_add(slot(index)).cast(),
                        iov_len: SLOT_LEN,
                    },
                    libc::iovec {
                        iov_base: base
                            .wrapping_add(overflow_offset(max_len, index) + SLOT_LEN)
                            .cast(),
                        iov_len: max_len - SLOT_LEN,
                    },
                ]
            })
            .collect();
        let headers = peers
            .iter_mut()
            .zip(&mut controls)
            .zip(&mut parts)
            .map(|((peer, control), parts)| {
                let mut header = empty_header();
                header.msg_name = ptr::from_mut(peer).cast();
                header.msg_iov = parts.as_mut_ptr();
                header.msg_iovlen = 2;
                header.msg_control = control.as_mut_ptr().cast();
                libc::mmsghdr {
                    msg_hdr: header,
                    msg_len: 0,
                }
            })
            .collect();
        Self {
            headers,
            octets,
            max_len,
            peers,
            controls,
            _iovecs: parts,
            used: MAX_RECEIVE_BATCH,
            family: PhantomData,
        }
    }

    /// Receives up to [`MAX_RECEIVE_BATCH`] datagrams. If `should_block` is set, waits for the
    /// first one, subject to the socket's timeout. Datagrams whose source address is not of type
    /// `P` are skipped.
    ///
    /// # Errors
    ///
    /// Returns the error of recvmmsg(2).
    pub fn receive(
        &mut self,
        socket: &UdpSocket,
        should_block: bool,
    ) -> Result<impl Iterator<Item = ReceivedDatagram<P>>, Errno> {
        let written = self.headers.iter_mut().zip(&mut self.controls);
        for (header, control) in written.take(self.used) {
            *control = [0; CONTROL];
            header.msg_hdr.msg_namelen = PEER_ADDRESS_LEN;
            header.msg_hdr.msg_controllen = CONTROL_LENGTH.into();
        }
        // After an error it is unknown which headers were modified, so all must be reset.
        self.used = MAX_RECEIVE_BATCH;
        let call = libc::SYS_recvmmsg;
        let descriptor = libc::c_long::from(socket.as_raw_fd());
        let headers = self.headers.as_mut_ptr();
        let flags = libc::c_long::from(if should_block {
            libc::MSG_WAITFORONE
        } else {
            libc::MSG_DONTWAIT
        });
        let forever = ptr::null_mut::<libc::timespec>();
        #[expect(
            unsafe_code,
            reason = "nix has no room for control messages that stays"
        )]
        // SAFETY: invariants 1 and 2. The headers point, with the correct lengths, to buffers that
        // `self` owns. These have not moved since `new` and are borrowed exclusively.
        let count =
            unsafe { libc::syscall(call, descriptor, headers, MAX_RECEIVE_BATCH, flags, forever) };
        self.used = usize::try_from(Errno::result(count)?).unwrap_or_default();
        for (index, header) in self.headers.iter().take(self.used).enumerate() {
            if length(header) > SLOT_LEN {
                let slot = slot(index);
                let overflow = overflow_offset(self.max_len, index);
                self.octets.copy_within(slot..slot + SLOT_LEN, overflow);
            }
        }
        Ok((0..self.used).filter_map(|index| self.received(index)))
    }

    /// Returns the receive buffer, into which the `start` of each datagram is an offset.
    #[inline]
    pub fn octets(&self) -> &[u8] {
        &self.octets
    }

    /// Decodes the header at `index`. Returns `None` if the source address is not of type `P`.
    fn received(&self, index: usize) -> Option<ReceivedDatagram<P>> {
        let header = self.headers.get(index)?;
        let control_info = ReceivedControlMessages::read(self.controls.get(index)?);
        let length = length(header);
        let start = if length > SLOT_LEN {
            overflow_offset(self.max_len, index)
        } else {
            slot(index)
        };
        let address = ptr::from_ref(self.peers.get(index)?).cast();
        let address_length = header.msg_hdr.msg_namelen.min(PEER_ADDRESS_LEN);
        #[expect(unsafe_code, reason = "what the kernel wrote is an address")]
        // SAFETY: invariant 3. The buffer fits the larger address family and is fully initialized,
        // and the length passed does not exceed its size.
        let peer = unsafe { P::from_raw(address, Some(address_length)) }?;
        Some(ReceivedDatagram {
            start,
            length,
            is_truncated: header.msg_hdr.msg_flags & libc::MSG_TRUNC != 0,
            segment: control_info.segment,
            peer,
            local: control_info.local,
        })
    }
}

/// Returns the length in octets of the message that `recvmmsg` received into `header`.
fn length(header: &libc::mmsghdr) -> usize {
    usize::try_from(header.msg_len).unwrap_or_default()
}

/// Returns the offset in the receive buffer of the slot for datagram `index`. The stride is a power
/// of two plus one cache line, to avoid cache set conflicts.
fn slot(index: usize) -> usize {
    index * (SLOT_LEN + 64)
}

/// Returns the offset of the overflow area for a datagram that exceeds its slot.
fn overflow_offset(max_len: usize, index: usize) -> usize {
    slot(MAX_RECEIVE_BATCH) + index * max_len
}

/// The size in octets of each datagram's slot in the receive buffer, enough for any query and most
/// coalesced groups of queries.
const SLOT_LEN: usize = 2048;

/// The size of a control message buffer in octets.
const CONTROL: usize = CONTROL_LENGTH as usize;

/// The size of a control message buffer in octets, as a `u8`, which converts to the length type of
/// every C library.
const CONTROL_LENGTH: u8 = 64;

/// The size of `sockaddr_in6`, the larger of the two address types.
const PEER_ADDRESS_LEN: libc::socklen_t = 28;

const NO_PEER: libc::sockaddr_in6 = libc::sockaddr_in6 {
    sin6_family: 0,
    sin6_port: 0,
    sin6_flowinfo: 0,
    sin6_addr: libc::in6_addr { s6_addr: [0; 16] },
    sin6_scope_id: 0,
};

#[cfg(test)]
mod tests {
    use std::net::{Ipv4Addr, SocketAddr};
    use std::time::Duration;

    use nix::sys::socket::{SockaddrIn, SockaddrIn6, setsockopt, sockopt};

    use super::*;
    use crate::send::MAX_SEND_BATCH;
    use crate::{DatagramBatchSender, SendControlMessages, send_one};

    #[test]
    fn the_address_length_is_that_of_sockaddr_in6() {
        let size = size_of::<libc::sockaddr_in6>();
        assert_eq!(usize::try_from(PEER_ADDRESS_LEN).unwrap(), size);
    }

    #[test]
    fn datagrams_are_received_with_source_and_destination() {
        let server = bind("0.0.0.0");
        let client = bind("127.0.0.1");
        setsockopt(&server, sockopt::Ipv4PacketInfo, &true).unwrap();
        let port = server.local_addr().unwrap().port();
        client.send_to(b"query", ("127.0.0.9", port)).unwrap();
        let mut receiver = DatagramBatchReceiver::<SockaddrIn>::new(100);
        let query = receive_one(&mut receiver, &server);
        assert_eq!(text(&receiver, &query), b"query");
        assert_eq!(query.peer.port(), client.local_addr().unwrap().port());
        let local = query.local.unwrap();
        assert_eq!(local.ip, Ipv4Addr::new(127, 0, 0, 9));
        let control = SendControlMessages {
            local: Some(local),
            segment: 0,
        };
        send_one(&server, b"one", &query.peer, control).unwrap();
        let many = [&b"two"[..], b"three"].map(|text| (text, query.peer));
        let sent = DatagramBatchSender::new().send(&server, many.into_iter(), control);
        assert_eq!(sent, Ok(2));
        let mut room = [0; 100];
        for text in [&b"one"[..], b"two", b"three"] {
            let (length, from) = client.recv_from(&mut room).unwrap();
            assert_eq!(&room[..length], text);
            assert_eq!(from, SocketAddr::from(([127, 0, 0, 9], port)));
        }
    }

    #[test]
    #[ignore = "needs ipv6"]
    fn ipv6_datagrams_report_their_destination() {
        let server = bind("::");
        let client = bind("::1");
        setsockopt(&server, sockopt::Ipv6RecvPacketInfo, &true).unwrap();
        let port = server.local_addr().unwrap().port();
        client.send_to(b"query", ("::1", port)).unwrap();
        let mut receiver = DatagramBatchReceiver::<SockaddrIn6>::new(100);
        let query = receive_one(&mut receiver, &server);
        assert_eq!(query.local.unwrap().ip.to_string(), "::1");
        let control = SendControlMessages {
            local: query.local,
            segment: 0,
        };
        send_one(&server, b"response", &query.peer, control).unwrap();
        assert_eq!(client.recv(&mut [0; 100]).unwrap(), 8);
    }

    #[test]
    fn the_kernel_segments_and_coalesces_datagrams() {
        let server = bind("127.0.0.1");
        let client = bind("127.0.0.1");
        setsockopt(&client, sockopt::UdpGroSegment, &true).unwrap();
        let control = SendControlMessages {
            local: None,
            segment: 1000,
        };
        let octets: Vec<u8> = (0..=u8::MAX).cycle().take(5_500).collect();
        let run = [(&octets[..], address(&client))];
        let mut receiver = DatagramBatchReceiver::<SockaddrIn>::new(65_535);
        // The second round reuses the buffers of the first.
        for octets in [&octets[..], &octets[100..]] {
            let run = run.map(|(_, peer)| (octets, peer)).into_iter();
            assert_eq!(
                DatagramBatchSender::new().send(&server, run, control),
                Ok(1)
            );
            let received = receive_one(&mut receiver, &client);
            assert_eq!(received.segment, Some(1000));
            assert_eq!(text(&receiver, &received), octets);
        }
        server
            .send_to(b"alone", client.local_addr().unwrap())
            .unwrap();
        let received = receive_one(&mut receiver, &client);
        assert_eq!(received.segment, None);
        assert_eq!(text(&receiver, &received), b"alone");
    }

    #[test]
    fn all_lengths_arrive_as_they_were() {
        let server = bind("127.0.0.1");
        let client = bind("127.0.0.1");
        setsockopt(&client, sockopt::RcvBuf, &(1 << 20)).unwrap();
        let texts: Vec<Vec<u8>> = [0, 1, SLOT_LEN - 1, SLOT_LEN, SLOT_LEN + 1, 4_095, 4_096]
            .iter()
            .zip(b'a'..)
            .map(|(length, letter)| vec![letter; *length])
            .collect();
        for text in &texts {
            server.send_to(text, client.local_addr().unwrap()).unwrap();
        }
        let mut receiver = DatagramBatchReceiver::<SockaddrIn>::new(4_096);
        let received: Vec<_> = receiver.receive(&client, true).unwrap().collect();
        let received = received.iter().map(|it| text(&receiver, it).to_vec());
        assert_eq!(received.collect::<Vec<_>>(), texts);
    }

    #[test]
    fn oversized_datagrams_are_truncated_and_batches_are_limited() {
        let server = bind("127.0.0.1");
        let client = bind("127.0.0.1");
        setsockopt(&client, sockopt::RcvBuf, &(1 << 20)).unwrap();
        let long = [b'a'; SLOT_LEN + 1];
        let many = std::iter::repeat_n((&long[..], address(&client)), MAX_SEND_BATCH + 1);
        let sent = DatagramBatchSender::new().send(&server, many, SendControlMessages::default());
        assert_eq!(sent, Ok(MAX_SEND_BATCH));
        let mut receiver = DatagramBatchReceiver::<SockaddrIn>::new(SLOT_LEN);
        for _ in 0..MAX_SEND_BATCH / MAX_RECEIVE_BATCH {
            let all: Vec<_> = receiver.receive(&client, true).unwrap().collect();
            assert_eq!(all.len(), MAX_RECEIVE_BATCH);
            assert!(
                all.iter()
                    .all(|it| it.length == SLOT_LEN && it.is_truncated)
            );
        }
        client.set_nonblocking(true).unwrap();
        assert_eq!(receiver.receive(&client, true).err(), Some(Errno::EAGAIN));
        // The receiver still works after an error.
        server
            .send_to(b"next", client.local_addr().unwrap())
            .unwrap();
        let next = receive_one(&mut receiver, &client);
        assert_eq!(
            (text(&receiver, &next), next.is_truncated),
            (&b"next"[..], false)
        );
    }

    #[test]
    fn the_error_of_the_first_datagram_is_returned() {
        let server = bind("127.0.0.1");
        let nowhere = SockaddrIn::new(127, 0, 0, 1, 0);
        let datagrams = [(&b"response"[..], nowhere)];
        let sent = DatagramBatchSender::new().send(
            &server,
            datagrams.into_iter(),
            SendControlMessages::default(),
        );
        assert_eq!(sent, Err(Errno::EINVAL));
    }

    fn receive_one<P: SockaddrLike>(
        receiver: &mut DatagramBatchReceiver<P>,
        socket: &UdpSocket,
    ) -> ReceivedDatagram<P> {
        let mut all = receiver.receive(socket, true).unwrap();
        let first = all.next().unwrap();
        assert!(all.next().is_none());
        first
    }

    fn text<'a, P: SockaddrLike>(
        receiver: &'a DatagramBatchReceiver<P>,
        it: &ReceivedDatagram<P>,
    ) -> &'a [u8] {
        &receiver.octets()[it.start..it.start + it.length]
    }

    fn address(socket: &UdpSocket) -> SockaddrIn {
        match socket.local_addr().unwrap() {
            SocketAddr::V4(v4) => v4.into(),
            SocketAddr::V6(v6) => panic!("{v6} is not IPv4"),
        }
    }

    fn bind(ip: &str) -> UdpSocket {
        let socket = UdpSocket::bind((ip, 0)).unwrap();
        let timeout = Some(Duration::from_secs(5));
        socket.set_read_timeout(timeout).unwrap();
        socket
    }
}
