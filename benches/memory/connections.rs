//! TCP loads: clients that read large answers, do not read them, send half a message, or stay idle.

use std::io::{ErrorKind, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::thread;
use std::time::Duration;

use anyhow::Context as _;
use portolan_testkit::client::stream_from;
use portolan_testkit::wait::pause;

use super::client::address;
use super::question::QueryKind;
use super::tally::OutcomeCounts;

/// The number of connections per client address, which is below the server's limit.
const PER_CLIENT: usize = 200;

/// The number of queries per connection whose answers are not read.
pub(crate) const UNREAD: u32 = 8;

/// The receive buffer size, in bytes, of clients that do not read.
const SMALL_BUFFER: usize = 4096;

const IO_TIMEOUT: Duration = Duration::from_secs(10);

/// The number of threads that read answers.
const READERS: usize = 8;

/// The behavior of a group of TCP clients. The value is the last octet of the group's first
/// address.
#[derive(Clone, Copy, Debug)]
pub(crate) enum ClientGroup {
    /// Clients that read their answers.
    Reading = 20,
    /// Clients that never read their answers.
    NonReading = 40,
    /// Clients that send half a message.
    Half = 60,
    /// Clients that send nothing.
    Idle = 80,
}

/// Opens `count` connections from the addresses of a client group.
pub(crate) fn open(
    server: SocketAddr,
    group: ClientGroup,
    count: usize,
) -> anyhow::Result<Vec<TcpStream>> {
    let receive = matches!(group, ClientGroup::NonReading).then_some(SMALL_BUFFER);
    (0..count)
        .map(|position| {
            let client = u8::try_from(position / PER_CLIENT)? + group as u8;
            let stream = stream_from(address(client), server, receive)?;
            stream.set_read_timeout(Some(IO_TIMEOUT))?;
            stream.set_write_timeout(Some(IO_TIMEOUT))?;
            Ok(stream)
        })
        .collect()
}

/// Requests a large answer on every connection, then reads them all. `first` is the number of the
/// first name; `step` is 0 if all request the same name.
pub(crate) fn query_large(
    streams: &mut [TcpStream],
    first: u32,
    step: u32,
) -> anyhow::Result<OutcomeCounts> {
    let numbers = || (0..).map(|position: u32| first + position * step);
    for (stream, number) in streams.iter_mut().zip(numbers()) {
        stream.write_all(&framed(&QueryKind::Large.query(7, number))?)?;
    }
    let part = streams.len().div_ceil(READERS).max(1);
    thread::scope(|scope| {
        let readers: Vec<_> = streams
            .chunks_mut(part)
            .zip((0..).step_by(part))
            .map(|(streams, skipped)| {
                scope.spawn(move || {
                    let mut tally = OutcomeCounts::default();
                    for (stream, number) in streams.iter_mut().zip(numbers().skip(skipped)) {
                        match read_message(stream) {
                            Ok(message) => tally.add(QueryKind::Large.classify(number, &message)),
                            Err(_) => tally.lost += 1,
                        }
                    }
                    tally
                })
            })
            .collect();
        let mut tally = OutcomeCounts::default();
        for reader in readers {
            tally += reader.join().ok().context("a reader")?;
        }
        Ok(tally)
    })
}

/// Requests the same large answers on every connection without reading them, and counts the
/// connections that the server closes.
pub(crate) fn query_without_reading(
    mut streams: Vec<TcpStream>,
    first: u32,
) -> anyhow::Result<OutcomeCounts> {
    for stream in &mut streams {
        for number in first..first + UNREAD {
            let query = framed(&QueryKind::Large.query(7, number))?;
            if stream.write_all(&query).is_err() {
                break;
            }
        }
    }
    // Connections stay open if their answers fit in the kernel's buffers.
    let closed = closed(streams, Duration::from_secs(8))?.closed;
    Ok(OutcomeCounts {
        closed,
        ..OutcomeCounts::default()
    })
}

/// Sends half of a 65,535-byte message on every connection, and waits for the server to close them.
pub(crate) fn send_half(mut streams: Vec<TcpStream>) -> anyhow::Result<OutcomeCounts> {
    let half = [&[255, 255][..], &[0; 32_768]].concat();
    for stream in &mut streams {
        // The connection may already be closed.
        drop(stream.write_all(&half));
    }
    closed(streams, Duration::from_secs(6))
}

/// Waits for `wait`, then counts the closed connections. Those still open are counted as lost.
fn closed(streams: Vec<TcpStream>, wait: Duration) -> anyhow::Result<OutcomeCounts> {
    pause(wait);
    let mut tally = OutcomeCounts::default();
    for mut stream in streams {
        stream.set_read_timeout(Some(Duration::from_millis(1)))?;
        let mut buffer = vec![0; 65_536];
        let is_open = loop {
            match stream.read(&mut buffer) {
                Ok(0) => break false,
                Ok(_) => {}
                Err(error) => break error.kind() == ErrorKind::WouldBlock,
            }
        };
        if is_open {
            tally.lost += 1;
        } else {
            tally.closed += 1;
        }
    }
    Ok(tally)
}

/// Reads one length-prefixed DNS message.
fn read_message(stream: &mut TcpStream) -> anyhow::Result<Vec<u8>> {
    let mut length = [0; 2];
    stream.read_exact(&mut length)?;
    let mut message = vec![0; usize::from(u16::from_be_bytes(length))];
    stream.read_exact(&mut message)?;
    Ok(message)
}

/// Adds the two-byte length prefix to a message.
fn framed(message: &[u8]) -> anyhow::Result<Vec<u8>> {
    let length = u16::try_from(message.len())?;
    Ok([&length.to_be_bytes()[..], message].concat())
}
