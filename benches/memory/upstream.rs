//! An upstream that answers every name, fast enough for a million of them.

use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::{io, thread};

use portolan_testkit::process::free_port;

use super::question::respond;

/// The number of threads that answer UDP queries.
const THREADS: usize = 2;

/// Starts the upstream that answers every name. It runs until the process exits.
pub(crate) fn start() -> anyhow::Result<SocketAddr> {
    let (udp, tcp) = bind()?;
    let addr = udp.local_addr()?;
    for _ in 0..THREADS {
        let udp = udp.try_clone()?;
        thread::Builder::new().spawn(move || datagrams(&udp))?;
    }
    thread::Builder::new().spawn(move || {
        for stream in tcp.incoming().flatten() {
            drop(thread::Builder::new().spawn(move || serve_connection(stream)));
        }
    })?;
    Ok(addr)
}

/// Binds a UDP socket and a TCP listener to the same free port.
pub(crate) fn bind() -> anyhow::Result<(UdpSocket, TcpListener)> {
    let address = (Ipv4Addr::LOCALHOST, free_port());
    Ok((UdpSocket::bind(address)?, TcpListener::bind(address)?))
}

/// Answers UDP queries. Receive errors refer to earlier responses and are ignored.
fn datagrams(socket: &UdpSocket) {
    let mut buffer = [0; 4096];
    loop {
        let Ok((length, client)) = socket.recv_from(&mut buffer) else {
            continue;
        };
        let query = buffer.get(..length).unwrap_or_default();
        if let Ok(response) = respond(query, false) {
            drop(socket.send_to(&response, client));
        }
    }
}

/// Answers the queries on one connection in order.
fn serve_connection(mut stream: TcpStream) -> io::Result<()> {
    stream.set_nodelay(true)?;
    loop {
        let mut length = [0; 2];
        stream.read_exact(&mut length)?;
        let mut query = vec![0; usize::from(u16::from_be_bytes(length))];
        stream.read_exact(&mut query)?;
        let response = respond(&query, true).map_err(io::Error::other)?;
        let length = u16::try_from(response.len()).map_err(io::Error::other)?;
        stream.write_all(&[&length.to_be_bytes()[..], &response].concat())?;
    }
}
