//! Receiving many datagrams at a time.
//!
//! The first is waited for, the others are what has arrived meanwhile. What the
//! kernel has put together (`UDP_GRO`) is taken apart.

use std::net::UdpSocket;

use nix::errno::Errno;
use portolan_datagram::BatchReceiver;
use portolan_datagram::LocalAddress;
use portolan_datagram::MAX_RECEIVE_BATCH;
use portolan_datagram::ReceivedDatagram;
use portolan_proto::HEADER_LEN;

use super::peer::PeerAddr;

/// Queries that have been received together.
pub(super) struct ReceiveBatch<P> {
    /// Receives them.
    receiver: BatchReceiver<P>,
    /// Where each of them is.
    queries: Vec<QueryDatagram<P>>,
}

/// Where a query is, and where it came from.
#[derive(Clone, Copy, Debug)]
pub(super) struct QueryDatagram<P> {
    /// Where it begins.
    start: usize,
    /// How many octets it has.
    length: usize,
    /// Who sent it.
    pub(super) peer: P,
    /// The address it was sent to; `None` if the socket has just that one.
    pub(super) local: Option<LocalAddress>,
}

// === impl Inbox ===

impl<P: PeerAddr> ReceiveBatch<P> {
    /// Room for a batch. With `coalesced`, the kernel may hand over several
    /// datagrams of one client as one.
    pub(super) fn new(coalesced: bool) -> Self {
        Self {
            receiver: BatchReceiver::new(if coalesced {
                MAX_COALESCED_SIZE
            } else {
                MAX_QUERY_SIZE
            }),
            queries: Vec::with_capacity(MAX_RECEIVE_BATCH + MAX_SEGMENTS),
        }
    }

    /// Receives what there is, [`MAX_RECEIVE_BATCH`] datagrams at most; if it
    /// `waits`, it does so for the first.
    pub(super) fn receive(&mut self, socket: &UdpSocket, may_block: bool) -> Result<(), Errno> {
        self.queries.clear();
        for received in self.receiver.receive(socket, may_block)? {
            push_segments(&mut self.queries, received);
        }
        Ok(())
    }

    /// The queries.
    pub(super) fn queries(&self) -> &[QueryDatagram<P>] {
        &self.queries
    }

    /// The octets of one of them.
    #[inline]
    pub(super) fn octets(&self, query: &QueryDatagram<P>) -> &[u8] {
        let octets = self.receiver.octets();
        let octets = octets.get(query.start..query.start + query.length);
        octets.unwrap_or_default()
    }
}

/// Notes the datagrams that were received as one.
fn push_segments<P: PeerAddr>(queries: &mut Vec<QueryDatagram<P>>, received: ReceivedDatagram<P>) {
    let mut start = received.start;
    let end = start + received.length;
    let segment = received.segment.unwrap_or(received.length);
    loop {
        let length = segment.max(1).min(end - start);
        // Of one that is too long the header is left, so that the client hears
        // FORMERR.
        let is_long = received.is_truncated || length > MAX_QUERY_SIZE;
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

/// Longest query taken, in octets; a longer one is malformed.
const MAX_QUERY_SIZE: usize = 4096;

/// Most octets that the kernel hands over as one.
const MAX_COALESCED_SIZE: usize = 65_535;

/// Most datagrams among them (`UDP_MAX_SEGMENTS`).
const MAX_SEGMENTS: usize = 128;

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;
    use std::time::Duration;

    use nix::sys::socket::SockaddrIn;
    use nix::sys::socket::setsockopt;
    use nix::sys::socket::sockopt;

    use super::*;

    #[test]
    fn queued_datagrams_are_received_as_one_batch() {
        let (server, client) = pair();
        for octets in [&b"first"[..], b"", b"third"] {
            client.send(octets).unwrap();
        }
        let mut inbox = ReceiveBatch::<SockaddrIn>::new(false);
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
        let mut inbox = ReceiveBatch::<SockaddrIn>::new(true);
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
        let mut inbox = ReceiveBatch::<SockaddrIn>::new(true);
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
            let mut inbox = ReceiveBatch::<SockaddrIn>::new(coalesced);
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
        let mut inbox = ReceiveBatch::<SockaddrIn>::new(true);
        inbox.receive(&server, true).unwrap();
        assert_eq!(texts(&inbox), ["abcd", "efgh", "ij", "alone"]);
    }

    /// A socket and a client of it.
    fn pair() -> (UdpSocket, UdpSocket) {
        let server = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let client = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        client.connect(server.local_addr().unwrap()).unwrap();
        let timeout = Some(Duration::from_secs(5));
        server.set_read_timeout(timeout).unwrap();
        (server, client)
    }

    /// What was received.
    fn texts(inbox: &ReceiveBatch<SockaddrIn>) -> Vec<&str> {
        let octets = inbox.queries().iter().map(|query| inbox.octets(query));
        octets.map(|o| std::str::from_utf8(o).unwrap()).collect()
    }
}
