//! The TCP load: connections with one query outstanding each.

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use portolan_testkit::wait::clock;

use super::generator::QueryGenerator;
use super::spec::LoadResults;

/// Sends queries over `connections` connections for the duration `length`.
pub(crate) fn run_load(
    server: SocketAddr,
    connections: usize,
    queries: &mut QueryGenerator,
    length: Duration,
) -> anyhow::Result<LoadResults> {
    let mut streams = Vec::new();
    for _ in 0..connections {
        let stream = TcpStream::connect(server)?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(READ_TIMEOUT))?;
        streams.push(stream);
    }
    let mut counts = LoadResults::default();
    let mut frame = Vec::new();
    for stream in &mut streams {
        send(stream, queries, &mut frame)?;
    }
    let start = clock();
    let mut buffer = [0; 1500];
    while start.elapsed() < length {
        for stream in &mut streams {
            counts.add(queries, receive(stream, &mut buffer)?);
            send(stream, queries, &mut frame)?;
        }
    }
    counts.duration = start.elapsed();
    Ok(counts)
}

/// Opens a connection for each query, for the duration `length`.
pub(crate) fn connect_for_each(
    server: SocketAddr,
    queries: &mut QueryGenerator,
    length: Duration,
) -> anyhow::Result<LoadResults> {
    let mut counts = LoadResults::default();
    let mut frame = Vec::new();
    let mut buffer = [0; 1500];
    let start = clock();
    while start.elapsed() < length {
        let mut stream = TcpStream::connect(server)?;
        stream.set_read_timeout(Some(READ_TIMEOUT))?;
        send(&mut stream, queries, &mut frame)?;
        counts.add(queries, receive(&mut stream, &mut buffer)?);
    }
    counts.duration = start.elapsed();
    Ok(counts)
}

/// Receives a response, with one system call if it arrives in one piece.
fn receive<'a>(stream: &mut TcpStream, buffer: &'a mut [u8; 1500]) -> anyhow::Result<&'a [u8]> {
    let mut filled = 0;
    loop {
        let rest = buffer.get_mut(filled..).unwrap_or_default();
        let count = stream.read(rest)?;
        ensure!(
            count > 0,
            "the server closed a connection, or said too much"
        );
        filled += count;
        let [l0, l1, ..] = *buffer;
        let end = 2 + usize::from(u16::from_be_bytes([l0, l1]));
        if filled >= 2 && filled >= end {
            return buffer.get(2..end).context("a response that fits");
        }
    }
}

/// Sends the next query.
fn send(
    stream: &mut TcpStream,
    queries: &mut QueryGenerator,
    frame: &mut Vec<u8>,
) -> anyhow::Result<()> {
    queries.fill_one();
    let length = u16::try_from(queries.octets().len())?;
    frame.clear();
    frame.extend_from_slice(&length.to_be_bytes());
    frame.extend_from_slice(queries.octets());
    Ok(stream.write_all(frame)?)
}

/// The time without a response after which a server is considered broken.
const READ_TIMEOUT: Duration = Duration::from_secs(5);
