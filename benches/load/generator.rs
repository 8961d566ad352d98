//! The load generator, which queries one server.
//!
//! Each socket keeps a fixed number of queries outstanding and sends a new one for each response.
//! Sockets are served in turn, because servers answer in turn. Bursts are sent and received with
//! one system call (`UDP_SEGMENT`, `recvmmsg`), so that the client is cheaper than the server.

use std::io::{IoSlice, IoSliceMut};
use std::net::UdpSocket;
use std::os::fd::AsRawFd as _;
use std::time::Duration;

use anyhow::Context as _;
use nix::sys::socket::{ControlMessage, MsgFlags, MultiHeaders, recvmmsg, sendmsg};
use portolan_testkit::wait::clock;

use super::encrypted::EncryptedTransport;
use super::spec::{LoadResults, LoadShape, LoadSpec, NameSelection};
use super::{NXDOMAIN, QUERY_TIMEOUT, encrypted, paced, quic, stamped, stream};
use crate::names;

/// A generator of queries, which it writes back to back into a buffer. The queries of a burst must
/// be equally long.
pub(crate) struct QueryGenerator {
    selection: NameSelection,
    /// Whether queries have an OPT record.
    edns: bool,
    /// The sequence number of the next query.
    next: u32,
    /// The encoded queries of the current burst.
    octets: Vec<u8>,
    /// The length of each query, in bytes.
    length: u16,
}

/// Generates the load and returns the results.
pub(super) fn run(run: &LoadSpec) -> anyhow::Result<LoadResults> {
    let length = Duration::from_millis(run.milliseconds.into());
    let mut queries = QueryGenerator::new(run.selection, run.edns);
    let (count, window) = match run.shape {
        LoadShape::Many => (192, 1),
        LoadShape::Sockets(count) => (count, 1),
        LoadShape::Few => (8, BURST),
        LoadShape::Paced(_) | LoadShape::Stamped(_) => (8, 0),
        LoadShape::Connections => {
            return stream::connect_for_each(run.server, &mut queries, length);
        }
        LoadShape::Encrypted(EncryptedTransport::Quic) => {
            return quic::run_load(run.server, &mut queries, length);
        }
        LoadShape::Encrypted(encryption) => {
            return encrypted::run_load(run.server, encryption, &mut queries, length);
        }
        LoadShape::Handshakes => return encrypted::shake_hands(run.server),
        LoadShape::Tcp => return stream::run_load(run.server, 32, &mut queries, length),
    };
    let mut sockets = Vec::new();
    for _ in 0..count {
        let socket = UdpSocket::bind((run.server.ip(), 0))?;
        socket.connect(run.server)?;
        socket.set_read_timeout(Some(QUERY_TIMEOUT))?;
        sockets.push(socket);
    }
    match run.shape {
        LoadShape::Paced(pause) => paced::run_load(&sockets, &mut queries, pause, length),
        LoadShape::Stamped(pause) => stamped::run_load(&sockets, &mut queries, pause, length),
        _ => run_closed_loop(&sockets, &mut queries, window, length),
    }
}

/// Keeps `window` queries outstanding on each socket for `length`. A length of zero means until
/// each name has been queried once.
fn run_closed_loop(
    sockets: &[UdpSocket],
    queries: &mut QueryGenerator,
    window: usize,
    length: Duration,
) -> anyhow::Result<LoadResults> {
    let mut counts = LoadResults::default();
    let mut headers = MultiHeaders::<()>::preallocate(BURST, None);
    let mut buffers = vec![[0; 1500]; BURST];
    for socket in sockets {
        queries.send(socket, window)?;
    }
    let start = clock();
    let end = if length.is_zero() {
        LONGEST_PASS
    } else {
        length
    };
    while start.elapsed() < end && !(length.is_zero() && queries.has_covered_all(&counts)) {
        for socket in sockets {
            let before = counts.good + counts.bad;
            if window == 1 {
                let buffer = buffers.first_mut().context("a buffer")?;
                if let Ok(length) = socket.recv(buffer) {
                    counts.add(queries, buffer.get(..length).unwrap_or_default());
                }
            } else {
                receive(socket, &mut headers, &mut buffers, |it| {
                    counts.add(queries, it);
                });
            }
            let received = usize::try_from(counts.good + counts.bad - before)?;
            if received == 0 {
                counts.lost += u32::try_from(window)?;
                // A server that has stalled must not cost one timeout for each socket.
                if start.elapsed() >= end && before > 0 || start.elapsed() >= LONGEST_PASS {
                    break;
                }
            }
            queries.send(socket, if received == 0 { window } else { received })?;
        }
    }
    // The server works on the last queries too, which matters if it is slow.
    if window == 1 {
        for socket in sockets {
            let buffer = buffers.first_mut().context("a buffer")?;
            let Ok(length) = socket.recv(buffer) else {
                break;
            };
            counts.add(queries, buffer.get(..length).unwrap_or_default());
        }
    }
    counts.duration = start.elapsed();
    Ok(counts)
}

/// Receives a batch of responses, waiting for the first one until the socket times out.
fn receive(
    socket: &UdpSocket,
    headers: &mut MultiHeaders<()>,
    buffers: &mut [[u8; 1500]],
    mut count: impl FnMut(&[u8]),
) {
    let mut lengths = [0; BURST];
    let mut filled = 0;
    {
        let mut rest = buffers.iter_mut();
        let mut parts: [[IoSliceMut<'_>; 1]; BURST] = std::array::from_fn(|_| {
            let buffer = rest.next().map_or(&mut [][..], |buffer| &mut buffer[..]);
            [IoSliceMut::new(buffer)]
        });
        let flags = MsgFlags::MSG_WAITFORONE;
        let descriptor = socket.as_raw_fd();
        if let Ok(messages) = recvmmsg(descriptor, headers, parts.iter_mut(), flags, None) {
            for (message, length) in messages.zip(&mut lengths) {
                *length = message.bytes;
                filled += 1;
            }
        }
    }
    for (buffer, length) in buffers.iter().zip(lengths).take(filled) {
        count(buffer.get(..length).unwrap_or_default());
    }
}

impl QueryGenerator {
    pub(crate) fn new(selection: NameSelection, edns: bool) -> Self {
        Self {
            selection,
            edns,
            next: 0,
            octets: Vec::new(),
            length: 0,
        }
    }

    /// Returns whether as many responses have arrived as there are names.
    fn has_covered_all(&self, counts: &LoadResults) -> bool {
        match self.selection {
            NameSelection::Known(count)
            | NameSelection::Verified(count)
            | NameSelection::Absent(count)
            | NameSelection::Translated(count)
            | NameSelection::Listed(count) => counts.good + counts.bad >= count,
            NameSelection::Mixed(count) => counts.good + counts.bad >= 2 * count,
            NameSelection::Only(_) => counts.good + counts.bad > 0,
            NameSelection::Unknown(_) => false,
        }
    }

    /// Returns whether `response` has the expected response code. The records are checked only
    /// on request, because the echo server returns none.
    pub(crate) fn is_expected(&self, response: &[u8]) -> bool {
        let expected = match self.selection {
            NameSelection::Verified(_) if !names::has_own_address(response) => return false,
            NameSelection::Translated(_) | NameSelection::Mixed(_)
                if response.get(6..8) == Some(&[0, 0]) =>
            {
                return false;
            }
            NameSelection::Absent(_) | NameSelection::Listed(_) => NXDOMAIN,
            _ => 0,
        };
        matches!(response, [_, _, flags, code, ..] if flags & 0x80 != 0 && code & 0x0f == expected)
    }

    /// Sends the next `count` queries with one system call.
    fn send(&mut self, socket: &UdpSocket, count: usize) -> anyhow::Result<()> {
        self.octets.clear();
        for _ in 0..count {
            self.push();
        }
        if count == 1 {
            // A query that fails to send is later counted as lost.
            drop(socket.send(&self.octets));
            return Ok(());
        }
        let parts = [IoSlice::new(&self.octets)];
        let control = [ControlMessage::UdpGsoSegments(&self.length)];
        let flags = MsgFlags::empty();
        sendmsg::<()>(socket.as_raw_fd(), &parts, &control, flags, None)
            .context("this kernel sends no bursts")?;
        Ok(())
    }

    /// Replaces the buffer with the next query, and returns its ID.
    pub(crate) fn fill_one(&mut self) -> u16 {
        self.octets.clear();
        let [.., i0, i1] = self.next.to_be_bytes();
        self.push();
        u16::from_be_bytes([i0, i1])
    }

    pub(crate) fn octets(&self) -> &[u8] {
        &self.octets
    }

    /// Appends the next query to the buffer.
    fn push(&mut self) {
        let start = self.octets.len();
        let [.., i0, i1] = self.next.to_be_bytes();
        let header = [i0, i1, 1, 0, 0, 1, 0, 0, 0, 0, 0, u8::from(self.edns)];
        self.octets.extend_from_slice(&header);
        match self.selection {
            NameSelection::Only(name) => names::write_wire(&mut self.octets, name),
            NameSelection::Mixed(count) => names::write_mixed(&mut self.octets, self.next, count),
            NameSelection::Known(count)
            | NameSelection::Verified(count)
            | NameSelection::Translated(count) => {
                names::write_known(&mut self.octets, self.next, count);
            }
            NameSelection::Unknown(round) => {
                names::write_unknown(&mut self.octets, round, self.next);
            }
            NameSelection::Absent(count) => names::write_absent(&mut self.octets, self.next, count),
            NameSelection::Listed(count) => names::write_listed(&mut self.octets, self.next, count),
        }
        let rtype = match self.selection {
            NameSelection::Translated(_) => 28,
            _ => 1,
        };
        self.octets.extend_from_slice(&[0, rtype, 0, 1]);
        if self.edns {
            self.octets.extend_from_slice(OPT);
        }
        self.next = self.next.wrapping_add(1);
        self.length = u16::try_from(self.octets.len() - start).unwrap_or(0);
    }
}

impl LoadResults {
    /// Counts a response to one of `queries`.
    pub(crate) fn add(&mut self, queries: &QueryGenerator, response: &[u8]) {
        if queries.is_expected(response) {
            self.good += 1;
        } else {
            self.bad += 1;
        }
    }
}

/// The number of queries per burst. Eight bursts fit in a server's default receive buffer.
const BURST: usize = 24;

/// The longest time that is spent on querying each name once.
const LONGEST_PASS: Duration = Duration::from_secs(20);

/// An OPT record with a payload size of 1,232 bytes and no options.
const OPT: &[u8] = &[0, 0, 41, 4, 208, 0, 0, 0, 0, 0, 0];
