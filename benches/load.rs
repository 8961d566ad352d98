//! Runs the load generator against one server and measures the cost.

use std::process::Command;

use anyhow::{Context as _, ensure};

use crate::load_spec::{LoadResults, LoadSpec, NameSelection};
use crate::machine::CpuAffinity;
use crate::servers::BenchServer;
use crate::{account, encrypted, machine};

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
    /// The median latency in microseconds, or 0 if it was not measured.
    pub(crate) p50: f64,
    /// The 99th percentile latency in microseconds, or 0 if it was not measured.
    pub(crate) p99: f64,
}

/// Runs the load generator on `core` against `server`, and measures both.
pub(crate) fn measure(
    server: &BenchServer,
    run: &LoadSpec,
    core: CpuAffinity,
) -> anyhow::Result<RoundSample> {
    let before = account::processor_time(server.pid())?;
    let client_before = account::time_of_ended_children()?;
    let counts = generate(run, core)?;
    server.await_deferred_work();
    let used = account::processor_time(server.pid())?.saturating_sub(before);
    let client_used = account::time_of_ended_children()?.saturating_sub(client_before);
    // Reject error responses, since refusing queries is cheap but useless.
    let received = number(counts.good + counts.bad);
    let min_good_share = match run.selection {
        NameSelection::Verified(_) => 1.0,
        _ => MIN_GOOD_SHARE,
    };
    ensure!(
        number(counts.good) >= received * min_good_share && counts.good > 0,
        "{} does not answer what it is asked: {counts}",
        server.name(),
    );
    Ok(RoundSample {
        responses: received,
        qps: received / number(counts.microseconds) * 1e6,
        cost: used.as_secs_f64() * 1e6 / received,
        client_cost: client_used.as_secs_f64() * 1e6 / received,
        lost: number(counts.lost) / (received + number(counts.lost)) * 100.0,
        p50: number(counts.p50) / 1e3,
        p99: number(counts.p99) / 1e3,
    })
}

/// Runs this program as the load generator in a child process.
pub(crate) fn generate(run: &LoadSpec, core: CpuAffinity) -> anyhow::Result<LoadResults> {
    let program = std::env::current_exe().context("where this program is")?;
    let program = program.to_str().context("a path in UTF-8")?;
    let words = machine::pinned_command(core, program);
    let (first, rest) = words.split_first().context("no program")?;
    let output = Command::new(first)
        .args(rest)
        .env(encrypted::CERTIFICATE, &encrypted::IDENTITY.certificate)
        .arg("--load")
        .args(run.arguments())
        .output()
        .context("cannot run the generator")?;
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    ensure!(output.status.success(), "the generator failed: {text}");
    text.parse()
}

/// Converts a count to `f64`, saturating at `u32::MAX`.
pub(crate) fn number(count: u64) -> f64 {
    f64::from(u32::try_from(count).unwrap_or(u32::MAX))
}

/// The minimum share of responses with the expected code.
const MIN_GOOD_SHARE: f64 = 0.999;
