//! The load generator, which runs as a child process and queries one server.
//!
//! Each socket keeps a fixed number of queries outstanding and sends a new one for each response.
//! Sockets are served in turn, because servers answer in turn. Bursts are sent and received with
//! one system call (`UDP_SEGMENT`, `recvmmsg`), so that the client is cheaper than the server.

use std::fmt;
use std::io::{IoSlice, IoSliceMut};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::os::fd::AsRawFd as _;
use std::str::FromStr;
use std::time::{Duration, Instant};

use anyhow::{Context as _, bail, ensure};
use nix::sys::socket::{ControlMessage, MsgFlags, MultiHeaders, recvmmsg, sendmsg};

use crate::encrypted::EncryptedTransport;
use crate::{encrypted, names, paced, stream};

/// The transport, socket count and pacing of the generated queries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LoadShape {
    /// 192 sockets with one query outstanding each, like many separate clients.
    Many,
    /// 8 sockets with bursts of up to 24 queries, like forwarders.
    Few,
    /// 32 TCP connections with one query outstanding each.
    Tcp,
    /// 10 encrypted connections with one query outstanding each.
    Encrypted(EncryptedTransport),
    /// Back-to-back TLS handshakes without queries.
    Handshakes,
    /// 8 sockets in an open loop, with this interval between queries.
    Paced(Duration),
}

/// The set of names that a load run queries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NameSelection {
    /// This many known names, queried repeatedly.
    Known(u32),
    /// Names that are unique to the round with this number, each queried once.
    Unknown(u32),
}

/// The parameters of one run of the load generator.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LoadSpec {
    pub(crate) server: SocketAddr,
    pub(crate) shape: LoadShape,
    pub(crate) selection: NameSelection,
    /// Whether queries have an OPT record.
    pub(crate) edns: bool,
    /// The duration in milliseconds. 0 means until each name has been queried once.
    pub(crate) milliseconds: u64,
}

/// The response counts and latencies of one run of the load generator.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct LoadResults {
    /// The number of NOERROR responses.
    pub(crate) good: u64,
    /// The number of other responses.
    pub(crate) bad: u64,
    /// The number of queries without a response.
    pub(crate) lost: u64,
    /// The duration of the run, in microseconds.
    pub(crate) microseconds: u64,
    /// The median latency in nanoseconds, or 0 if it was not measured.
    pub(crate) p50: u64,
    /// The 99th percentile latency in nanoseconds, or 0 if it was not measured.
    pub(crate) p99: u64,
}

/// A generator of equally long queries, which it writes back to back into a buffer.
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

/// Generates the load and prints the results for the parent process.
#[expect(clippy::print_stdout, reason = "the parent reads it")]
pub(crate) fn run(run: &LoadSpec) -> anyhow::Result<()> {
    println!("{}", generate_load(run)?);
    Ok(())
}

/// Generates the load and returns the results.
fn generate_load(run: &LoadSpec) -> anyhow::Result<LoadResults> {
    let length = Duration::from_millis(run.milliseconds);
    let mut queries = QueryGenerator::new(run.selection, run.edns);
    let (count, window) = match run.shape {
        LoadShape::Many => (192, 1),
        LoadShape::Few => (8, BURST),
        LoadShape::Paced(_) => (8, 0),
        LoadShape::Encrypted(encryption) => {
            return encrypted::run_load(run.server, encryption, &mut queries, length);
        }
        LoadShape::Handshakes => return encrypted::shake_hands(run.server),
        LoadShape::Tcp => return stream::run_load(run.server, 32, &mut queries, length),
    };
    let any: IpAddr = match run.server {
        SocketAddr::V4(_) => Ipv4Addr::LOCALHOST.into(),
        SocketAddr::V6(_) => Ipv6Addr::LOCALHOST.into(),
    };
    let mut sockets = Vec::new();
    for _ in 0..count {
        let socket = UdpSocket::bind((any, 0))?;
        socket.connect(run.server)?;
        socket.set_read_timeout(Some(QUERY_TIMEOUT))?;
        sockets.push(socket);
    }
    if let LoadShape::Paced(pause) = run.shape {
        return paced::run_load(&sockets, &mut queries, pause, length);
    }
    let mut counts = LoadResults::default();
    let mut headers = MultiHeaders::<()>::preallocate(BURST, None);
    let mut buffers = vec![[0; 1500]; BURST];
    for socket in &sockets {
        queries.send(socket, window)?;
    }
    let start = now();
    let end = length;
    while !queries.is_done(run.milliseconds, &counts) && (end.is_zero() || start.elapsed() < end) {
        for socket in &sockets {
            let before = counts.good + counts.bad;
            if window == 1 {
                let buffer = buffers.first_mut().context("a buffer")?;
                if let Ok(length) = socket.recv(buffer) {
                    counts.add(buffer.get(..length).unwrap_or_default());
                }
            } else {
                receive(socket, &mut headers, &mut buffers, &mut counts);
            }
            let received = usize::try_from(counts.good + counts.bad - before)?;
            if received == 0 {
                counts.lost += u64::try_from(window)?;
            }
            queries.send(socket, if received == 0 { window } else { received })?;
        }
    }
    counts.microseconds = u64::try_from(start.elapsed().as_micros())?;
    Ok(counts)
}

/// Receives a batch of responses, waiting for the first one until the socket times out.
fn receive(
    socket: &UdpSocket,
    headers: &mut MultiHeaders<()>,
    buffers: &mut [[u8; 1500]],
    counts: &mut LoadResults,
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
        counts.add(buffer.get(..length).unwrap_or_default());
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

    /// Returns whether an untimed run has received as many answers as there are names.
    fn is_done(&self, milliseconds: u64, counts: &LoadResults) -> bool {
        match self.selection {
            NameSelection::Known(count) if milliseconds == 0 => counts.good >= u64::from(count),
            NameSelection::Known(_) | NameSelection::Unknown(_) => false,
        }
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
            NameSelection::Known(count) => names::write_known(&mut self.octets, self.next, count),
            NameSelection::Unknown(round) => {
                names::write_unknown(&mut self.octets, round, self.next);
            }
        }
        self.octets.extend_from_slice(&[0, 1, 0, 1]);
        if self.edns {
            self.octets.extend_from_slice(OPT);
        }
        self.next = self.next.wrapping_add(1);
        self.length = u16::try_from(self.octets.len() - start).unwrap_or(0);
    }
}

impl LoadResults {
    /// Counts a response. Only QR and the rcode are checked, because the echo server returns no
    /// answers.
    pub(crate) fn add(&mut self, response: &[u8]) {
        let is_good =
            matches!(response, [_, _, flags, code, ..] if flags & 0x80 != 0 && code & 0x0f == 0);
        if is_good {
            self.good += 1;
        } else {
            self.bad += 1;
        }
    }
}

impl fmt::Display for LoadResults {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            good,
            bad,
            lost,
            microseconds,
            p50,
            p99,
        } = self;
        write!(f, "{good} {bad} {lost} {microseconds} {p50} {p99}")
    }
}

impl FromStr for LoadResults {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> anyhow::Result<Self> {
        let words: Vec<u64> = text
            .split_whitespace()
            .map(str::parse)
            .collect::<Result<_, _>>()?;
        let [good, bad, lost, microseconds, p50, p99] = words[..] else {
            bail!("the generator said {text:?}");
        };
        ensure!(microseconds > 0, "it took no time");
        Ok(Self {
            good,
            bad,
            lost,
            microseconds,
            p50,
            p99,
        })
    }
}

impl LoadShape {
    /// Returns the shape's form on the command line.
    fn word(self) -> String {
        match self {
            Self::Many => "many".to_owned(),
            Self::Few => "few".to_owned(),
            Self::Encrypted(EncryptedTransport::Tls) => "tls".to_owned(),
            Self::Encrypted(EncryptedTransport::Https) => "https".to_owned(),
            Self::Handshakes => "handshakes".to_owned(),
            Self::Tcp => "tcp".to_owned(),
            Self::Paced(pause) => pause.as_nanos().to_string(),
        }
    }
}

impl LoadSpec {
    /// Returns the command-line arguments that make a child process perform this run.
    pub(crate) fn arguments(&self) -> [String; 5] {
        let selection = match self.selection {
            NameSelection::Known(count) => format!("known:{count}"),
            NameSelection::Unknown(round) => format!("unknown:{round}"),
        };
        [
            self.server.to_string(),
            self.shape.word(),
            selection,
            u8::from(self.edns).to_string(),
            self.milliseconds.to_string(),
        ]
    }

    /// Parses the output of `arguments`.
    pub(crate) fn parse(words: &[String]) -> anyhow::Result<Self> {
        let [server, shape, selection, edns, milliseconds] = words else {
            bail!("five words say what to ask");
        };
        let (kind, number) = selection.split_once(':').context("what to ask")?;
        let number = number.parse()?;
        Ok(Self {
            server: server.parse()?,
            shape: match shape.as_str() {
                "many" => LoadShape::Many,
                "few" => LoadShape::Few,
                "tcp" => LoadShape::Tcp,
                "tls" => LoadShape::Encrypted(EncryptedTransport::Tls),
                "https" => LoadShape::Encrypted(EncryptedTransport::Https),
                "handshakes" => LoadShape::Handshakes,
                pause => LoadShape::Paced(Duration::from_nanos(pause.parse()?)),
            },
            selection: match kind {
                "known" => NameSelection::Known(number),
                _ => NameSelection::Unknown(number),
            },
            edns: edns == "1",
            milliseconds: milliseconds.parse()?,
        })
    }
}

#[expect(clippy::disallowed_methods, reason = "a benchmark reads the clock")]
fn now() -> Instant {
    Instant::now()
}

/// The number of queries per burst. Eight bursts fit in a server's default receive buffer.
const BURST: usize = 24;

/// The time after which a query is counted as lost.
const QUERY_TIMEOUT: Duration = Duration::from_millis(300);

/// An OPT record with a payload size of 1,232 bytes and no options.
const OPT: &[u8] = &[0, 0, 41, 4, 208, 0, 0, 0, 0, 0, 0];
