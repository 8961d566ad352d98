//! An open-loop load for a client that shares its core with the fake container engine.
//!
//! Latency is the time from sending a query to the kernel's timestamp on its response, so it
//! includes the server's stalls but not the client's. Queries that fall due while the client is not
//! running are postponed, because sending them at once would make them wait for each other.

use std::io::IoSliceMut;
use std::net::UdpSocket;
use std::os::fd::AsRawFd as _;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::Context as _;
use nix::sys::socket::sockopt::ReceiveTimestampns;
use nix::sys::socket::{ControlMessageOwned, MsgFlags, recvmsg, setsockopt};
use nix::sys::time::TimeSpec;
use portolan_testkit::wait::clock;

use super::QUERY_TIMEOUT;
use super::generator::QueryGenerator;
use super::spec::LoadResults;

/// Sends one query every `pause` for the duration `length`.
pub(crate) fn run_load(
    sockets: &[UdpSocket],
    queries: &mut QueryGenerator,
    pause: Duration,
    length: Duration,
) -> anyhow::Result<LoadResults> {
    let socket = sockets.first().context("a socket")?;
    socket.set_nonblocking(true)?;
    setsockopt(socket, ReceiveTimestampns, &true)?;
    let mut sent_at = vec![None; usize::from(u16::MAX) + 1];
    let mut counts = LoadResults::default();
    let mut buffer = [0; 1500];
    let mut control = nix::cmsg_space!(TimeSpec);
    let start = clock();
    let mut due = Duration::ZERO;
    let mut sent = 0;
    while (due < length || counts.good + counts.bad < sent)
        && start.elapsed() < length + QUERY_TIMEOUT
    {
        let elapsed = start.elapsed();
        if due < length && due <= elapsed {
            let id = queries.fill_one();
            sent_at[usize::from(id)] = Some(wall_clock()?);
            // A query that fails to send is counted as lost.
            drop(socket.send(queries.octets()));
            due = (due + pause).max(elapsed + pause / 2);
            sent += 1;
        }
        let mut parts = [IoSliceMut::new(&mut buffer)];
        let descriptor = socket.as_raw_fd();
        let flags = MsgFlags::empty();
        let Ok(message) = recvmsg::<()>(descriptor, &mut parts, Some(&mut control), flags) else {
            continue;
        };
        let arrived = message
            .cmsgs()?
            .find_map(|control| match control {
                ControlMessageOwned::ScmTimestampns(time) => Some(Duration::from(time)),
                _ => None,
            })
            .context("the kernel gave no timestamp")?;
        let size = message.bytes;
        let [i0, i1, ..] = buffer;
        if let Some(sent_at) = sent_at[usize::from(u16::from_be_bytes([i0, i1]))].take() {
            counts.latencies.push(arrived.saturating_sub(sent_at));
            counts.add(queries, &buffer[..size]);
        }
    }
    counts.lost = sent.saturating_sub(counts.good + counts.bad);
    counts.duration = length;
    Ok(counts)
}

/// Reads the clock that the kernel's timestamps come from.
#[expect(clippy::disallowed_methods, reason = "a benchmark reads the clock")]
fn wall_clock() -> anyhow::Result<Duration> {
    Ok(SystemTime::now().duration_since(UNIX_EPOCH)?)
}
