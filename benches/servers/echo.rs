//! A baseline server that sends each query back as a response.
//!
//! It parses nothing and looks nothing up, so its cost is the kernel's cost for one datagram in and
//! one out. It receives and sends 32 datagrams per system call.

use std::io::{IoSlice, IoSliceMut};
use std::net::{SocketAddr, UdpSocket};
use std::os::fd::AsRawFd as _;
use std::thread;

use nix::sys::socket::sockopt::ReusePort;
use nix::sys::socket::{
    AddressFamily, MsgFlags, MultiHeaders, SockFlag, SockType, SockaddrIn, SockaddrIn6,
    SockaddrLike, bind, recvmmsg, sendmmsg, setsockopt, socket,
};

use super::{ECHO, MeasuredServer, POLL_INTERVAL, ServerCommand, ServerPlacement};
use crate::names::ZONE;

/// The argument that makes this program the echo server. An address and a thread count follow.
pub(crate) const FLAG: &str = "--echo";

/// Starts this program as the echo server, and waits until it answers.
pub(super) fn start(placement: ServerPlacement) -> anyhow::Result<MeasuredServer> {
    let command = ServerCommand::new(ECHO, &std::env::current_exe()?, placement);
    let arguments = format!("{FLAG} '{}' {}", command.address, placement.workers);
    let server = command.arguments(&arguments).start()?;
    server.poll("a response", POLL_INTERVAL, || {
        server.look_up(ZONE).is_some()
    })?;
    Ok(server)
}

/// Answers forever in `workers` threads, each with its own socket.
pub(crate) fn run(address: SocketAddr, workers: u32) -> anyhow::Result<()> {
    let work = move || match address {
        SocketAddr::V4(address) => work(AddressFamily::Inet, &SockaddrIn::from(address)),
        SocketAddr::V6(address) => work(AddressFamily::Inet6, &SockaddrIn6::from(address)),
    };
    for _ in 1..workers {
        thread::spawn(work);
    }
    work()
}

/// Binds one socket and answers on it forever.
fn work<P: SockaddrLike + Copy>(family: AddressFamily, address: &P) -> anyhow::Result<()> {
    let socket = socket(family, SockType::Datagram, SockFlag::SOCK_CLOEXEC, None)?;
    setsockopt(&socket, ReusePort, &true)?;
    bind(socket.as_raw_fd(), address)?;
    echo::<P>(&UdpSocket::from(socket))
}

/// Echoes datagrams on `socket`. `P` is the socket address type of its family.
fn echo<P: SockaddrLike + Copy>(socket: &UdpSocket) -> anyhow::Result<()> {
    let descriptor = socket.as_raw_fd();
    let mut incoming = MultiHeaders::<P>::preallocate(BATCH, None);
    let mut outgoing = MultiHeaders::<P>::preallocate(BATCH, None);
    let mut buffers = vec![[0; 512]; BATCH];
    loop {
        let mut lengths = [0; BATCH];
        let mut clients = [None; BATCH];
        let mut count = 0;
        {
            let mut rest = buffers.iter_mut();
            let mut parts: [[IoSliceMut<'_>; 1]; BATCH] = std::array::from_fn(|_| {
                let buffer = rest.next().map_or(&mut [][..], |buffer| &mut buffer[..]);
                [IoSliceMut::new(buffer)]
            });
            let flags = MsgFlags::MSG_WAITFORONE;
            let messages = recvmmsg(descriptor, &mut incoming, parts.iter_mut(), flags, None)?;
            for ((message, length), client) in messages.zip(&mut lengths).zip(&mut clients) {
                *length = message.bytes;
                *client = message.address;
                count += 1;
            }
        }
        for buffer in buffers.iter_mut().take(count) {
            buffer[2] |= RESPONSE;
        }
        let parts: [[IoSlice<'_>; 1]; BATCH] = std::array::from_fn(|index| {
            let buffer = buffers.get(index).map_or(&[][..], |buffer| &buffer[..]);
            let length = lengths.get(index).copied().unwrap_or_default();
            [IoSlice::new(buffer.get(..length).unwrap_or_default())]
        });
        let parts = &parts[..count];
        let clients = &clients[..count];
        let flags = MsgFlags::empty();
        // The client counts unsent responses as lost.
        sendmmsg(descriptor, &mut outgoing, parts, clients, [], flags)?.count();
    }
}

/// The number of datagrams per system call.
const BATCH: usize = 32;

/// QR, in the first octet of the flags (RFC 1035 §4.1.1).
const RESPONSE: u8 = 0x80;
