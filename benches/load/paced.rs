//! An open-loop load: queries are sent on schedule, whether or not earlier ones were answered.
//! Latency is measured from the scheduled time, so a server's stall affects all queries that were
//! due during it.

use std::net::UdpSocket;
use std::time::{Duration, Instant};

use crate::generator::QueryGenerator;
use crate::load_spec::LoadResults;

/// The outstanding queries of an open-loop load, with the results so far.
struct OutstandingQueries {
    /// The scheduled time of the query with each ID, or `None` if it is not outstanding.
    due: Vec<Option<Duration>>,
    /// The latencies of the answered queries.
    latencies: Vec<Duration>,
    counts: LoadResults,
}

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
    let mut waiting = OutstandingQueries {
        due: vec![None; usize::from(u16::MAX) + 1],
        latencies: Vec::new(),
        counts: LoadResults::default(),
    };
    let (start, mut due, mut sent) = (now(), Duration::ZERO, 0_u64);
    let mut turn = sockets.iter().cycle();
    while (due < length || waiting.counts.good + waiting.counts.bad < sent)
        && start.elapsed() < length + QUERY_TIMEOUT
    {
        while due < length && due <= start.elapsed() {
            let id = queries.fill_one();
            if let Some(slot) = waiting.due.get_mut(usize::from(id)) {
                *slot = Some(due);
            }
            // A query that fails to send is counted as lost.
            drop(turn.next().map(|socket| socket.send(queries.octets())));
            due += pause;
            sent += 1;
        }
        for socket in sockets {
            waiting.receive(socket, queries, start);
        }
    }
    let OutstandingQueries {
        mut latencies,
        mut counts,
        ..
    } = waiting;
    latencies.sort_unstable();
    counts.lost = sent.saturating_sub(counts.good + counts.bad);
    counts.microseconds = u64::try_from(length.as_micros())?;
    counts.p50 = percentile(&latencies, 50);
    counts.p99 = percentile(&latencies, 99);
    Ok(counts)
}

impl OutstandingQueries {
    /// Reads all available responses and records their latencies.
    fn receive(&mut self, socket: &UdpSocket, queries: &QueryGenerator, start: Instant) {
        let mut buffer = [0; 1500];
        while let Ok(length) = socket.recv(&mut buffer) {
            let response = buffer.get(..length).unwrap_or_default();
            let [i0, i1, ..] = *response else { continue };
            let slot = self.due.get_mut(usize::from(u16::from_be_bytes([i0, i1])));
            if let Some(due) = slot.and_then(Option::take) {
                self.latencies.push(start.elapsed().saturating_sub(due));
                self.counts.add(queries, response);
            }
        }
    }
}

/// Returns a percentile of the `sorted` latencies, in nanoseconds.
pub(crate) fn percentile(sorted: &[Duration], percent: usize) -> u64 {
    let found = sorted.get(sorted.len() * percent / 100);
    found.map_or(0, |latency| {
        u64::try_from(latency.as_nanos()).unwrap_or(u64::MAX)
    })
}

#[expect(clippy::disallowed_methods, reason = "a benchmark reads the clock")]
fn now() -> Instant {
    Instant::now()
}

/// The time after which a query is counted as lost.
pub(crate) const QUERY_TIMEOUT: Duration = Duration::from_millis(300);
