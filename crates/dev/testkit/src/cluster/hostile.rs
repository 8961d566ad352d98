//! Malformed traffic for testing the robustness of a node's gossip port.

use std::io::Write as _;
use std::iter;
use std::net::{SocketAddr, TcpStream, UdpSocket};
use std::time::Duration;

use crate::random::SeededRng;
use crate::wait::{TEST_TIMEOUT, pause};

/// TCP payloads that cause an endless loop or a 4 GiB allocation in a member that uses a length
/// without checking it.
const KILL_PAYLOADS: [&[u8]; 4] = [
    &[0x02],
    &[0x02, 0x80],
    &[0x0f, 0x01, 0xff, 0xff, 0xff, 0x00],
    &[0x0d, 0xff, 0xff, 0xff, 0xff, 0x0f],
];

/// Sends each of the [`KILL_PAYLOADS`] over several connections. Half are closed at once, and the
/// others stay open until the returned streams are dropped.
///
/// # Errors
///
/// Fails if a connection cannot be opened.
pub fn send_kill_payloads(to: SocketAddr) -> anyhow::Result<Vec<TcpStream>> {
    let mut open = Vec::new();
    for payload in KILL_PAYLOADS {
        for _ in 0..4 {
            open.push(connect(to, payload)?);
            drop(connect(to, payload)?);
        }
    }
    Ok(open)
}

/// Sends garbage over `count` TCP connections, which stay open until the returned streams are
/// dropped.
///
/// # Errors
///
/// Fails if a connection cannot be opened.
pub fn send_garbage(to: SocketAddr, seed: u64, count: usize) -> anyhow::Result<Vec<TcpStream>> {
    let send = |octets: Vec<u8>| {
        // Connect no faster than the server accepts, because the backlog is not under test.
        pause(Duration::from_millis(3));
        connect(to, &octets)
    };
    garbage(seed).take(count).map(send).collect()
}

/// Sends `count` garbage datagrams, at most about 20,000 per second.
///
/// # Errors
///
/// Fails if a socket cannot be created or sending fails.
pub fn send_datagrams(to: SocketAddr, seed: u64, count: usize) -> anyhow::Result<()> {
    let socket = UdpSocket::bind((to.ip(), 0))?;
    for (number, octets) in garbage(seed).take(count).enumerate() {
        socket.send_to(&octets, to)?;
        if number % 100 == 0 {
            pause(Duration::from_millis(5));
        }
    }
    Ok(())
}

/// Generates invalid messages: random bytes, some of which start with a valid message type or a
/// false length.
fn garbage(seed: u64) -> impl Iterator<Item = Vec<u8>> {
    let mut rng = SeededRng::new(seed);
    iter::repeat_with(move || {
        let length = match rng.below(8) {
            0 => rng.below(4),
            1 => 1_300 + rng.below(100),
            _ => rng.below(200),
        };
        let mut octets = rng.octets(length);
        // Membership message types are below 16. Our own messages start with version 1 and a type
        // below 6.
        match (rng.below(4), octets.as_mut_slice()) {
            (0, [kind, ..]) => *kind %= 16,
            (1, [kind, first, second, ..]) => {
                *kind %= 16;
                [*first, *second] = [0xff, 0x7f];
            }
            (2, [version, kind, ..]) => {
                *version = 1;
                *kind %= 6;
            }
            _ => {}
        }
        octets
    })
}

fn connect(to: SocketAddr, octets: &[u8]) -> anyhow::Result<TcpStream> {
    let mut stream = TcpStream::connect_timeout(&to, TEST_TIMEOUT)?;
    // The server may close the connection first.
    let _ = stream.write_all(octets);
    Ok(stream)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn garbage_varies_in_length_and_is_deterministic() {
        let some: Vec<Vec<u8>> = garbage(1).take(1_000).collect();
        assert!(some.iter().any(Vec::is_empty));
        assert!(some.iter().any(|octets| octets.len() > 1_300));
        assert!(some.iter().all(|octets| octets.len() < 1_400));
        assert_eq!(some, garbage(1).take(1_000).collect::<Vec<_>>());
    }
}
