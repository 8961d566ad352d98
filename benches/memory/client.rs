//! Client sockets, and a monitor that queries a local name throughout each phase.

use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use anyhow::Context as _;
use portolan_testkit::wait::{clock, pause};

use super::question::QueryKind;
use super::tally::OutcomeCounts;

/// The interval between the monitor's queries.
const MONITOR_INTERVAL: Duration = Duration::from_millis(20);

const MONITOR_TIMEOUT: Duration = Duration::from_secs(2);

/// A background thread that keeps querying a local name.
pub(crate) struct LocalNameMonitor {
    stop: Arc<AtomicBool>,
    thread: JoinHandle<anyhow::Result<MonitorResults>>,
}

/// The outcomes and the worst latency of a `LocalNameMonitor`'s queries.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct MonitorResults {
    pub(crate) tally: OutcomeCounts,
    /// The highest latency.
    pub(crate) longest: Duration,
}

impl LocalNameMonitor {
    pub(crate) fn start(server: SocketAddr) -> anyhow::Result<Self> {
        let stop = Arc::<AtomicBool>::default();
        let stopped = Arc::clone(&stop);
        let thread = thread::Builder::new().spawn(move || watch(server, &stopped))?;
        Ok(Self { stop, thread })
    }

    /// Stops the thread and returns its results.
    pub(crate) fn stop(self) -> anyhow::Result<MonitorResults> {
        self.stop.store(true, Ordering::Relaxed);
        self.thread.join().ok().context("the monitor panicked")?
    }
}

/// Queries the local name until `stopped` is set.
fn watch(server: SocketAddr, stopped: &AtomicBool) -> anyhow::Result<MonitorResults> {
    let socket = datagrams_from(address(0), server, MONITOR_TIMEOUT)?;
    let mut watched = MonitorResults::default();
    let mut buffer = [0; 512];
    for id in (0..=u16::MAX).cycle() {
        if stopped.load(Ordering::Relaxed) {
            break;
        }
        let begun = clock();
        socket.send(&QueryKind::Local.query(id, 0))?;
        match receive(&socket, &mut buffer, begun + MONITOR_TIMEOUT, |found| {
            found == id
        }) {
            Some((_, response)) => watched.tally.add(QueryKind::Local.classify(0, response)),
            None => watched.tally.lost += 1,
        }
        watched.longest = watched.longest.max(begun.elapsed());
        pause(MONITOR_INTERVAL);
    }
    Ok(watched)
}

/// Returns the loopback address of client number `client`.
pub(crate) fn address(client: u8) -> Ipv4Addr {
    Ipv4Addr::new(127, 0, 1, client)
}

/// Returns a UDP socket that is bound to `client` and connected to `server`.
pub(crate) fn datagrams_from(
    client: Ipv4Addr,
    server: SocketAddr,
    timeout: Duration,
) -> anyhow::Result<UdpSocket> {
    let socket = UdpSocket::bind((client, 0))?;
    socket.connect(server)?;
    socket.set_read_timeout(Some(timeout))?;
    Ok(socket)
}

/// Receives the next response whose ID `is_wanted` accepts. Returns `None` at `deadline`.
pub(crate) fn receive<'a>(
    socket: &UdpSocket,
    buffer: &'a mut [u8],
    deadline: Instant,
    is_wanted: impl Fn(u16) -> bool,
) -> Option<(u16, &'a [u8])> {
    loop {
        if clock() >= deadline {
            return None;
        }
        let Ok(length) = socket.recv(buffer) else {
            continue;
        };
        if let Some([i0, i1]) = buffer.get(..length)?.first_chunk::<2>() {
            let id = u16::from_be_bytes([*i0, *i1]);
            if is_wanted(id) {
                return Some((id, buffer.get(..length)?));
            }
        }
    }
}
