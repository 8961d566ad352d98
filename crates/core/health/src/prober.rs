//! The task that sends all probes.

use std::net::IpAddr;
use std::sync::{Arc, Once};
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use parking_lot::Mutex;
use portolan_runtime::Tasks;
use portolan_targets::{HealthCheck, HealthCheckTiming};
use prometheus::Registry;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep_until};

use crate::metrics::ProbeMetrics;
use crate::probe::{HealthProbe, ProbeKey};
use crate::schedule::ProbeSchedule;
use crate::send::{ProbeError, send};

/// A handle to the task that sends all health probes of the process. The task and its metrics start
/// with the first probe. Clones share the task.
#[derive(Clone, Debug)]
pub struct HealthProber(Arc<ProberState>);

/// The state shared by all handles of a prober and its task.
#[derive(Debug)]
struct ProberState {
    schedule: Mutex<ProbeSchedule>,
    /// Wakes the task when a probe is added.
    added: Notify,
    /// Notifies subscribers that the health of some probe has changed.
    changed: watch::Sender<()>,
    /// The maximum number of concurrent probes.
    sockets: usize,
    /// Ensures that the task is spawned only once.
    start: Once,
    registry: Registry,
    tasks: Tasks,
}

/// Maximum number of concurrent probes.
const MAX_SOCKETS: usize = 1_024;

/// Probes that are due within this interval are sent together, because a wakeup costs as much as a
/// probe.
const ROUND_INTERVAL: Duration = Duration::from_millis(20);

/// Health changes within this interval are coalesced into one notification.
const NOTIFY_INTERVAL: Duration = Duration::from_millis(100);

/// A probe that starts more than this after its due time is counted as late.
const LATE_THRESHOLD: Duration = Duration::from_secs(1);

/// A probe that takes longer than this moves to the low-priority queue.
const SLOW_THRESHOLD: Duration = Duration::from_secs(1);

impl HealthProber {
    /// Creates a prober that uses at most a quarter of the process's file descriptor limit,
    /// `descriptors`.
    pub fn new(descriptors: u64, registry: &Registry, tasks: &Tasks) -> Self {
        Self(Arc::new(ProberState {
            schedule: Mutex::default(),
            added: Notify::new(),
            changed: watch::Sender::new(()),
            sockets: usize::try_from(descriptors / 4)
                .unwrap_or(usize::MAX)
                .clamp(1, MAX_SOCKETS),
            start: Once::new(),
            registry: registry.clone(),
            tasks: tasks.clone(),
        }))
    }

    /// Starts or joins a probe of an address. It runs until the last handle is dropped.
    pub fn probe(
        &self,
        address: IpAddr,
        check: &Arc<HealthCheck>,
        timing: HealthCheckTiming,
    ) -> Arc<HealthProbe> {
        self.0.start.call_once(|| {
            self.0.tasks.spawn_to_end(self.clone().run());
        });
        let key = ProbeKey {
            address,
            check: Arc::clone(check),
            timing,
        };
        let probe = self.0.schedule.lock().add(key, Instant::now());
        self.0.added.notify_one();
        probe
    }

    /// Returns a channel that signals when the health of any probe changes, at most ten times a
    /// second.
    pub fn changes(&self) -> watch::Receiver<()> {
        self.0.changed.subscribe()
    }

    /// Sends probes until `tasks` are cancelled.
    async fn run(self) {
        let families = ProbeMetrics::register(&self.0.registry).expect("a process has one prober");
        let mut busy = FuturesUnordered::new();
        let mut next_round = Instant::now();
        let mut next_batch = Instant::now();
        let mut has_changes = false;
        loop {
            let due = self.0.schedule.lock().due().map(|due| due.max(next_round));
            tokio::select! {
                biased;
                () = self.0.tasks.cancelled() => return,
                () = sleep_until(next_batch), if has_changes => {
                    self.0.changed.send_replace(());
                    has_changes = false;
                    next_batch = Instant::now() + NOTIFY_INTERVAL;
                }
                Some(is_changed) = busy.next() => has_changes |= is_changed,
                () = sleep_until(due.unwrap_or(next_round)), if due.is_some() => {
                    let now = Instant::now();
                    let sockets = self.0.sockets;
                    let mut schedule = self.0.schedule.lock();
                    while let Some((probe, due)) = schedule.pop_due(now, busy.len(), sockets) {
                        families.late.inc_by((now > due + LATE_THRESHOLD).into());
                        busy.push(self.send(probe, &families));
                    }
                    next_round = now + ROUND_INTERVAL;
                }
                () = self.0.added.notified() => {}
            }
        }
    }

    /// Sends a probe and schedules the next one. Returns whether subscribers must be notified.
    async fn send(&self, probe: Arc<HealthProbe>, families: &ProbeMetrics) -> bool {
        let began = Instant::now();
        let outcome = send(&probe.key).await;
        let took = began.elapsed();
        let was_slow = is_slow(&outcome, took);
        let (result, is_changed) = match outcome {
            Ok(()) => ("success", probe.record_result(None)),
            Err(ProbeError::Failed(cause)) => ("failure", probe.record_result(Some(cause))),
            Err(ProbeError::Timeout) => {
                ("timeout", probe.record_result(Some("timed out".to_owned())))
            }
            Err(ProbeError::NoResources) => ("unsent", false),
        };
        families.count(probe.check().kind(), result, took);
        let pause = probe
            .health()
            .next_delay(&probe.key.timing, took, rand::random());
        self.0
            .schedule
            .lock()
            .enqueue(probe, began + took + pause, was_slow);
        is_changed
    }
}

/// Returns whether a probe belongs in the low-priority queue. A slow response occupies a socket
/// just as a timeout does.
fn is_slow(outcome: &Result<(), ProbeError>, took: Duration) -> bool {
    took > SLOW_THRESHOLD || matches!(outcome, Err(ProbeError::Timeout))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_responses_are_treated_like_timeouts() {
        assert!(is_slow(&Ok(()), SLOW_THRESHOLD * 2));
        assert!(is_slow(&Err(ProbeError::Timeout), SLOW_THRESHOLD / 2));
        assert!(!is_slow(&Ok(()), SLOW_THRESHOLD / 2));
    }
}
