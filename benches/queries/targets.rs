//! The project's performance targets, and whether they are met.

#[path = "targets/list.rs"]
mod list;

use self::list::{RESOURCE_TARGETS, TARGETS};
use crate::answers::AnswerCosts;
use crate::load::RoundSample;
use crate::report;
use crate::resources::ResourceResults;
use crate::rounds::ScenarioResults;
use crate::scenario::QueryScenario;

/// A performance goal for one scenario and Portolan variant.
struct PerformanceTarget {
    scenario: QueryScenario,
    /// The label in the table.
    what: &'static str,
    /// The report name of the Portolan variant that must meet the target.
    own: &'static str,
    bar: TargetThreshold,
}

/// The limit that a performance target sets, usually relative to a peer.
#[derive(Clone, Copy)]
enum TargetThreshold {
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

/// A limit on one quantity of a resource scenario.
struct ResourceTarget {
    /// The report name of the Portolan variant that must meet the target.
    own: &'static str,
    quantity: &'static str,
    limit: ResourceLimit,
}

#[derive(Clone, Copy)]
enum ResourceLimit {
    /// At most this value.
    Value(f64),
    /// At least the value of this peer.
    AtLeastPeer(&'static str),
    /// At most a multiple of a peer's value for `quantity`.
    Ratio {
        times: f64,
        peer: &'static str,
        quantity: &'static str,
    },
}

/// The measured value for a performance target, and whether it meets the target.
struct TargetResult {
    /// The formatted value.
    text: String,
    is_met: bool,
}

/// Renders the Markdown table of all targets.
pub(crate) fn table(
    all: &[ScenarioResults],
    resources: &[ResourceResults],
    answers: Option<&AnswerCosts>,
) -> String {
    let head = "\n## Targets\n\n| | bar | measured | |\n|---|---|---|---|\n".to_owned();
    let rows = TARGETS.iter().map(|target| {
        let bar = target.bar.text();
        line(target.what, &bar, target.reached(all))
    });
    let rows = rows.chain(RESOURCE_TARGETS.iter().map(|target| target.line(resources)));
    let answers = USER_SPACE.iter().map(|&(names, bar)| {
        let what = format!("an answer in user space, {names} names");
        let measured = answers.and_then(|answers| answers.nanoseconds.get(&names));
        let reached = measured.map(|&measured| TargetResult {
            text: format!("{measured:.0} ns"),
            is_met: measured <= bar,
        });
        line(
            &what,
            &format!("at most {bar:.0} ns"),
            reached.ok_or_else(left_out),
        )
    });
    [head].into_iter().chain(rows).chain(answers).collect()
}

/// Renders one row of the table.
fn line(what: &str, bar: &str, reached: Result<TargetResult, String>) -> String {
    let (text, verdict) = match reached {
        Ok(TargetResult { text, is_met: true }) => (text, "met".to_owned()),
        Ok(TargetResult { text, .. }) => (text, "**missed**".to_owned()),
        Err(why) => (String::new(), format!("not measured: {why}")),
    };
    format!("| {what} | {bar} | {text} | {verdict} |\n")
}

impl PerformanceTarget {
    /// Returns the result for this target, or the reason why it was not measured.
    fn reached(&self, all: &[ScenarioResults]) -> Result<TargetResult, String> {
        let mut all = all.iter();
        let results = all.find(|results| results.scenario == self.scenario);
        let results = results.ok_or_else(left_out)?;
        let row = |name| {
            let row = results.row(name);
            row.ok_or_else(|| format!("{name} is not there"))
        };
        let own = row(self.own)?;
        let (times, name, is_least) = match self.bar {
            TargetThreshold::Responses(times, peer) => (times, peer, true),
            TargetThreshold::Cost(times, peer)
            | TargetThreshold::P50(times, peer)
            | TargetThreshold::P99(times, peer) => (times, peer, false),
            TargetThreshold::Memory(most) => {
                let memory = report::mebibytes(own.resident_kib);
                return Ok(TargetResult {
                    text: format!("{memory:.1} MiB"),
                    is_met: memory <= most,
                });
            }
        };
        let peer = row(name)?;
        let measured = |sample: &RoundSample| match self.bar {
            TargetThreshold::P50(..) => sample.p50,
            TargetThreshold::P99(..) => sample.p99,
            _ => sample.cost,
        };
        let ratios: Vec<f64> = if is_least {
            report::ratios(own, peer, measured).collect()
        } else {
            report::ratios(peer, own, measured).collect()
        };
        let median = report::median(ratios.iter().copied());
        let (lower, upper) = report::quartiles(ratios);
        Ok(TargetResult {
            text: format!("{median:.3} ({lower:.2} to {upper:.2})"),
            is_met: if is_least {
                median >= times
            } else {
                median <= times
            },
        })
    }
}

impl ResourceTarget {
    /// Renders the row of this target.
    fn line(&self, all: &[ResourceResults]) -> String {
        let value = |server: &str, quantity: &str| {
            let mut figures = all.iter().flat_map(|results| &results.figures);
            let figure = figures.find(|it| it.server == server && it.quantity == quantity);
            figure
                .map(|it| it.value)
                .ok_or_else(|| format!("{server} was left out"))
        };
        let own = value(self.own, self.quantity);
        let (limit, bar, measured) = match self.limit {
            ResourceLimit::Value(most) => (most, format!("at most {most}"), own),
            ResourceLimit::AtLeastPeer(peer) => (
                1.0,
                format!("at least 1 of {peer}"),
                own.and_then(|own| Ok(own / value(peer, self.quantity)?)),
            ),
            ResourceLimit::Ratio {
                times,
                peer,
                quantity,
            } => (
                times,
                format!("at most {times} of {peer}: {quantity}"),
                own.and_then(|own| Ok(own / value(peer, quantity)?)),
            ),
        };
        let reached = measured.map(|measured| TargetResult {
            text: format!("{measured:.2}"),
            is_met: match self.limit {
                ResourceLimit::AtLeastPeer(_) => measured >= limit,
                ResourceLimit::Value(_) | ResourceLimit::Ratio { .. } => measured <= limit,
            },
        });
        line(&format!("{}: {}", self.own, self.quantity), &bar, reached)
    }
}

impl TargetThreshold {
    /// Describes the threshold for the table.
    fn text(self) -> String {
        match self {
            Self::Responses(times, peer) => format!("at least {times} of {peer}"),
            Self::Cost(times, peer) => format!("at most {times} of {peer}"),
            Self::P50(times, peer) => format!("p50 at most {times} of {peer}"),
            Self::P99(times, peer) => format!("p99 at most {times} of {peer}"),
            Self::Memory(most) => format!("at most {most} MiB"),
        }
    }
}

/// Returns the reason given for targets whose scenario was not selected.
fn left_out() -> String {
    "left out".to_owned()
}

/// The target nanoseconds per answer, by the number of names in the table.
const USER_SPACE: [(u32, f64); 2] = [(10_000, 100.0), (100_000, 150.0)];
