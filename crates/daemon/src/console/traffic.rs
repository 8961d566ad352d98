//! What became of questions within the last ten minutes.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use portolan_console::{CHART_POINTS, ChartSample, ServerStatus};
use portolan_problems::ProblemReporter;
use portolan_server::{Families, QueryTotals};
use tokio::time::{Instant, MissedTickBehavior};
use tokio_util::sync::CancellationToken;

use crate::failures;
use crate::services::SharedServices;

/// How often it is looked at: as often as the chart of ten minutes has points.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(5_357);

/// What the chart spans.
pub(super) const CHART_SPAN: Duration = Duration::from_secs(600);

/// Over how many looks shares are taken: a minute.
const SAMPLES_PER_MINUTE: usize = 11;

/// What became of questions. Clones are the same.
#[derive(Clone)]
pub(crate) struct TrafficHistory {
    /// What blocks with `prometheus` count.
    exported: Families,
    /// What the others count.
    unexported: Families,
    /// What was counted at the last looks, oldest first.
    snapshots: Arc<Mutex<VecDeque<(Instant, QueryTotals)>>>,
}

// === impl Traffic ===

impl TrafficHistory {
    /// What these have counted.
    pub(crate) fn new(parts: &SharedServices) -> Self {
        Self {
            exported: parts.server_families.clone(),
            unexported: parts.unexported_families.clone(),
            snapshots: Arc::default(),
        }
    }

    /// Looks at it until `stop`.
    pub(crate) async fn run(self, stop: CancellationToken) {
        let reporter = ProblemReporter::new();
        let mut ticks = tokio::time::interval(SAMPLE_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                () = stop.cancelled() => return,
                _ = ticks.tick() => {}
            }
            let (minute, _) = self.last_minute();
            failures::report(&reporter, &minute);
            let snapshot = (Instant::now(), self.totals());
            let mut snapshots = self.lock();
            snapshots.push_back(snapshot);
            if snapshots.len() > CHART_POINTS {
                snapshots.pop_front();
            }
        }
    }

    /// What became of questions at each point of the chart, oldest first.
    pub(super) fn samples(&self) -> Vec<ChartSample> {
        let snapshots = self.lock();
        let intervals = snapshots.iter().zip(snapshots.iter().skip(1));
        intervals
            .map(|((then, before), (now, totals))| sample(&totals.since(before), *now - *then))
            .collect()
    }

    /// What became of questions within the last minute or so, and how long that is exactly.
    pub(super) fn last_minute(&self) -> (QueryTotals, Duration) {
        let totals = self.totals();
        let snapshots = self.lock();
        match snapshots.get(snapshots.len().saturating_sub(SAMPLES_PER_MINUTE)) {
            Some((then, before)) => (totals.since(before), then.elapsed()),
            None => Default::default(),
        }
    }

    /// Adds what became of questions within a time span to a status.
    pub(super) fn fill_status(since: &QueryTotals, span: Duration, status: &mut ServerStatus) {
        if since.all() == 0 || span.is_zero() {
            return;
        }
        let ChartSample {
            known,
            cached,
            failed,
            rate,
        } = sample(since, span);
        let percent = |share: f64| Some((share * 1_000.0).round() / 10.0);
        status.queries_per_s = Some((rate * 10.0).round() / 10.0);
        status.known_pct = percent(known);
        status.cached_pct = percent(cached);
        status.failed_pct = percent(failed);
        status.upstream_pct = percent((1.0 - known - cached - failed).max(0.0));
        status.p99_ms = since.p99().map(|seconds| seconds * 1_000.0);
    }

    /// What all blocks have counted.
    fn totals(&self) -> QueryTotals {
        self.unexported.added_to(self.exported.totals())
    }

    /// The looks, locked. A panic elsewhere leaves them as good as they were.
    fn lock(&self) -> MutexGuard<'_, VecDeque<(Instant, QueryTotals)>> {
        self.snapshots
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }
}

/// What became of questions within a time span.
fn sample(totals: &QueryTotals, span: Duration) -> ChartSample {
    let number = |count: u64| f64::from(u32::try_from(count).unwrap_or(u32::MAX));
    let all = number(totals.all());
    let share = |count| if all > 0.0 { number(count) / all } else { 0.0 };
    ChartSample {
        known: share(totals.known),
        cached: share(totals.cached),
        failed: share(totals.failed),
        rate: all / span.as_secs_f64().max(0.001),
    }
}
