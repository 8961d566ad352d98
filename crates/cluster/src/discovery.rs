//! Members that are found by broadcast.
//!
//! The datagram is Joyride's, with one field more: the number that a member
//! draws at start. By it a member knows its own datagrams; Joyride goes by the
//! name, so that two servers with one name never see each other. Whoever sends
//! none is a Joyride server: it is reported, and cannot be joined.
//!
//! Discovery is help, not a condition: a port in use or a network without
//! broadcast is a warning, and tried again.

use std::collections::BTreeSet;
use std::io;
use std::net::IpAddr;
use std::net::Ipv4Addr;
use std::net::SocketAddr;
use std::net::SocketAddrV4;
use std::time::Duration;

use portolan_problems::ProblemReporter;
use socket2::Domain;
use socket2::Protocol;
use socket2::Socket;
use socket2::Type;
use tokio::net::UdpSocket;
use tokio::sync::mpsc;
use tokio::time::Instant;
use tokio::time::sleep;
use tokio::time::sleep_until;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::interfaces::LocalInterface;
use crate::interfaces::interfaces;
use crate::member::MemberId;
use crate::problems;

use packet::DiscoveryPacket;
use seen_peers::SeenPeers;

mod packet;
mod seen_peers;

#[cfg(test)]
mod tests;

/// Somebody who was heard.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum DiscoveredPeer {
    /// A member, told of every second at most.
    Member {
        /// The member.
        id: MemberId,
        /// Where it was heard from, and its port.
        address: SocketAddr,
    },
    /// A Joyride server, told of once.
    Joyride {
        /// Its name.
        name: String,
        /// Where it was heard from, and its port.
        address: SocketAddr,
    },
}

/// Where to listen, and whom to tell.
#[derive(Clone, Debug)]
struct DiscoveryOptions {
    /// Address that is listened on.
    listen: SocketAddrV4,
    /// Where to broadcast to.
    targets: BroadcastTargets,
    /// What is broadcast.
    packet: DiscoveryPacket,
}

/// Where a broadcast goes.
#[derive(Clone, Debug)]
enum BroadcastTargets {
    /// To all hosts of every LAN, and to where the default route leads.
    Networks,
    /// To these, for tests.
    #[cfg(test)]
    Fixed(Vec<Ipv4Addr>),
}

/// When datagrams are sent after the start; then every [`PERIOD`].
const INITIAL_BURST: [Duration; 3] = [
    Duration::ZERO,
    Duration::from_millis(250),
    Duration::from_millis(750),
];

/// How often a datagram is sent. Joyride's.
const BROADCAST_INTERVAL: Duration = Duration::from_secs(5);

/// When what did not work is tried again.
const RETRY_DELAY: Duration = Duration::from_secs(30);

/// So many that were heard wait to be looked at.
const MAX_WAITING: usize = 64;

/// So many LANs are broadcast to.
const MAX_LANS: usize = 32;

/// Listens and broadcasts until told to stop.
pub(crate) fn listen(
    me: &MemberId,
    advertise: SocketAddr,
    port: u16,
    tasks: &TaskTracker,
    stop: CancellationToken,
) -> mpsc::Receiver<DiscoveredPeer> {
    let options = DiscoveryOptions {
        listen: SocketAddrV4::new(Ipv4Addr::UNSPECIFIED, port),
        targets: BroadcastTargets::Networks,
        packet: DiscoveryPacket::new(me, advertise.port()),
    };
    start(options, tasks, stop)
}

/// Listens and broadcasts as planned.
fn start(
    options: DiscoveryOptions,
    tasks: &TaskTracker,
    stop: CancellationToken,
) -> mpsc::Receiver<DiscoveredPeer> {
    let (discovered, receiver) = mpsc::channel(MAX_WAITING);
    tasks.spawn(stop.run_until_cancelled_owned(run(options, discovered)));
    receiver
}

/// Listens and broadcasts, or tries to.
async fn run(options: DiscoveryOptions, discovered: mpsc::Sender<DiscoveredPeer>) {
    let (reporter, port) = (ProblemReporter::new(), options.listen.port());
    loop {
        match open(options.listen) {
            Ok(socket) => {
                reporter.replace(problems::DISCOVERY_FAILS, []);
                let error = serve(&options, &socket, &discovered, &reporter).await;
                reporter.raise_with(problems::cannot_listen(port, &error), |problem| {
                    let (problem, hint) = (problem.kind.code, &*problem.remedy);
                    tracing::warn!(plugin = "docker-cluster", %error, problem, hint, "cannot hear members any more");
                });
            }
            Err(error) => reporter.raise_with(problems::cannot_listen(port, &error), |problem| {
                let (problem, hint) = (problem.kind.code, &*problem.remedy);
                tracing::warn!(plugin = "docker-cluster", address = %options.listen, %error, problem, hint, "cannot discover members");
            }),
        }
        sleep(RETRY_DELAY).await;
    }
}

/// Listens and broadcasts as long as the socket works.
async fn serve(
    options: &DiscoveryOptions,
    socket: &UdpSocket,
    discovered: &mpsc::Sender<DiscoveredPeer>,
    reporter: &ProblemReporter,
) -> io::Error {
    let began = Instant::now();
    let mut seen_peers = SeenPeers::new(options.packet.clone());
    let mut times = INITIAL_BURST
        .into_iter()
        .map(|after| began + after)
        .peekable();
    let mut due = times.next().unwrap_or(began);
    // One more than a datagram may have, to know one that is longer.
    let mut buffer = [0; packet::MAX_PACKET_SIZE + 1];
    loop {
        tokio::select! {
            received = socket.recv_from(&mut buffer) => match received {
                Ok((length, from)) => {
                    let octets = buffer.get(..length).unwrap_or_default();
                    let Some(answer) = seen_peers.on_datagram(octets, from, Instant::now(), discovered) else {
                        continue;
                    };
                    if answer {
                        let to = SocketAddr::new(from.ip(), options.listen.port());
                        // A broadcast follows within seconds.
                        drop(socket.send_to(&options.packet.encode(), to).await);
                    }
                }
                Err(error) => return error,
            },
            () = sleep_until(due) => {
                let to = options.targets.addresses(options.listen.port());
                broadcast(socket, &options.packet, &to, reporter).await;
                due = times.next().unwrap_or_else(|| Instant::now() + BROADCAST_INTERVAL);
            }
        }
    }
}

/// Sends a packet to each address, and reports whether that works.
async fn broadcast(
    socket: &UdpSocket,
    packet: &DiscoveryPacket,
    to: &[SocketAddr],
    reporter: &ProblemReporter,
) {
    let octets = packet.encode();
    let mut failures = Vec::new();
    for address in to {
        if let Err(error) = socket.send_to(&octets, address).await {
            failures.push((address, error));
        }
    }
    // There need not be a default route where a LAN is.
    if failures.len() < to.len() {
        failures.retain(|(address, _)| address.ip() != Ipv4Addr::BROADCAST);
    }
    let Some((address, error)) = failures.first() else {
        return reporter.replace(problems::DISCOVERY_FAILS, []);
    };
    reporter.raise_with(problems::cannot_broadcast(**address, error), |problem| {
        tracing::warn!(
            plugin = "docker-cluster",
            error = %format_args!("{address}: {error}"),
            problem = problem.kind.code,
            hint = problem.remedy,
            "cannot broadcast to members"
        );
    });
}

// === impl Targets ===

impl BroadcastTargets {
    /// The addresses to send to now.
    fn addresses(&self, port: u16) -> Vec<SocketAddr> {
        let targets = match self {
            Self::Networks => {
                // Where the system does not tell of LANs, the default route is all
                // that is left.
                let lans = lans(&interfaces().unwrap_or_default());
                let mut targets = vec![Ipv4Addr::BROADCAST];
                targets.extend(lans.into_iter().take(MAX_LANS));
                targets
            }
            #[cfg(test)]
            Self::Fixed(these) => these.clone(),
        };
        let port = |ip| SocketAddr::new(IpAddr::V4(ip), port);
        targets.into_iter().map(port).collect()
    }
}

/// The broadcast addresses of the LANs that this machine is in.
fn lans(interfaces: &[LocalInterface]) -> BTreeSet<Ipv4Addr> {
    interfaces
        .iter()
        .filter_map(LocalInterface::broadcast)
        .collect()
}

/// A socket that other servers of this host can have too.
fn open(address: SocketAddrV4) -> io::Result<UdpSocket> {
    let socket = Socket::new(Domain::IPV4, Type::DGRAM, Some(Protocol::UDP))?;
    socket.set_reuse_address(true)?;
    socket.set_reuse_port(true)?;
    socket.set_broadcast(true)?;
    socket.set_nonblocking(true)?;
    socket.bind(&SocketAddr::V4(address).into())?;
    UdpSocket::from_std(socket.into())
}
