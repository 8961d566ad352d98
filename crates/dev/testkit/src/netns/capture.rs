//! Packet capture in a network namespace.

use std::net::UdpSocket;
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use anyhow::Context as _;
use nix::sys::socket::sockopt::RcvBuf;
use nix::sys::socket::{AddressFamily, SockFlag, SockProtocol, SockType, setsockopt, socket};
use parking_lot::Mutex;

use super::NetworkNamespace;

/// A recording of all packets in a namespace, which runs until it is dropped. On a loopback
/// interface each packet appears twice: when sent and when received.
#[derive(Debug)]
pub struct PacketCapture {
    packets: Arc<Mutex<Vec<CapturedPacket>>>,
    /// Whether the capture thread should exit.
    done: Arc<AtomicBool>,
}

/// A captured IPv4 packet that carries TCP or UDP.
#[derive(Clone, Debug)]
pub struct CapturedPacket {
    /// `true` for TCP, `false` for UDP.
    pub is_tcp: bool,
    /// The source port.
    pub from: u16,
    /// The destination port.
    pub to: u16,
    /// The whole packet, starting with the IP header.
    pub octets: Vec<u8>,
}

impl PacketCapture {
    /// Starts capturing packets in a namespace.
    ///
    /// # Errors
    ///
    /// Fails if the process may not open a packet socket.
    pub fn start(namespace: &NetworkNamespace) -> anyhow::Result<Self> {
        let socket = namespace.enter(|| {
            let socket: OwnedFd = socket(
                AddressFamily::Packet,
                SockType::Datagram,
                SockFlag::SOCK_CLOEXEC,
                SockProtocol::EthAll,
            )
            .context("a packet socket")?;
            setsockopt(&socket, RcvBuf, &RECEIVE_BUFFER)?;
            Ok(socket)
        })?;
        // `UdpSocket` is only a convenient wrapper for reading from the descriptor.
        let socket = UdpSocket::from(socket);
        socket.set_read_timeout(Some(POLL_INTERVAL))?;
        let capture = Self {
            packets: Arc::default(),
            done: Arc::default(),
        };
        let packets = Arc::clone(&capture.packets);
        let done = Arc::clone(&capture.done);
        thread::Builder::new().spawn(move || {
            let mut buffer = vec![0; 65_536];
            while !done.load(Ordering::Relaxed) {
                let Ok(length) = socket.recv(&mut buffer) else {
                    continue;
                };
                let packet = CapturedPacket::read(buffer.get(..length).unwrap_or_default());
                let mut packets = packets.lock();
                if packets.len() < MAX_PACKETS {
                    packets.extend(packet);
                }
            }
        })?;
        Ok(capture)
    }

    /// Returns the UDP and TCP packets captured so far.
    ///
    /// # Panics
    ///
    /// If the capture limit was reached, because the result would be incomplete.
    pub fn packets(&self) -> Vec<CapturedPacket> {
        let packets = self.packets.lock();
        assert!(packets.len() < MAX_PACKETS, "too many packets to keep");
        packets.clone()
    }
}

impl Drop for PacketCapture {
    fn drop(&mut self) {
        self.done.store(true, Ordering::Relaxed);
    }
}

impl CapturedPacket {
    /// Parses an IPv4 packet. Returns `None` unless it carries TCP or UDP.
    pub(super) fn read(octets: &[u8]) -> Option<Self> {
        let first = *octets.first()?;
        let protocol = *octets.get(9)?;
        if first >> 4 != 4 || !matches!(protocol, IP_PROTOCOL_TCP | IP_PROTOCOL_UDP) {
            return None;
        }
        let ports = octets.get(usize::from(first & 0x0f) * 4..)?;
        let [from, to] = [0, 2].map(|at| {
            ports
                .get(at..at + 2)
                .and_then(<[u8]>::first_chunk)
                .map_or(0, |octets| u16::from_be_bytes(*octets))
        });
        Some(Self {
            is_tcp: protocol == IP_PROTOCOL_TCP,
            from,
            to,
            octets: octets.to_vec(),
        })
    }

    /// Returns whether the packet contains this byte sequence.
    pub fn contains(&self, octets: &[u8]) -> bool {
        self.octets
            .windows(octets.len().max(1))
            .any(|window| window == octets)
    }
}

const IP_PROTOCOL_TCP: u8 = 6;

const IP_PROTOCOL_UDP: u8 = 17;

const MAX_PACKETS: usize = 100_000;

/// The size of the packet socket's receive buffer in bytes.
const RECEIVE_BUFFER: usize = 4 << 20;

/// The interval at which the capture thread checks whether it should exit.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
