//! The project's performance targets, and whether they are met.

mod list;

use self::list::{RESOURCE_TARGETS, TARGETS};
use super::part::QueryPart;
use super::report::ratios;
use super::resources::ResourceResults;
use super::rounds::{PartResults, ServerResults};
use crate::load::RoundSample;
use crate::statistics::{mebibytes, median, quartiles};
use crate::table::Table;

/// The targets of one Portolan variant: the part, the label in the table, the variant's report
/// name, and the limits.
type QueryTargets = (QueryPart, &'static str, &'static str, &'static [QueryLimit]);

/// The targets for one quantity of a resource part: the report name of the Portolan variant,
/// the quantity, and the limits.
type ResourceTargets = (&'static str, &'static str, &'static [ResourceLimit]);

/// A limit on the cost of queries, usually relative to a peer.
#[derive(Clone, Copy)]
enum QueryLimit {
    /// At least this multiple of the peer's responses per CPU time.
    Responses(f64, &'static str),
    /// At most this multiple of the peer's CPU time.
    Cost(f64, &'static str),
    /// At most this multiple of the peer's median latency.
    P50(f64, &'static str),
    /// At most this multiple of the peer's p99 latency.
    P99(f64, &'static str),
    /// At most this many MiB of resident memory.
    Memory(f64),
}

/// A limit on a quantity of a resource part.
#[derive(Clone, Copy)]
enum ResourceLimit {
    /// At most this value.
    AtMost(f64),
    /// At least the value of this peer.
    AtLeastPeer(&'static str),
    /// At most this multiple of a peer's value for a quantity.
    Ratio(f64, &'static str, &'static str),
}

/// Returns the table of the targets whose parts and peers were measured.
pub(crate) fn table(all: &[PartResults], resources: &[ResourceResults]) -> Table {
    let mut table = Table::new("Targets", " | bar | measured | ");
    for &(part, what, own, limits) in TARGETS {
        let results = all.iter().find(|results| results.part == part);
        let row = |name: &str| results?.row(name);
        for (cells, is_met) in limits
            .iter()
            .filter_map(|limit| limit.judge(row(own)?, row))
        {
            table.judged_row(&format!("{what} | {cells}"), is_met);
        }
    }
    let value = |server: &str, quantity: &str| {
        resources
            .iter()
            .flat_map(|results| &results.figures)
            .find(|figure| figure.server == server && figure.quantity == quantity)
            .map(|figure| figure.value)
    };
    for &(own, quantity, limits) in RESOURCE_TARGETS {
        for limit in limits {
            if let Some((cells, is_met)) = limit.judge(own, quantity, value) {
                table.judged_row(&format!("{own}: {quantity} | {cells}"), is_met);
            }
        }
    }
    table
}

impl QueryLimit {
    /// Returns the cells for the limit and the measured value, and whether the limit is met.
    fn judge<'a>(
        self,
        own: &ServerResults,
        row: impl Fn(&str) -> Option<&'a ServerResults>,
    ) -> Option<(String, bool)> {
        let (bound, times, peer, metric): (_, _, _, fn(&RoundSample) -> f64) = match self {
            Self::Responses(times, peer) => ("at least", times, peer, |it| 1.0 / it.cost),
            Self::Cost(times, peer) => ("at most", times, peer, |it| it.cost),
            Self::P50(times, peer) => ("p50 at most", times, peer, |it| it.p50),
            Self::P99(times, peer) => ("p99 at most", times, peer, |it| it.p99),
            Self::Memory(most) => {
                let memory = mebibytes(own.resident_kib);
                return Some((
                    format!("at most {most} MiB | {memory:.1} MiB"),
                    memory <= most,
                ));
            }
        };
        let ratios = ratios(row(peer)?, own, metric);
        let ratio = median(ratios.iter().copied());
        let [lower, upper] = quartiles(ratios);
        let is_met = match self {
            Self::Responses(..) => ratio >= times,
            _ => ratio <= times,
        };
        let cells = format!("{bound} {times} of {peer} | {ratio:.3} ({lower:.2} to {upper:.2})");
        Some((cells, is_met))
    }
}

impl ResourceLimit {
    /// Returns the cells for the limit and the measured value, and whether the limit is met.
    fn judge(
        self,
        own: &str,
        quantity: &str,
        value: impl Fn(&str, &str) -> Option<f64>,
    ) -> Option<(String, bool)> {
        let own = value(own, quantity)?;
        Some(match self {
            Self::AtMost(most) => (format!("at most {most} | {own:.2}"), own <= most),
            Self::AtLeastPeer(peer) => {
                let ratio = own / value(peer, quantity)?;
                (format!("at least 1 of {peer} | {ratio:.2}"), ratio >= 1.0)
            }
            Self::Ratio(times, peer, quantity) => {
                let ratio = own / value(peer, quantity)?;
                let cells = format!("at most {times} of {peer}: {quantity} | {ratio:.2}");
                (cells, ratio <= times)
            }
        })
    }
}
