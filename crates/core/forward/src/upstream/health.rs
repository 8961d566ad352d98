//! The health state machine of an upstream, and its probe schedule.
//!
//! ```text
//!          failed                    probe fails, more than max_fails in a row
//!  good ──────────> suspect (probed) ─────────────────────────> down (probed)
//!    ^                 │                                           │
//!    └─────────────────┴──────── any response: a probe's, a query's ┘
//! ```
//!
//! A failed query makes an upstream suspect immediately, so that the next query tries the others
//! first. With a fixed order, a probe has to fail as well.
//!
//! The first probe follows a failure without delay. However many queries fail, the next probe
//! waits: for the interval after a failed probe, and for a short gap after a successful one, so
//! that an upstream that refuses connections but answers probes is not flooded. Probes of an
//! upstream that stays down back off up to [`MAX_BACKOFF`], unless queries need it: a query that
//! failed there, or had no other upstream, requests a probe as soon as the interval allows.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// Minimum time between two probes.
const MIN_INTERVAL: Duration = Duration::from_millis(50);

/// Upper limit of the pause that is enforced between a successful probe and the next one, so that
/// an upstream that breaks right afterwards does not go unnoticed for a long interval.
const MAX_GAP: Duration = Duration::from_millis(500);

/// Maximum time between probes of an upstream that stays down, unless the configured interval is
/// longer.
const MAX_BACKOFF: Duration = Duration::from_secs(5);

/// The time for which an upstream stays suspect if probes are disabled.
const SUSPECT_HOLD: Duration = Duration::from_secs(1);

/// Maximum number of times that the interval is doubled, which is enough to reach `MAX_BACKOFF`
/// from `MIN_INTERVAL`.
const MAX_DOUBLINGS: u32 = 8;

/// The health of an upstream, ordered from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum UpstreamHealthState {
    /// There has been no recent failure.
    Good,
    /// A query has failed or was slow.
    Suspect,
    /// A probe has failed as well.
    Failing,
    /// More than `max_fails` probes in a row have failed.
    Down,
}

/// The state machine that tracks one upstream's health and schedules its probes.
#[derive(Debug)]
pub(crate) struct UpstreamHealthTracker {
    /// The number of consecutive failed probes above which the upstream is down; 0 disables probes.
    max_fails: u32,
    /// Time between probes while they fail.
    interval: Duration,
    /// The number of consecutive failed probes.
    fails: u32,
    /// The number of responses that have arrived while the upstream was in doubt.
    signs_of_life: u64,
    /// Whether the upstream is suspect, and until when.
    suspect: UpstreamSuspectStatus,
    /// The time of the next probe, or `None` if none is scheduled.
    next_probe: Option<Instant>,
    last_probe: Option<Instant>,
    /// Whether a task is waiting for [`Self::poll_timeout`].
    watched: bool,
}

/// A thread-safe `UpstreamHealthTracker` that takes no lock while the upstream is healthy.
#[derive(Debug)]
pub(crate) struct SharedUpstreamHealth {
    /// Whether the upstream is fully healthy. That is the usual case, and the lock is then not
    /// taken.
    is_healthy: AtomicBool,
    health: Mutex<UpstreamHealthTracker>,
}

/// The state of an upstream's "suspect" mark, which a failed or slow query sets, and the condition
/// that clears the mark.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum UpstreamSuspectStatus {
    /// The upstream is not suspect.
    None,
    /// Suspect until this time.
    Until(Instant),
    /// Suspect until the upstream responds to a probe or a query.
    Probed,
}

impl UpstreamHealthTracker {
    /// Creates a tracker for an upstream that is assumed to be healthy.
    pub(crate) fn new(max_fails: u32, interval: Duration) -> Self {
        Self {
            max_fails,
            interval: interval.max(MIN_INTERVAL),
            fails: 0,
            signs_of_life: 0,
            suspect: UpstreamSuspectStatus::None,
            next_probe: None,
            last_probe: None,
            watched: false,
        }
    }

    pub(crate) fn health_state(&self, now: Instant) -> UpstreamHealthState {
        if self.is_down() {
            return UpstreamHealthState::Down;
        }
        match self.suspect {
            UpstreamSuspectStatus::None => UpstreamHealthState::Good,
            UpstreamSuspectStatus::Until(until) if now >= until => UpstreamHealthState::Good,
            UpstreamSuspectStatus::Probed if self.fails > 0 => UpstreamHealthState::Failing,
            UpstreamSuspectStatus::Until(_) | UpstreamSuspectStatus::Probed => {
                UpstreamHealthState::Suspect
            }
        }
    }

    /// Records a failed query. Returns `true` if a task has to be started to wait for
    /// [`Self::poll_timeout`].
    pub(crate) fn failed(&mut self, now: Instant) -> bool {
        if self.max_fails == 0 {
            self.suspect = UpstreamSuspectStatus::Until(now + SUSPECT_HOLD);
            return false;
        }
        self.expedite_probe(now);
        self.suspect = UpstreamSuspectStatus::Probed;
        !std::mem::replace(&mut self.watched, true)
    }

    /// Records an overdue response. The name may be at fault, so this schedules a probe but does
    /// not make the upstream suspect. Returns `true` if a task has to be started to wait for
    /// [`Self::poll_timeout`].
    pub(crate) fn on_overdue(&mut self, now: Instant) -> bool {
        if self.max_fails == 0 {
            return false;
        }
        self.expedite_probe(now);
        !std::mem::replace(&mut self.watched, true)
    }

    /// Records that a query failed without being sent because all upstreams are down. Returns
    /// whether that brought the next probe forward.
    pub(crate) fn missed(&mut self, now: Instant) -> bool {
        let before = self.next_probe;
        before.is_some_and(|before| self.expedite_probe(now) < before)
    }

    /// Records a response to a query.
    pub(crate) fn answered(&mut self) {
        self.fails = 0;
        self.signs_of_life += 1;
        self.suspect = UpstreamSuspectStatus::None;
        self.next_probe = None;
    }

    /// Returns when to call [`Self::handle_timeout`]. `None` means that the waiting task should
    /// end.
    pub(crate) fn poll_timeout(&mut self) -> Option<Instant> {
        self.watched = self.next_probe.is_some();
        self.next_probe
    }

    /// Returns whether to send a probe now. `jitter` is between 0 and 1.
    pub(crate) fn handle_timeout(&mut self, now: Instant, jitter: f64) -> bool {
        if self.next_probe.is_none_or(|due| now < due) {
            return false;
        }
        self.last_probe = Some(now);
        // Add up to 20 % of jitter, so that probes do not synchronize.
        self.next_probe = Some(
            now + self
                .probe_delay()
                .mul_f64(1.0 + 0.2 * jitter.clamp(0.0, 1.0)),
        );
        true
    }

    /// Records the result of a probe.
    pub(crate) fn probed(&mut self, alive: bool) {
        if alive {
            return self.answered();
        }
        self.fails = self.fails.saturating_add(1);
        // Queries that failed during the probe scheduled the next one after the short gap; enforce
        // the full interval.
        if let Some((next, last)) = self.next_probe.zip(self.last_probe) {
            self.suspect = UpstreamSuspectStatus::Probed;
            self.next_probe = Some(next.max(last + self.interval));
        }
    }

    /// Returns whether the upstream is fully healthy, so that a response would change nothing.
    fn is_healthy(&self) -> bool {
        self.fails == 0 && self.suspect == UpstreamSuspectStatus::None && self.next_probe.is_none()
    }

    fn is_down(&self) -> bool {
        self.max_fails > 0 && self.fails > self.max_fails
    }

    /// Schedules a probe as soon as the interval allows, and returns its time.
    fn expedite_probe(&mut self, now: Instant) -> Instant {
        let gap = if self.fails > 0 {
            self.interval
        } else {
            self.gap()
        };
        let earliest = self.last_probe.map_or(now, |last| last + gap);
        let wanted = earliest.max(now);
        let due = self.next_probe.map_or(wanted, |next| next.min(wanted));
        self.next_probe = Some(due);
        due
    }

    /// Returns the minimum time between a successful probe and the next one.
    fn gap(&self) -> Duration {
        self.interval.min(MAX_GAP)
    }

    /// Returns the delay until the next probe if this one fails: the interval until the upstream is
    /// down, then doubling each time.
    fn probe_delay(&self) -> Duration {
        let doublings = self.fails.saturating_sub(self.max_fails).min(MAX_DOUBLINGS);
        let limit = MAX_BACKOFF.max(self.interval);
        self.interval.saturating_mul(1 << doublings).min(limit)
    }
}

impl SharedUpstreamHealth {
    pub(crate) fn new(health: UpstreamHealthTracker) -> Self {
        Self {
            is_healthy: AtomicBool::new(health.is_healthy()),
            health: Mutex::new(health),
        }
    }

    pub(crate) fn health_state(&self, now: Instant) -> UpstreamHealthState {
        if self.is_healthy.load(Ordering::Acquire) {
            return UpstreamHealthState::Good;
        }
        self.change(|health| health.health_state(now))
    }

    /// Records a response to a query.
    pub(crate) fn answered(&self) {
        if !self.is_healthy.load(Ordering::Acquire) {
            self.change(UpstreamHealthTracker::answered);
        }
    }

    /// Returns a number that grows with each response after a query was overdue or has failed.
    pub(crate) fn signs_of_life(&self) -> u64 {
        self.health.lock().signs_of_life
    }

    /// Runs `change` on the tracker under the lock, and updates the lock-free flag.
    pub(crate) fn change<R>(&self, change: impl FnOnce(&mut UpstreamHealthTracker) -> R) -> R {
        let mut health = self.health.lock();
        let result = change(&mut health);
        self.is_healthy
            .store(health.is_healthy(), Ordering::Release);
        result
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shared_health_follows_the_tracker() {
        let (health, now) = health(1);
        let shared = SharedUpstreamHealth::new(health);
        assert_eq!(shared.health_state(now), UpstreamHealthState::Good);
        assert!(shared.change(|health| health.failed(now)));
        assert_eq!(shared.health_state(now), UpstreamHealthState::Suspect);
        shared.answered();
        assert_eq!(shared.health_state(now), UpstreamHealthState::Good);
        for (health_state, at) in [
            (UpstreamHealthState::Failing, 2),
            (UpstreamHealthState::Down, 4),
        ] {
            let at = now + at * MAX_BACKOFF;
            shared.change(|health| health.failed(at - MAX_BACKOFF));
            assert!(shared.change(|health| health.handle_timeout(at, 0.0)));
            shared.change(|health| health.probed(false));
            assert_eq!(shared.health_state(now), health_state);
        }
        assert_eq!(shared.health_state(now), UpstreamHealthState::Down);
        shared.answered();
        assert_eq!(shared.health_state(now), UpstreamHealthState::Good);
    }

    #[test]
    fn a_failure_makes_the_upstream_suspect_and_triggers_a_probe() {
        let (mut health, now) = health(2);
        assert_eq!(health.health_state(now), UpstreamHealthState::Good);
        assert!(health.failed(now));
        assert_eq!(health.health_state(now), UpstreamHealthState::Suspect);
        assert_eq!(health.poll_timeout(), Some(now));
        assert!(health.handle_timeout(now, 0.5));
        health.probed(true);
        assert_eq!(health.health_state(now), UpstreamHealthState::Good);
        assert_eq!(health.poll_timeout(), None);
    }

    #[test]
    fn an_overdue_response_triggers_a_probe_but_no_suspicion() {
        let (mut health, start) = health(2);
        assert!(health.on_overdue(start));
        assert_eq!(health.health_state(start), UpstreamHealthState::Good);
        assert!(health.handle_timeout(start, 0.5));
        health.probed(true);
        // The next probe is due no sooner than after a failure.
        assert!(!health.on_overdue(start + Duration::from_millis(1)));
        let due = health.poll_timeout().unwrap();
        assert_eq!(due, start + Duration::from_millis(500));
        let (mut unprobed, now) = self::health(0);
        assert!(!unprobed.on_overdue(now));
        assert_eq!(unprobed.poll_timeout(), None);
    }

    #[test]
    fn more_than_max_fails_probes_make_it_down_and_one_response_up() {
        let (mut health, mut now) = health(2);
        health.failed(now);
        let mut states = Vec::new();
        for _ in 0..4 {
            now = health.poll_timeout().unwrap();
            assert!(health.handle_timeout(now, 0.5));
            health.probed(false);
            states.push(health.health_state(now));
        }
        assert_eq!(
            states,
            [
                UpstreamHealthState::Failing,
                UpstreamHealthState::Failing,
                UpstreamHealthState::Down,
                UpstreamHealthState::Down
            ]
        );
        assert_eq!(health.health_state(now), UpstreamHealthState::Down);
        health.probed(true);
        assert_eq!(health.health_state(now), UpstreamHealthState::Good);
    }

    #[test]
    fn only_a_failed_probe_makes_an_upstream_failing() {
        let (mut health, now) = health(2);
        for _ in 0..10 {
            health.failed(now);
        }
        assert_eq!(health.health_state(now), UpstreamHealthState::Suspect);
        health.probed(false);
        assert_eq!(health.health_state(now), UpstreamHealthState::Failing);
        health.answered();
        health.failed(now);
        assert_eq!(health.health_state(now), UpstreamHealthState::Suspect);
    }

    #[test]
    fn a_response_to_a_query_ends_the_probes() {
        let (mut health, now) = health(1);
        health.failed(now);
        assert!(health.handle_timeout(now, 0.0));
        health.probed(false);
        health.answered();
        assert_eq!(health.poll_timeout(), None);
    }

    #[test]
    fn probes_follow_the_interval_with_up_to_20_percent_jitter() {
        for (jitter, millis) in [(0.0, 500), (0.5, 550), (1.0, 600)] {
            let (mut health, now) = health(2);
            health.failed(now);
            health.handle_timeout(now, jitter);
            let next = health.poll_timeout().unwrap();
            assert_eq!((next - now).as_millis(), millis);
            assert!(!health.handle_timeout(next - Duration::from_millis(1), 0.5));
        }
    }

    #[test]
    fn failures_between_answered_probes_do_not_flood() {
        let (mut health, start) = health(2);
        let mut probes = 0;
        // A thousand failures in one second, each probe answered at once.
        for millisecond in 0..1000 {
            let now = start + Duration::from_millis(millisecond);
            health.failed(now);
            if health.handle_timeout(now, 0.5) {
                probes += 1;
                health.probed(true);
            }
        }
        assert_eq!(probes, 2);
    }

    #[test]
    fn probes_of_an_upstream_that_stays_down_back_off() {
        let (mut health, mut now) = health(2);
        health.failed(now);
        let mut pauses = Vec::new();
        for _ in 0..9 {
            assert!(health.handle_timeout(now, 0.0));
            health.probed(false);
            let next = health.poll_timeout().unwrap();
            pauses.push((next - now).as_millis());
            now = next;
        }
        assert_eq!(pauses, [500, 500, 500, 1000, 2000, 4000, 5000, 5000, 5000]);
        // Until a query needs it.
        assert!(health.handle_timeout(now, 0.0));
        assert!(health.missed(now));
        assert_eq!(
            health.poll_timeout(),
            Some(now + Duration::from_millis(500))
        );
        assert!(!health.missed(now), "that is soon enough");
        health.failed(now + Duration::from_secs(1));
        let due = health.poll_timeout().unwrap();
        assert_eq!(due, now + Duration::from_millis(500));
    }

    #[test]
    fn failing_queries_trigger_at_most_one_probe_per_interval() {
        for alive in [true, false] {
            let (mut health, start) = health(2);
            let mut probed = Vec::new();
            for millisecond in 0..20_000 {
                let now = start + Duration::from_millis(millisecond);
                health.failed(now);
                health.missed(now);
                if health.handle_timeout(now, 0.0) {
                    probed.push(now);
                    health.probed(alive);
                }
            }
            assert!(probed.len() <= 40, "{}", probed.len());
            assert!(
                probed
                    .windows(2)
                    .all(|pair| pair[1] - pair[0] >= Duration::from_millis(500))
            );
        }
    }

    #[test]
    fn queries_that_fail_while_a_probe_is_under_way_do_not_bring_the_next_one_forward() {
        let interval = Duration::from_secs(30);
        let (_, start) = health(2);
        for (alive, expected) in [(true, MAX_GAP), (false, interval)] {
            let mut health = UpstreamHealthTracker::new(2, interval);
            health.failed(start);
            assert!(health.handle_timeout(start, 0.0));
            let meanwhile = start + Duration::from_millis(100);
            health.failed(meanwhile);
            health.probed(alive);
            health.failed(meanwhile);
            assert_eq!(health.poll_timeout(), Some(start + expected), "{alive}");
        }
    }

    #[test]
    fn only_the_first_failure_starts_a_probe_task() {
        let (mut health, now) = health(2);
        assert!(health.failed(now));
        assert!(!health.failed(now));
        health.answered();
        assert!(!health.failed(now), "the watcher has not gone yet");
        health.answered();
        assert_eq!(health.poll_timeout(), None);
        assert!(health.failed(now));
    }

    #[test]
    fn max_fails_0_never_probes_or_marks_down() {
        let (mut health, now) = health(0);
        for _ in 0..100 {
            assert!(!health.failed(now));
            health.probed(false);
        }
        assert_eq!(health.poll_timeout(), None);
        assert_eq!(health.health_state(now), UpstreamHealthState::Suspect);
        assert_eq!(
            health.health_state(now + SUSPECT_HOLD),
            UpstreamHealthState::Good
        );
    }

    #[test]
    fn a_zero_interval_causes_no_busy_loop() {
        let mut health = UpstreamHealthTracker::new(2, Duration::ZERO);
        let (_, now) = self::health(2);
        health.failed(now);
        health.handle_timeout(now, 0.0);
        assert!(health.poll_timeout().unwrap() >= now + MIN_INTERVAL);
    }

    /// Returns a tracker that probes every 500 ms, and the current time.
    #[expect(clippy::disallowed_methods, reason = "a test needs some instant")]
    fn health(max_fails: u32) -> (UpstreamHealthTracker, Instant) {
        (
            UpstreamHealthTracker::new(max_fails, Duration::from_millis(500)),
            Instant::now(),
        )
    }
}
