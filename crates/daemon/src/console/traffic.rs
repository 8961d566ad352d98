//! What became of questions within the last ten minutes.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use portolan_console::{POINTS, Sample, Status};
use portolan_problems::Reporter;
use portolan_server::{Families, Totals};
use tokio::time::{Instant, MissedTickBehavior};
use tokio_util::sync::CancellationToken;

use crate::failures;
use crate::parts::Parts;

/// How often it is looked at: as often as the chart of ten minutes has points.
const EVERY: Duration = Duration::from_millis(5_357);

/// What the chart spans.
pub(super) const SPAN: Duration = Duration::from_secs(600);

/// Over how many looks shares are taken: a minute.
const MINUTE: usize = 11;

/// What became of questions. Clones are the same.
#[derive(Clone)]
pub(crate) struct Traffic {
    /// What blocks with `prometheus` count.
    exported: Families,
    /// What the others count.
    unexported: Families,
    /// What was counted at the last looks, oldest first.
    looks: Arc<Mutex<VecDeque<(Instant, Totals)>>>,
}

// === impl Traffic ===

impl Traffic {
    /// What these have counted.
    pub(crate) fn new(parts: &Parts) -> Self {
        Self {
            exported: parts.server_families.clone(),
            unexported: parts.unexported_families.clone(),
            looks: Arc::default(),
        }
    }

    /// Looks at it until `stop`.
    pub(crate) async fn follow(self, stop: CancellationToken) {
        let reporter = Reporter::new();
        let mut ticks = tokio::time::interval(EVERY);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                () = stop.cancelled() => return,
                _ = ticks.tick() => {}
            }
            let (minute, _) = self.last_minute();
            failures::report(&reporter, &minute);
            let look = (Instant::now(), self.totals());
            let mut looks = self.lock();
            looks.push_back(look);
            if looks.len() > POINTS {
                looks.pop_front();
            }
        }
    }

    /// What became of questions at each point of the chart, oldest first.
    pub(super) fn samples(&self) -> Vec<Sample> {
        let looks = self.lock();
        let intervals = looks.iter().zip(looks.iter().skip(1));
        intervals
            .map(|((then, before), (now, totals))| sample(&totals.since(before), *now - *then))
            .collect()
    }

    /// What became of questions within the last minute or so, and how long that is exactly.
    pub(super) fn last_minute(&self) -> (Totals, Duration) {
        let totals = self.totals();
        let looks = self.lock();
        match looks.get(looks.len().saturating_sub(MINUTE)) {
            Some((then, before)) => (totals.since(before), then.elapsed()),
            None => Default::default(),
        }
    }

    /// Adds what became of questions within a time span to a status.
    pub(super) fn tell(since: &Totals, span: Duration, status: &mut Status) {
        if since.all() == 0 || span.is_zero() {
            return;
        }
        let Sample {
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
    fn totals(&self) -> Totals {
        self.unexported.added_to(self.exported.totals())
    }

    /// The looks, locked. A panic elsewhere leaves them as good as they were.
    fn lock(&self) -> MutexGuard<'_, VecDeque<(Instant, Totals)>> {
        self.looks.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// What became of questions within a time span.
fn sample(totals: &Totals, span: Duration) -> Sample {
    let number = |count: u64| f64::from(u32::try_from(count).unwrap_or(u32::MAX));
    let all = number(totals.all());
    let share = |count| if all > 0.0 { number(count) / all } else { 0.0 };
    Sample {
        known: share(totals.known),
        cached: share(totals.cached),
        failed: share(totals.failed),
        rate: all / span.as_secs_f64().max(0.001),
    }
}
