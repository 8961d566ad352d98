//! The project's performance targets, and whether they are met.

use crate::answers::AnswerCosts;
use crate::load::RoundSample;
use crate::rounds::ScenarioResults;
use crate::scenario::QueryScenario;
use crate::{report, servers};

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

/// The measured value for a performance target, and whether it meets the target.
struct TargetResult {
    /// The formatted value.
    text: String,
    is_met: bool,
}

/// Renders the Markdown table of all targets.
pub(crate) fn table(all: &[ScenarioResults], answers: Option<&AnswerCosts>) -> String {
    let head = "\n## Targets\n\n| | bar | measured | |\n|---|---|---|---|\n".to_owned();
    let rows = TARGETS.iter().map(|target| {
        let bar = target.bar.text();
        line(target.what, &bar, target.reached(all))
    });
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

/// Creates a target for the default Portolan variant.
const fn target(
    scenario: QueryScenario,
    what: &'static str,
    bar: TargetThreshold,
) -> PerformanceTarget {
    PerformanceTarget {
        scenario,
        what,
        own: servers::PORTOLAN,
        bar,
    }
}

/// All targets, in table order.
const TARGETS: [PerformanceTarget; 28] = [
    target(
        QueryScenario::Many,
        MANY,
        TargetThreshold::Responses(0.92, servers::ECHO),
    ),
    target(
        QueryScenario::Many,
        MANY,
        TargetThreshold::Responses(1.0, servers::NSD),
    ),
    target(
        QueryScenario::Many,
        MANY,
        TargetThreshold::Responses(1.0, servers::KNOT),
    ),
    target(
        QueryScenario::Many,
        MANY,
        TargetThreshold::Responses(1.0, servers::UNBOUND),
    ),
    target(
        QueryScenario::Many,
        MANY,
        TargetThreshold::Responses(1.9, servers::COREDNS),
    ),
    target(
        QueryScenario::Many,
        MANY,
        TargetThreshold::Responses(4.0, servers::USUAL_COREDNS),
    ),
    target(
        QueryScenario::Many,
        "metrics",
        TargetThreshold::Cost(1.05, servers::NO_METRICS),
    ),
    PerformanceTarget {
        own: servers::NO_SEGMENTS,
        ..target(
            QueryScenario::Few,
            PLAIN,
            TargetThreshold::Responses(0.88, servers::ECHO),
        )
    },
    PerformanceTarget {
        own: servers::NO_SEGMENTS,
        ..target(
            QueryScenario::Few,
            PLAIN,
            TargetThreshold::Responses(1.0, servers::NSD),
        )
    },
    PerformanceTarget {
        own: servers::NO_SEGMENTS,
        ..target(
            QueryScenario::Few,
            PLAIN,
            TargetThreshold::Responses(2.3, servers::COREDNS),
        )
    },
    target(
        QueryScenario::Few,
        FEW,
        TargetThreshold::Responses(2.0, servers::ECHO),
    ),
    target(
        QueryScenario::Few,
        FEW,
        TargetThreshold::Responses(2.0, servers::NSD),
    ),
    target(
        QueryScenario::Few,
        FEW,
        TargetThreshold::Responses(2.0, servers::KNOT),
    ),
    target(
        QueryScenario::Few,
        FEW,
        TargetThreshold::Responses(6.0, servers::COREDNS),
    ),
    target(
        QueryScenario::CacheHit,
        HIT,
        TargetThreshold::Responses(1.2, servers::DNSDIST),
    ),
    target(
        QueryScenario::CacheHit,
        HIT,
        TargetThreshold::Responses(1.2, servers::UNBOUND),
    ),
    target(
        QueryScenario::CacheHit,
        HIT,
        TargetThreshold::Responses(3.5, servers::COREDNS),
    ),
    target(
        QueryScenario::CacheMiss,
        MISS,
        TargetThreshold::Responses(1.0, servers::DNSDIST),
    ),
    target(
        QueryScenario::CacheMiss,
        MISS,
        TargetThreshold::Responses(2.7, servers::COREDNS),
    ),
    target(
        QueryScenario::Tls,
        "over TLS",
        TargetThreshold::Cost(1.0, servers::DNSDIST),
    ),
    target(
        QueryScenario::Tls,
        "over TLS",
        TargetThreshold::Cost(1.0, servers::UNBOUND),
    ),
    target(
        QueryScenario::Https,
        "over HTTPS",
        TargetThreshold::Cost(1.0, servers::DNSDIST),
    ),
    target(
        QueryScenario::Https,
        "over HTTPS",
        TargetThreshold::Cost(1.0, servers::UNBOUND),
    ),
    target(
        QueryScenario::Latency,
        HALF,
        TargetThreshold::P50(1.2, servers::NSD),
    ),
    target(
        QueryScenario::Latency,
        HALF,
        TargetThreshold::P50(0.5, servers::COREDNS),
    ),
    PerformanceTarget {
        own: servers::CHURNING,
        ..target(
            QueryScenario::Churn,
            CHURN,
            TargetThreshold::P99(1.2, servers::PORTOLAN),
        )
    },
    target(
        QueryScenario::Many,
        "memory, 10,000 names",
        TargetThreshold::Memory(MAX_RESIDENT_MIB),
    ),
    target(
        QueryScenario::Large,
        "memory, 100,000 names",
        TargetThreshold::Memory(MAX_RESIDENT_MIB),
    ),
];

/// The limit on resident memory under load, which includes the mapped program: 50 MB, in MiB.
const MAX_RESIDENT_MIB: f64 = 47.7;

/// The target nanoseconds per answer, by the number of names in the table.
const USER_SPACE: [(u32, f64); 2] = [(10_000, 100.0), (100_000, 150.0)];

/// The labels of the targets.
const MANY: &str = "local, many sources";
const PLAIN: &str = "local, bursts, without GSO";
const FEW: &str = "local, bursts";
const HIT: &str = "cache hit";
const MISS: &str = "cache miss";
const HALF: &str = "local, at half load";
const CHURN: &str = "local, 100 changes a second";
