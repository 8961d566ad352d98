//! Runs the load generator against one server and measures the cost.

pub(crate) mod encrypted;
pub(crate) mod generator;
mod paced;
mod quic;
pub(crate) mod spec;
mod stamped;
mod stream;

use std::net::UdpSocket;
use std::thread;
use std::time::Duration;

use anyhow::{Context as _, ensure};

use self::spec::{LoadResults, LoadSpec, NameSelection};
use crate::account;
use crate::machine::CpuAffinity;
use crate::servers::MeasuredServer;
use crate::statistics::{microseconds, percentiles};

/// The throughput, CPU cost and latency of one server in one round.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RoundSample {
    /// The number of responses.
    pub(crate) responses: f64,
    /// Responses per second.
    pub(crate) qps: f64,
    /// The server's CPU time per response, in microseconds.
    pub(crate) cost: f64,
    /// The client's CPU time per response, in microseconds.
    pub(crate) client_cost: f64,
    /// The percentage of queries that got no response.
    pub(crate) lost: f64,
    /// The median latency in microseconds, if the load measures latencies.
    pub(crate) p50: f64,
    /// The 99th percentile latency in microseconds, if the load measures latencies.
    pub(crate) p99: f64,
}

/// Runs the load generator on `core` against `server`, and measures both.
pub(crate) fn measure(
    server: &MeasuredServer,
    run: &LoadSpec,
    core: CpuAffinity,
) -> anyhow::Result<RoundSample> {
    let before = server.processor_time()?;
    let counts = generate(run, core)?;
    server.await_deferred_work();
    let used = server.processor_time()?.saturating_sub(before);
    // Reject error responses, since refusing queries is cheap but useless.
    let good = counts.good;
    let bad = counts.bad;
    let lost = f64::from(counts.lost);
    let received = f64::from(good + bad);
    let min_good_share = match run.selection {
        NameSelection::Verified(_) => 1.0,
        _ => MIN_GOOD_SHARE,
    };
    ensure!(
        f64::from(good) >= received * min_good_share && good > 0,
        "{} sent {good} correct and {bad} wrong responses, and lost {lost} queries",
        server.name,
    );
    let [p50, p99] = percentiles(counts.latencies.into_iter().map(microseconds), [50, 99]);
    Ok(RoundSample {
        responses: received,
        qps: received / counts.duration.as_secs_f64(),
        cost: microseconds(used) / received,
        client_cost: microseconds(counts.client_time) / received,
        lost: lost / (received + lost) * 100.0,
        p50,
        p99,
    })
}

/// Runs the load generator in a thread on `core`.
pub(crate) fn generate(run: &LoadSpec, core: CpuAffinity) -> anyhow::Result<LoadResults> {
    let generate = || {
        core.pin_thread()?;
        let before = account::client_time()?;
        let mut counts = generator::run(run)?;
        counts.client_time = account::client_time()?.saturating_sub(before);
        Ok(counts)
    };
    thread::scope(|scope| scope.spawn(generate).join().ok()).context("the generator panicked")?
}

/// Returns the order in which the servers take their turns in `round`. It rotates, so that no
/// server always follows the same pause.
pub(crate) fn in_turn<T>(all: &mut [T], round: u32) -> impl Iterator<Item = &mut T> {
    let (last, first) = all.split_at_mut(round as usize % all.len());
    first.iter_mut().chain(last)
}

/// Sends encoded queries without waiting for their responses.
pub(crate) fn send_all(socket: &UdpSocket, queries: &[Vec<u8>]) -> anyhow::Result<()> {
    for query in queries {
        socket.send(query)?;
    }
    Ok(())
}

/// Receives `count` responses with the response code `code`. With NOERROR they must have an answer.
pub(crate) fn receive_answers(socket: &UdpSocket, count: usize, code: u8) -> anyhow::Result<()> {
    let mut response = [0; 1500];
    for _ in 0..count {
        socket.recv(&mut response)?;
        let [_, _, _, flags, _, _, _, answers, ..] = response;
        let is_expected = flags & 0x0f == code && (code != NOERROR || answers > 0);
        ensure!(is_expected, "a query has failed");
    }
    Ok(())
}

/// The minimum share of responses with the expected code.
const MIN_GOOD_SHARE: f64 = 0.999;

/// The time after which a query is counted as lost.
const QUERY_TIMEOUT: Duration = Duration::from_millis(300);

/// Response codes (RFC 1035 §4.1.1).
pub(crate) const NOERROR: u8 = 0;
pub(crate) const NXDOMAIN: u8 = 3;
