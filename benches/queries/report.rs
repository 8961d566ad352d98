//! The tables of the CPU time and latency of queries, and the report.

use super::resources::ResourceResults;
use super::rounds::{PartResults, ServerResults};
use crate::load::RoundSample;
use crate::statistics::{mebibytes, median, quartiles};
use crate::table::Table;

/// The legend of the tables.
pub(crate) const NOTES: &str = "
us/query   The server's CPU time per response in microseconds: the median of all rounds, and their
           quartiles. Compare this figure, because it excludes the client and other processes.
x PEER     Responses per CPU time relative to PEER, as the median of each round's ratio. Above 1,
           the server is cheaper than PEER.
qps        The median number of responses per second.
client us  The client's median CPU time per response, in microseconds.
p50, p99   Latency percentiles in microseconds, as the median of all rounds. They are measured from
           the time at which each query was due or, beside container changes, at which it was sent.
lost %     The share of queries that got no response within 0.3 s.
MiB        Resident memory at the end, summed over the server's processes. Shared pages count once
           for each process.
echo       A server that returns each packet unchanged, 32 at a time, to show the kernel's cost.";

/// Renders the report, which begins with a list of `facts` about the run.
pub(crate) fn page(
    facts: &[String],
    targets: &Table,
    all: &[PartResults],
    resources: &[ResourceResults],
) -> String {
    let tables: String = all
        .iter()
        .map(table)
        .chain(resources.iter().map(ResourceResults::table))
        .map(|table| table.to_string())
        .collect();
    format!(
        "# Peers\n\nWritten by `just bench-peers`; `internals/benchmarks.md` has the method.\n\n\
         - {}\n{targets}\n![Peers](peers.svg)\n{tables}\n```text{NOTES}\n```\n",
        facts.join("\n- "),
    )
}

/// Returns the table of one part, with its notes.
pub(crate) fn table(results: &PartResults) -> Table {
    let mut table = if results.part.is_timed() {
        timed_table(results)
    } else {
        cost_table(results)
    };
    for note in &results.notes {
        table.note(note.clone());
    }
    table
}

/// Returns the table of a part that measures CPU time.
fn cost_table(results: &PartResults) -> Table {
    // If the reference peer is not selected, compare with the first build.
    let peer = results
        .row(results.part.peer())
        .unwrap_or_else(|| &results.rows[0]);
    let columns = format!(
        "server | us/query | quartiles | x {} | qps | {LAST_COLUMNS}",
        peer.name
    );
    let mut table = Table::new(results.part.title(), &columns);
    for row in &results.rows {
        let [lower, upper] = quartiles(row.samples.iter().map(|sample| sample.cost));
        table.row(format!(
            "{} | {:.2} | {lower:.2} to {upper:.2} | {:.3} | {:.0} | {}",
            row.name,
            row.median(|sample| sample.cost),
            median(ratios(row, peer, |sample| sample.cost)),
            row.median(|sample| sample.qps),
            last_cells(row),
        ));
    }
    table
}

/// Returns the table of a part that measures latency.
fn timed_table(results: &PartResults) -> Table {
    let columns = format!("server | p50 | p99 | p99, quartiles | qps | us/query | {LAST_COLUMNS}");
    let mut table = Table::new(results.part.title(), &columns);
    for row in &results.rows {
        let [lower, upper] = quartiles(row.samples.iter().map(|sample| sample.p99));
        table.row(format!(
            "{} | {:.0} | {:.0} | {lower:.0} to {upper:.0} | {:.0} | {:.2} | {}",
            row.name,
            row.median(|sample| sample.p50),
            row.median(|sample| sample.p99),
            row.median(|sample| sample.qps),
            row.median(|sample| sample.cost),
            last_cells(row),
        ));
    }
    table
}

/// The columns with which both kinds of table end.
const LAST_COLUMNS: &str = "client us | lost % | MiB";

fn last_cells(row: &ServerResults) -> String {
    format!(
        "{:.1} | {:.2} | {:.1}",
        row.median(|sample| sample.client_cost),
        row.median(|sample| sample.lost),
        mebibytes(row.resident_kib),
    )
}

/// Returns the ratio of the peer's value to our own for each round.
pub(crate) fn ratios(
    own: &ServerResults,
    peer: &ServerResults,
    metric: fn(&RoundSample) -> f64,
) -> Vec<f64> {
    own.samples
        .iter()
        .zip(&peer.samples)
        .map(|(own, peer)| metric(peer) / metric(own))
        .collect()
}
