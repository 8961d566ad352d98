//! Chooses the ports of test servers.

use std::collections::{BTreeSet, VecDeque};
use std::fs;
use std::hash::{BuildHasher as _, RandomState};
use std::net::Ipv4Addr;
use std::ops::Range;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{SocketAddr as UnixAddr, UnixDatagram};

use parking_lot::Mutex;
use tokio::net::TcpSocket;

use super::allow_open_files;

/// The ports that tests choose from: above the well-known ones and below Linux's ephemeral range.
const TEST_PORT_RANGE: Range<u16> = 10_000..32_000;

/// The number of recent ports that stay reserved against other processes. Under `cargo test`, one
/// process takes more ports than it may have open files.
const MAX_RESERVATIONS: usize = 400;

/// Returns a port that is currently free for both UDP and TCP.
///
/// The port is outside the ephemeral range, so the system cannot assign it to another socket before
/// it is used. It is reserved against other tests.
///
/// # Panics
///
/// If no free port is found.
pub fn free_port() -> u16 {
    // The tests that share this process need more sockets than the usual soft limit of 1,024.
    drop(allow_open_files(0));
    let chance = RandomState::new();
    for attempt in 0..1_000_u16 {
        let offset =
            chance.hash_one(attempt) % u64::from(TEST_PORT_RANGE.end - TEST_PORT_RANGE.start);
        let port = TEST_PORT_RANGE.start + u16::try_from(offset).expect("fewer than 65,536 ports");
        if reserve(port) && is_unused(port) {
            return port;
        }
    }
    panic!("no port is free for UDP and TCP");
}

/// Reserves a port against the tests of this process, and by an abstract Unix socket against those of
/// others. Returns whether it was available.
fn reserve(port: u16) -> bool {
    static TAKEN: Mutex<BTreeSet<u16>> = Mutex::new(BTreeSet::new());
    static SOCKETS: Mutex<VecDeque<UnixDatagram>> = Mutex::new(VecDeque::new());
    let name = UnixAddr::from_abstract_name(format!("portolan-test-port-{port}"));
    let Ok(socket) = name.and_then(|name| UnixDatagram::bind_addr(&name)) else {
        return false;
    };
    let mut sockets = SOCKETS.lock();
    sockets.push_front(socket);
    sockets.truncate(MAX_RESERVATIONS);
    TAKEN.lock().insert(port)
}

/// Returns whether no socket has a port. The check must not occupy it, because a child that another
/// thread is starting would inherit the socket, and keep it for a moment.
fn is_unused(port: u16) -> bool {
    // This socket has `SO_REUSEADDR` and never listens, so a server can still bind the same port.
    let tcp = TcpSocket::new_v4().and_then(|socket| {
        socket.set_reuseaddr(true)?;
        socket.bind((Ipv4Addr::UNSPECIFIED, port).into())
    });
    let suffix = format!(":{port:04X}");
    let has_port = |table| {
        let sockets =
            fs::read_to_string(format!("/proc/thread-self/net/{table}")).unwrap_or_default();
        sockets
            .lines()
            .filter_map(|line| line.split_whitespace().nth(1))
            .any(|address| address.ends_with(&suffix))
    };
    tcp.is_ok() && !has_port("udp") && !has_port("udp6")
}
