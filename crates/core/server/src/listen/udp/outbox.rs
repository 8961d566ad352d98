//! Sending of UDP datagrams in batches.
//!
//! Responses are stored back to back. A run of consecutive responses of equal length to one client
//! is passed to the kernel as one message, which the kernel segments (`UDP_SEGMENT`), so that it
//! traverses the network stack only once. All messages that differ only in client and content are
//! sent with one `sendmmsg` call. If the kernel or the driver rejects a run, its responses are sent
//! one by one.

use std::net::UdpSocket;
use std::ops::Range;

use nix::errno::Errno;
use portolan_datagram::{DatagramBatchSender, LocalAddress, SendControlMessages};

use super::peer::PeerAddr;
use crate::listen::sender::Datagram;
use crate::pipeline::writer::UDP_PAYLOAD;

/// The send buffer of a UDP worker, which collects responses and sends them as one batch.
pub(super) struct UdpSendBatch<P> {
    /// The contents of all queued responses, back to back.
    octets: Vec<u8>,
    /// The position and destination of each queued response.
    responses: Vec<OutgoingDatagram<P>>,
    /// The messages for the next `sendmmsg` call, each one response or a run of responses that the
    /// kernel segments (UDP GSO).
    messages: Vec<OutgoingDatagram<P>>,
    sender: DatagramBatchSender<P>,
    /// The maximum number of responses in one segmented message; 1 if segmentation is disabled.
    segments: usize,
    /// The number of responses that the kernel rejected in the current flush.
    lost: u64,
    /// The client and the error of the last of those.
    last_rejection: Option<(P, Errno)>,
}

/// The position in the send buffer and the destination of one response, or of a run of responses
/// that the kernel segments (UDP GSO).
#[derive(Clone, Debug)]
struct OutgoingDatagram<P> {
    /// The position in the send buffer.
    range: Range<usize>,
    /// The client's address.
    peer: P,
    /// The source address; `None` if the socket is bound to a single address.
    local: Option<LocalAddress>,
    /// The UDP GSO segment size, which is the length of each response in the message except the
    /// last; 0 for a single response.
    segment: u16,
}

impl<P: PeerAddr> UdpSendBatch<P> {
    /// Allocates the buffer. With `segments`, runs of responses use UDP segmentation offload.
    pub(super) fn new(segments: bool) -> Self {
        Self {
            octets: Vec::with_capacity(BUFFER_SIZE),
            responses: Vec::with_capacity(MAX_RESPONSES),
            messages: Vec::with_capacity(MAX_RESPONSES),
            sender: DatagramBatchSender::new(),
            segments: if segments { MAX_SEGMENTS } else { 1 },
            lost: 0,
            last_rejection: None,
        }
    }

    /// Queues a response. The caller must call [`Self::flush`] once the batch is full.
    pub(super) fn push(&mut self, octets: &[u8], peer: P, local: Option<LocalAddress>) {
        self.write(peer, local, |out| {
            out.extend_from_slice(octets);
            true
        });
    }

    /// Queues the response that `write` appends to the buffer, if `write` returns `true`. Returns
    /// that result.
    pub(super) fn write(
        &mut self,
        peer: P,
        local: Option<LocalAddress>,
        write: impl FnOnce(&mut Vec<u8>) -> bool,
    ) -> bool {
        // Discard any partly written response, so that responses stay contiguous.
        let start = self.responses.last().map_or(0, |last| last.range.end);
        self.octets.truncate(start);
        let is_written = write(&mut self.octets);
        if is_written {
            self.responses.push(OutgoingDatagram {
                range: start..self.octets.len(),
                peer,
                local,
                segment: 0,
            });
        }
        is_written
    }

    /// Returns whether the batch must be flushed before another response is queued.
    pub(super) fn is_full(&self) -> bool {
        self.responses.len() >= MAX_RESPONSES || self.octets.len() >= BUFFER_SIZE - MAX_RUN_SIZE
    }

    /// Returns the number of queued responses.
    pub(super) fn count(&self) -> usize {
        self.responses.len()
    }

    /// Returns the length of all queued responses, in octets.
    pub(super) fn length(&self) -> usize {
        self.octets.len()
    }

    /// Removes the responses for which `is_taken` returns `true`. The caller must then flush the batch.
    #[cold]
    pub(super) fn remove_if(&mut self, mut is_taken: impl FnMut(Datagram<'_>) -> bool) {
        self.responses.retain(|response| {
            !is_taken(Datagram {
                octets: self.octets.get(response.range.clone()).unwrap_or_default(),
                peer: response.peer.to_std(),
                local: response.local,
            })
        });
    }

    /// Returns the client and the error of the last response that the last flush could not send.
    pub(super) fn last_rejection(&self) -> Option<(P, Errno)> {
        self.last_rejection
    }

    /// Sends all queued responses, and returns the number that the kernel rejected.
    pub(super) fn flush(&mut self, socket: &UdpSocket) -> u64 {
        self.lost = 0;
        self.last_rejection = None;
        self.messages.clear();
        let mut at = 0;
        while let Some(first) = self.responses.get(at) {
            let rest = self.responses.get(at..).unwrap_or_default();
            let count = run_length(rest, self.segments);
            let message = merge_run(first, rest.get(..count).unwrap_or_default());
            // All messages of one `sendmmsg` call must have the same control message.
            if let Some(last) = self.messages.last()
                && (last.local, last.segment) != (message.local, message.segment)
            {
                self.send(socket);
            }
            self.messages.push(message);
            at += count;
        }
        self.send(socket);
        self.octets.clear();
        self.responses.clear();
        self.lost
    }

    /// Sends the collected messages, retrying a rejected run as separate datagrams.
    fn send(&mut self, socket: &UdpSocket) {
        let mut at = 0;
        while let Some(message) = self.messages.get(at) {
            let rest = self.messages.get(at..).unwrap_or_default();
            let control = SendControlMessages {
                local: message.local,
                segment: message.segment,
            };
            match submit(socket, &mut self.sender, &self.octets, rest, control) {
                Ok(sent) => at += sent.max(1),
                Err(error) => {
                    if message.segment == 0 {
                        self.on_rejected(message.peer, error);
                    } else {
                        let message = message.clone();
                        self.send_separately(socket, &message, error);
                    }
                    at += 1;
                }
            }
        }
        self.messages.clear();
    }

    /// Sends the responses in `run` one by one, after sending them as one segmented message (UDP
    /// GSO) failed with `error`.
    fn send_separately(&mut self, socket: &UdpSocket, run: &OutgoingDatagram<P>, error: Errno) {
        let control = SendControlMessages {
            local: run.local,
            segment: 0,
        };
        let mut start = run.range.start;
        while start < run.range.end {
            let end = run.range.end.min(start + usize::from(run.segment));
            let one = OutgoingDatagram {
                range: start..end,
                segment: 0,
                ..*run
            };
            let one = std::slice::from_ref(&one);
            match submit(socket, &mut self.sender, &self.octets, one, control) {
                // Segmentation failed rather than the client, as with a driver without checksum
                // offload or an `IPsec` route. Disable it.
                Ok(_) if matches!(error, Errno::EIO | Errno::EINVAL) => self.segments = 1,
                Ok(_) => {}
                Err(error) => self.on_rejected(run.peer, error),
            }
            start = end;
        }
    }

    fn on_rejected(&mut self, peer: P, error: Errno) {
        self.lost += 1;
        self.last_rejection = Some((peer, error));
    }
}

/// Passes messages to the kernel, and returns the number that it accepted.
fn submit<P: PeerAddr>(
    socket: &UdpSocket,
    sender: &mut DatagramBatchSender<P>,
    octets: &[u8],
    messages: &[OutgoingDatagram<P>],
    control: SendControlMessages,
) -> Result<usize, Errno> {
    let messages = messages.iter().map(|message| {
        let octets = octets.get(message.range.clone());
        (octets.unwrap_or_default(), message.peer)
    });
    sender.send(socket, messages, control)
}

/// Returns the number of leading responses, at most `max`, that can form one segmented message:
/// those with the same client, source address and length, optionally followed by one shorter
/// response.
fn run_length<P: PeerAddr>(responses: &[OutgoingDatagram<P>], max: usize) -> usize {
    let Some(first) = responses.first() else {
        return 0;
    };
    let segment = first.range.len();
    // The kernel rejects segments that would need fragmentation.
    if segment > usize::from(UDP_PAYLOAD) {
        return 1;
    }
    let mut count = 1;
    for next in responses.iter().skip(1).take(max.saturating_sub(1)) {
        let length = next.range.len();
        let has_same_route = next.peer == first.peer && next.local == first.local;
        let fits = length <= segment && next.range.end - first.range.start <= MAX_RUN_SIZE;
        // A response that was removed leaves a gap.
        let is_adjacent = next.range.start == first.range.start + count * segment;
        if !has_same_route || !fits || !is_adjacent {
            break;
        }
        count += 1;
        if length < segment {
            break;
        }
    }
    count
}

/// Merges consecutive responses to one client into one message that the kernel segments (UDP GSO).
fn merge_run<P: PeerAddr>(
    first: &OutgoingDatagram<P>,
    run: &[OutgoingDatagram<P>],
) -> OutgoingDatagram<P> {
    let end = run.last().map_or(first.range.end, |last| last.range.end);
    let segment = if run.len() > 1 {
        u16::try_from(first.range.len()).unwrap_or(0)
    } else {
        0
    };
    OutgoingDatagram {
        range: first.range.start..end,
        segment,
        ..*first
    }
}

/// The maximum number of responses in one batch.
const MAX_RESPONSES: usize = portolan_datagram::MAX_SEND_BATCH;

/// The capacity of the send buffer, in octets.
const BUFFER_SIZE: usize = 128 * 1024;

/// The maximum number of responses in one message (`UDP_MAX_SEGMENTS` before Linux 6.9).
const MAX_SEGMENTS: usize = 64;

/// The maximum size of one message in octets, slightly less than the IPv4 datagram limit.
const MAX_RUN_SIZE: usize = 65_000;

#[cfg(test)]
mod tests {
    use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV6};
    use std::time::Duration;

    use nix::sys::socket::{SockaddrIn, SockaddrIn6, setsockopt, sockopt};

    use super::*;

    #[test]
    fn responses_of_all_lengths_reach_their_clients() {
        for segments in [false, true] {
            let server = bind();
            let clients = [bind(), bind()];
            let mut outbox = UdpSendBatch::<SockaddrIn>::new(segments);
            let plan: [(usize, &[u8]); 9] = [
                (0, b"aaaa"),
                (0, b"bbbb"),
                (0, b"cc"),
                (0, b"dd"),
                (1, b"ee"),
                (1, b"fff"),
                (0, b"ggg"),
                (1, b"hhh"),
                (1, b"iii"),
            ];
            for (client, octets) in plan {
                outbox.push(octets, peer(&clients[client]), None);
            }
            assert_eq!(outbox.flush(&server), 0);
            for (number, client) in clients.iter().enumerate() {
                let expected: Vec<_> = plan
                    .iter()
                    .filter(|(to, _)| *to == number)
                    .map(|(_, octets)| octets.to_vec())
                    .collect();
                assert_eq!(read(client), expected, "{number} {segments}");
            }
        }
    }

    #[test]
    fn a_run_is_one_message() {
        let server = bind();
        let client = bind();
        setsockopt(&client, sockopt::UdpGroSegment, &true).unwrap();
        let mut outbox = UdpSendBatch::<SockaddrIn>::new(true);
        for octets in [&b"aaaa"[..], b"bbbb", b"cc", b"dddd"] {
            outbox.push(octets, peer(&client), None);
        }
        assert_eq!(outbox.flush(&server), 0);
        // With GRO enabled, the client receives each segmented message as one datagram.
        assert_eq!(read(&client), [&b"aaaabbbbcc"[..], b"dddd"]);
    }

    #[test]
    fn a_removed_response_does_not_become_part_of_a_run() {
        let server = bind();
        let client = bind();
        let other = bind();
        let mut outbox = UdpSendBatch::<SockaddrIn>::new(true);
        outbox.push(b"aaaa", peer(&client), None);
        outbox.push(b"bbbb", peer(&other), None);
        outbox.push(b"cccc", peer(&client), None);

        outbox.remove_if(|datagram| datagram.peer == other.local_addr().unwrap());

        assert_eq!(outbox.flush(&server), 0);
        assert_eq!(read(&client), [b"aaaa", b"cccc"]);
    }

    #[test]
    fn a_rejected_run_is_sent_as_separate_datagrams() {
        let server = bind();
        let client = bind();
        setsockopt(&client, sockopt::RcvBuf, &(4 << 20)).unwrap();
        let mut outbox = UdpSendBatch::<SockaddrIn>::new(true);
        // More segments than any kernel accepts.
        outbox.segments = 1000;
        let count = 600;
        for round in 0..2 {
            for number in 0..count {
                outbox.push(&encode_number(number), peer(&client), None);
            }
            assert_eq!(outbox.flush(&server), 0);
            let expected: Vec<_> = (0..count).map(encode_number).collect();
            assert_eq!(read(&client), expected, "{round}");
            assert_eq!(outbox.segments, 1);
        }
    }

    #[test]
    fn a_client_that_cannot_be_reached_does_not_stop_the_others() {
        let server = bind();
        let client = bind();
        let nowhere = SockaddrIn::new(127, 0, 0, 1, 0);
        let mut outbox = UdpSendBatch::<SockaddrIn>::new(true);
        for to in [nowhere, nowhere, peer(&client), nowhere, peer(&client)] {
            outbox.push(b"text", to, None);
        }
        assert_eq!(outbox.flush(&server), 3);
        assert_eq!(outbox.last_rejection(), Some((nowhere, Errno::EINVAL)));
        assert_eq!(read(&client).len(), 2);
        assert_eq!(outbox.segments, MAX_SEGMENTS);
    }

    #[test]
    fn responses_are_sent_from_the_address_that_was_queried() {
        let server = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).unwrap();
        let client = bind();
        let mut outbox = UdpSendBatch::<SockaddrIn>::new(true);
        let local = |last| {
            Some(LocalAddress {
                ip: Ipv4Addr::new(127, 0, 0, last).into(),
                interface: 0,
            })
        };
        for (octets, last) in [(b"aaaa", 2), (b"bbbb", 2), (b"cccc", 3), (b"dddd", 1)] {
            outbox.push(octets, peer(&client), local(last));
        }
        assert_eq!(outbox.flush(&server), 0);
        let mut buffer = [0; 16];
        let from: Vec<IpAddr> = (0..4)
            .map(|_| client.recv_from(&mut buffer).unwrap().1.ip())
            .collect();
        let expected = [2, 2, 3, 1].map(|last| IpAddr::from([127, 0, 0, last]));
        assert_eq!(from, expected);
    }

    #[test]
    #[ignore = "needs ipv6"]
    fn ipv6_and_mapped_addresses_are_served_from_one_socket() {
        let server = UdpSocket::bind((Ipv6Addr::UNSPECIFIED, 0)).unwrap();
        let v6 = bind_to(Ipv6Addr::LOCALHOST.into());
        let v4 = bind();
        let mapped = |client: &UdpSocket| {
            let address = client.local_addr().unwrap();
            let ip = match address.ip() {
                IpAddr::V4(v4) => v4.to_ipv6_mapped(),
                IpAddr::V6(v6) => v6,
            };
            SockaddrIn6::from(SocketAddrV6::new(ip, address.port(), 0, 0))
        };
        let mut outbox = UdpSendBatch::<SockaddrIn6>::new(true);
        let local = |ip: Ipv6Addr| {
            Some(LocalAddress {
                ip: ip.into(),
                interface: 0,
            })
        };
        let second = Ipv4Addr::new(127, 0, 0, 2);
        for octets in [b"aaaa", b"bbbb"] {
            outbox.push(octets, mapped(&v6), local(Ipv6Addr::LOCALHOST));
            outbox.push(octets, mapped(&v4), local(second.to_ipv6_mapped()));
        }
        assert_eq!(outbox.flush(&server), 0);
        assert_eq!(read(&v6), [b"aaaa", b"bbbb"]);
        let mut buffer = [0; 16];
        assert_eq!(v4.recv_from(&mut buffer).unwrap().1.ip(), second);
    }

    #[test]
    fn a_full_outbox_of_the_longest_responses_is_sent() {
        let server = bind();
        let client = bind();
        setsockopt(&client, sockopt::RcvBuf, &(4 << 20)).unwrap();
        setsockopt(&server, sockopt::SndBuf, &(4 << 20)).unwrap();
        let mut outbox = UdpSendBatch::<SockaddrIn>::new(true);
        let mut count = 0;
        while !outbox.is_full() {
            outbox.push(&[7; 1232], peer(&client), None);
            count += 1;
        }
        assert_eq!(outbox.flush(&server), 0);
        let received = read(&client);
        assert_eq!(received.len(), count);
        assert!(received.iter().all(|octets| octets.len() == 1232));
    }

    fn bind() -> UdpSocket {
        bind_to(Ipv4Addr::LOCALHOST.into())
    }

    fn bind_to(ip: IpAddr) -> UdpSocket {
        let socket = UdpSocket::bind((ip, 0)).unwrap();
        let timeout = Some(Duration::from_millis(100));
        socket.set_read_timeout(timeout).unwrap();
        socket
    }

    fn peer(socket: &UdpSocket) -> SockaddrIn {
        match socket.local_addr().unwrap() {
            SocketAddr::V4(v4) => v4.into(),
            SocketAddr::V6(v6) => panic!("{v6} is of the other family"),
        }
    }

    /// Reads datagrams until none arrives within the timeout.
    fn read(socket: &UdpSocket) -> Vec<Vec<u8>> {
        let mut buffer = [0; 2048];
        std::iter::from_fn(|| {
            let length = socket.recv(&mut buffer).ok()?;
            Some(buffer[..length].to_vec())
        })
        .collect()
    }

    fn encode_number(number: u16) -> Vec<u8> {
        number.to_be_bytes().to_vec()
    }
}
