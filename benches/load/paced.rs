//! An open-loop load: queries are sent on schedule, whether or not earlier ones were answered.
//! Latency is measured from the scheduled time, so a server's stall affects all queries that were
//! due during it.

use std::net::UdpSocket;
use std::time::Duration;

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
    for socket in sockets {
        socket.set_nonblocking(true)?;
    }
    // The scheduled time of the outstanding query with each ID.
    let mut scheduled = vec![None; usize::from(u16::MAX) + 1];
    let mut counts = LoadResults::default();
    let mut buffer = [0; 1500];
    let start = clock();
    let mut due = Duration::ZERO;
    let mut sent = 0;
    let mut turn = sockets.iter().cycle();
    while (due < length || counts.good + counts.bad < sent)
        && start.elapsed() < length + QUERY_TIMEOUT
    {
        while due < length && due <= start.elapsed() {
            scheduled[usize::from(queries.fill_one())] = Some(due);
            // A query that fails to send is counted as lost.
            drop(turn.next().map(|socket| socket.send(queries.octets())));
            due += pause;
            sent += 1;
        }
        for socket in sockets {
            while let Ok(size) = socket.recv(&mut buffer) {
                let [i0, i1, ..] = buffer;
                if let Some(due) = scheduled[usize::from(u16::from_be_bytes([i0, i1]))].take() {
                    counts.latencies.push(start.elapsed().saturating_sub(due));
                    counts.add(queries, &buffer[..size]);
                }
            }
        }
    }
    counts.lost = sent.saturating_sub(counts.good + counts.bad);
    counts.duration = length;
    Ok(counts)
}
