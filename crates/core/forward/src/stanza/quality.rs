//! Finds the upstreams that pass their health checks, but are slow or fail many queries.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use portolan_problems::Problem;

use crate::problems;
use crate::upstream::Upstream;

/// The number of queries over which the share of failures is measured.
const SAMPLE_SIZE: u64 = 30;

/// An upstream is reported once it fails one in this many queries.
const ONE_IN: u64 = 3;

/// The smoothed round-trip time from which an upstream is reported.
const SLOW_ROUND_TRIP: Duration = Duration::from_secs(1);

/// The samples of a stanza's upstreams, by label.
#[derive(Debug, Default)]
pub(super) struct UpstreamQuality(BTreeMap<Arc<str>, FailureSample>);

#[derive(Debug)]
struct FailureSample {
    /// The upstream's counts when the current sample began.
    start: QueryCounts,
    /// The last complete sample.
    last: QueryCounts,
}

/// The number of queries that were sent to an upstream, and of those that failed.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct QueryCounts {
    pub(crate) sent: u64,
    pub(crate) failed: u64,
}

impl UpstreamQuality {
    /// Updates the samples, and returns the problems of the upstreams that are not down.
    pub(super) fn inspect(&mut self, upstreams: &[Arc<Upstream>]) -> Vec<Problem> {
        // An outage is reported as such, so its failures must not count afterwards.
        let working: Vec<_> = upstreams
            .iter()
            .filter(|it| !it.condition().is_failing())
            .collect();
        self.0
            .retain(|label, _| working.iter().any(|it| it.label() == label));
        let problem_of = |upstream: &Arc<Upstream>| {
            let label = upstream.label();
            let counts = upstream.query_counts();
            let sample = self
                .0
                .entry(Arc::clone(label))
                .or_insert_with(|| FailureSample {
                    start: counts,
                    last: QueryCounts::default(),
                });
            let QueryCounts { sent, failed } = sample.update(counts);
            let symptom = match upstream.round_trip() {
                _ if sent > 0 && failed * ONE_IN >= sent => {
                    format!("{failed} of {sent} recent queries got an error or no response.")
                }
                Some(time) if time >= SLOW_ROUND_TRIP => {
                    format!("Its responses take {:.1} s on average.", time.as_secs_f64())
                }
                _ => return None,
            };
            Some(problems::upstream_degraded(label, symptom))
        };
        working.into_iter().filter_map(problem_of).collect()
    }
}

impl FailureSample {
    /// Completes the current sample if it is large enough, and returns the last complete one.
    fn update(&mut self, counts: QueryCounts) -> QueryCounts {
        let sent = counts.sent.saturating_sub(self.start.sent);
        if sent >= SAMPLE_SIZE {
            let failed = (counts.failed - self.start.failed).min(sent);
            self.start = counts;
            self.last = QueryCounts { sent, failed };
        }
        self.last
    }
}
