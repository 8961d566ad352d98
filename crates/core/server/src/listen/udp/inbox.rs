//! Receiving of UDP datagrams in batches.
//!
//! The first datagram is waited for, and the rest are those that have already arrived. Datagrams
//! that the kernel coalesced (`UDP_GRO`) are split again.

use std::net::UdpSocket;

use nix::errno::Errno;
use portolan_datagram::{DatagramBatchReceiver, LocalAddress, MAX_RECEIVE_BATCH, ReceivedDatagram};
use portolan_proto::{Flags, HEADER_LEN, Opcode};

use super::peer::PeerAddr;

/// The receive buffer of a UDP worker, with the batch of queries that it last received.
pub(super) struct UdpReceiveBatch<P> {
    receiver: DatagramBatchReceiver<P>,
    queries: Vec<QueryDatagram<P>>,
}

/// The position of one query in the receive buffer, with its sender and destination.
#[derive(Clone, Copy, Debug)]
pub(super) struct QueryDatagram<P> {
    /// The offset in the receive buffer.
    start: usize,
    /// The length in octets.
    length: usize,
    /// The sender's address.
    pub(super) peer: P,
    /// The local address that it was sent to; `None` if the socket is bound to a single address.
    pub(super) local: Option<LocalAddress>,
}

impl<P: PeerAddr> UdpReceiveBatch<P> {
    /// Allocates the buffer for one batch. With `coalesced`, the kernel may deliver several
    /// datagrams of one client as one.
    pub(super) fn new(coalesced: bool) -> Self {
        Self {
            receiver: DatagramBatchReceiver::new(if coalesced {
                MAX_COALESCED_SIZE
            } else {
                MAX_UPDATE_SIZE
            }),
            queries: Vec::with_capacity(MAX_RECEIVE_BATCH + MAX_SEGMENTS),
        }
    }

    /// Receives the datagrams that have arrived, at most [`MAX_RECEIVE_BATCH`]. With `may_block`,
    /// it waits for the first.
    pub(super) fn receive(&mut self, socket: &UdpSocket, may_block: bool) -> Result<(), Errno> {
        self.queries.clear();
        for received in self.receiver.receive(socket, may_block)? {
            push_segments(&mut self.queries, received);
        }
        Ok(())
    }

    pub(super) fn queries(&self) -> &[QueryDatagram<P>] {
        &self.queries
    }

    /// Returns the message of one query in the batch.
    #[inline]
    pub(super) fn octets(&self, query: &QueryDatagram<P>) -> &[u8] {
        let octets = self
            .receiver
            .octets()
            .get(query.start..query.start + query.length)
            .unwrap_or_default();
        // Keep only the header of an oversized query, so that the client gets FORMERR.
        if octets.len() > MAX_QUERY_SIZE && !is_update(octets) {
            &octets[..HEADER_LEN]
        } else {
            octets
        }
    }
}

#[cold]
fn is_update(message: &[u8]) -> bool {
    let flags = message.get(2..).and_then(<[u8]>::first_chunk);
    flags.is_some_and(|flags| Flags(u16::from_be_bytes(*flags)).opcode() == Opcode::UPDATE)
}

/// Splits a possibly coalesced datagram into its segments, and appends them to `queries`.
fn push_segments<P: PeerAddr>(queries: &mut Vec<QueryDatagram<P>>, received: ReceivedDatagram<P>) {
    let mut start = received.start;
    let end = start + received.length;
    let segment = received.segment.unwrap_or(received.length);
    loop {
        let length = segment.max(1).min(end - start);
        // Keep only the header of an oversized datagram, so that the client gets FORMERR.
        let is_long = received.is_truncated || length > MAX_UPDATE_SIZE;
        queries.push(QueryDatagram {
            start,
            length: if is_long {
                length.min(HEADER_LEN)
            } else {
                length
            },
            peer: received.peer,
            local: received.local,
        });
        start += length;
        if start >= end {
            return;
        }
    }
}

/// The maximum size of a UDP query, in octets. A longer one is treated as malformed.
const MAX_QUERY_SIZE: usize = 4096;

/// The maximum size of an update over UDP, in octets. Some clients never switch to TCP.
const MAX_UPDATE_SIZE: usize = 32 << 10;

/// The maximum size of a coalesced datagram, in octets.
const MAX_COALESCED_SIZE: usize = 65_535;

/// The maximum number of segments in a coalesced datagram (`UDP_MAX_SEGMENTS`).
const MAX_SEGMENTS: usize = 128;

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;
    use std::time::Duration;

    use nix::sys::socket::{SockaddrIn, setsockopt, sockopt};

    use super::*;

    #[test]
    fn queued_datagrams_are_received_as_one_batch() {
        let (server, client) = pair();
        for octets in [&b"first"[..], b"", b"third"] {
            client.send(octets).unwrap();
        }
        let mut inbox = UdpReceiveBatch::<SockaddrIn>::new(false);
        inbox.receive(&server, true).unwrap();
        assert_eq!(texts(&inbox), ["first", "", "third"]);
        client.send(b"later").unwrap();
        inbox.receive(&server, true).unwrap();
        assert_eq!(texts(&inbox), ["later"]);
        assert_eq!(
            inbox.queries()[0].peer.to_std(),
            client.local_addr().unwrap()
        );
    }

    #[test]
    fn the_batch_size_is_limited() {
        let (server, client) = pair();
        for _ in 0..MAX_RECEIVE_BATCH + 1 {
            client.send(b"q").unwrap();
        }
        let mut inbox = UdpReceiveBatch::<SockaddrIn>::new(true);
        inbox.receive(&server, true).unwrap();
        assert_eq!(inbox.queries().len(), MAX_RECEIVE_BATCH);
        inbox.receive(&server, true).unwrap();
        assert_eq!(inbox.queries().len(), 1);
    }

    #[test]
    fn long_datagrams_do_not_overwrite_each_other() {
        let (server, client) = pair();
        setsockopt(&server, sockopt::RcvBuf, &(1 << 20)).unwrap();
        let mut expected = Vec::new();
        for last in 0..20 {
            let mut octets = vec![b'a'; MAX_QUERY_SIZE];
            octets[MAX_QUERY_SIZE - 1] = last;
            client.send(&octets).unwrap();
            expected.push(octets);
        }
        let mut inbox = UdpReceiveBatch::<SockaddrIn>::new(true);
        let mut received = Vec::new();
        while received.len() < expected.len() {
            inbox.receive(&server, true).unwrap();
            let queries = inbox.queries().iter();
            received.extend(queries.map(|query| inbox.octets(query).to_vec()));
        }
        assert_eq!(received, expected);
    }

    #[test]
    fn an_oversized_datagram_is_truncated_to_its_header() {
        for coalesced in [false, true] {
            let (server, client) = pair();
            client.send(&[b'a'; MAX_QUERY_SIZE + 1]).unwrap();
            client.send(b"next").unwrap();
            let mut inbox = UdpReceiveBatch::<SockaddrIn>::new(coalesced);
            inbox.receive(&server, true).unwrap();
            assert_eq!(texts(&inbox), ["aaaaaaaaaaaa", "next"]);
        }
    }

    #[test]
    fn coalesced_datagrams_are_split() {
        let (server, client) = pair();
        setsockopt(&server, sockopt::UdpGroSegment, &true).unwrap();
        setsockopt(&client, sockopt::UdpGsoSegment, &4).unwrap();
        client.send(b"abcdefghij").unwrap();
        setsockopt(&client, sockopt::UdpGsoSegment, &0).unwrap();
        client.send(b"alone").unwrap();
        let mut inbox = UdpReceiveBatch::<SockaddrIn>::new(true);
        inbox.receive(&server, true).unwrap();
        assert_eq!(texts(&inbox), ["abcd", "efgh", "ij", "alone"]);
    }

    fn pair() -> (UdpSocket, UdpSocket) {
        let server = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let client = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        client.connect(server.local_addr().unwrap()).unwrap();
        let timeout = Some(Duration::from_secs(5));
        server.set_read_timeout(timeout).unwrap();
        (server, client)
    }

    fn texts(inbox: &UdpReceiveBatch<SockaddrIn>) -> Vec<&str> {
        inbox
            .queries()
            .iter()
            .map(|query| inbox.octets(query))
            .map(|octets| std::str::from_utf8(octets).unwrap())
            .collect()
    }
}
