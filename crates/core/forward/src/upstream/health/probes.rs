//! The probes that decide whether an upstream responds at all.
//!
//! The first probe follows a failure without delay. However many queries fail, the next probe
//! waits: for the interval after a failed probe, and for a short gap after a successful one, so
//! that an upstream that refuses connections but answers probes is not flooded. Probes of an
//! upstream that stays down back off up to [`MAX_BACKOFF`], unless queries need it: a query that
//! failed there, or had no other upstream, requests a probe as soon as the interval allows.

use std::time::Duration;

use tokio::time::Instant;

use super::UpstreamCondition;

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

/// The results and the schedule of one upstream's probes.
#[derive(Debug, Default)]
pub(crate) struct ProbeSchedule {
    /// The number of consecutive failed probes above which the upstream is down; 0 disables probes.
    max_fails: u32,
    /// Time between probes while they fail.
    interval: Duration,
    /// The number of consecutive failed probes.
    fails: u32,
    /// The time of the last failed or slow query, unless a response has arrived since.
    last_failure: Option<Instant>,
    /// Whether a response has arrived since the last probe was sent.
    has_responded: bool,
    next_probe: Option<Instant>,
    last_probe: Option<Instant>,
}

impl ProbeSchedule {
    pub(super) fn new(max_fails: u32, interval: Duration) -> Self {
        Self {
            max_fails,
            interval: interval.max(MIN_INTERVAL),
            ..Self::default()
        }
    }

    /// Returns the upstream's condition as far as probes can tell.
    pub(super) fn condition(&self, now: Instant) -> UpstreamCondition {
        match self.last_failure {
            _ if self.fails > self.max_fails => UpstreamCondition::Down,
            _ if self.is_failing() => UpstreamCondition::Silent,
            Some(at) if self.max_fails > 0 || now < at + SUSPECT_HOLD => UpstreamCondition::Suspect,
            _ => UpstreamCondition::Good,
        }
    }

    pub(super) fn is_failing(&self) -> bool {
        self.fails > 0
    }

    /// Returns whether responses since the last probe outweigh its failure: any of them if it has
    /// timed out, and otherwise one that no failed query has followed.
    pub(super) fn is_refuted(&self, has_timed_out: bool) -> bool {
        self.has_responded && (has_timed_out || self.next_probe.is_none())
    }

    /// Returns whether a response would change nothing.
    pub(super) fn is_settled(&self) -> bool {
        self.fails == 0 && self.last_failure.is_none() && self.next_probe.is_none()
    }

    /// Returns when to call [`Self::begin`].
    pub(super) fn due(&self) -> Option<Instant> {
        self.next_probe
    }

    /// Makes the upstream suspect after a failed or slow query, and requests a probe.
    pub(crate) fn query_failed(&mut self, now: Instant) {
        self.last_failure = Some(now);
        self.request(now);
    }

    /// Schedules a probe as soon as the interval allows.
    pub(crate) fn request(&mut self, now: Instant) {
        let gap = if self.is_failing() {
            self.interval
        } else {
            self.interval.min(MAX_GAP)
        };
        let wanted = self.last_probe.map_or(now, |last| now.max(last + gap));
        let due = self.next_probe.map_or(wanted, |next| next.min(wanted));
        self.next_probe = (self.max_fails > 0).then_some(due);
    }

    /// Records a response to a query.
    pub(super) fn answered(&mut self) {
        self.fails = 0;
        self.has_responded = true;
        self.last_failure = None;
        self.next_probe = None;
    }

    /// Returns whether to send a probe now. `jitter` is between 0 and 1.
    pub(super) fn begin(&mut self, now: Instant, jitter: f64) -> bool {
        if self.next_probe.is_none_or(|due| now < due) {
            return false;
        }
        self.last_probe = Some(now);
        self.has_responded = false;
        // Add up to 20 % of jitter, so that probes do not synchronize.
        self.next_probe = Some(
            now + self
                .probe_delay()
                .mul_f64(1.0 + 0.2 * jitter.clamp(0.0, 1.0)),
        );
        true
    }

    /// Records the result of a probe.
    pub(super) fn probed(&mut self, is_alive: bool) {
        if is_alive {
            return self.answered();
        }
        self.fails = self.fails.saturating_add(1);
        // Queries that failed during the probe may have scheduled the next one after the short gap.
        let earliest = self.last_probe.map(|last| last + self.interval);
        self.next_probe = self.next_probe.max(earliest);
    }

    /// Returns the delay until the next probe if this one fails: the interval until the upstream is
    /// down, then doubling each time.
    fn probe_delay(&self) -> Duration {
        let doublings = self.fails.saturating_sub(self.max_fails).min(MAX_DOUBLINGS);
        let limit = MAX_BACKOFF.max(self.interval);
        self.interval.saturating_mul(1 << doublings).min(limit)
    }
}

#[cfg(test)]
mod tests {
    use super::UpstreamCondition::{Down, Good, Silent, Suspect};
    use super::*;

    #[test]
    fn a_failure_makes_the_upstream_suspect_and_triggers_a_probe() {
        let (mut probes, now) = schedule(2);
        assert_eq!(probes.condition(now), Good);
        probes.query_failed(now);
        assert_eq!(probes.condition(now), Suspect);
        assert_eq!(probes.due(), Some(now));
        assert!(probes.begin(now, 0.5));
        probes.probed(true);
        assert_eq!(probes.condition(now), Good);
        assert_eq!(probes.due(), None);
    }

    #[test]
    fn an_overdue_response_triggers_a_probe_but_no_suspicion() {
        let (mut probes, start) = schedule(2);
        probes.request(start);
        assert_eq!(probes.condition(start), Good);
        assert!(probes.begin(start, 0.5));
        probes.probed(true);
        // The next probe is due no sooner than after a failure.
        probes.request(start + Duration::from_millis(1));
        let due = probes.due().unwrap();
        assert_eq!(due, start + Duration::from_millis(500));
        let (mut unprobed, now) = schedule(0);
        unprobed.request(now);
        assert_eq!(unprobed.due(), None);
    }

    #[test]
    fn more_than_max_fails_probes_make_it_down_and_one_response_up() {
        let (mut probes, mut now) = schedule(2);
        probes.query_failed(now);
        let mut states = Vec::new();
        for _ in 0..4 {
            now = probes.due().unwrap();
            assert!(probes.begin(now, 0.5));
            probes.probed(false);
            states.push(probes.condition(now));
        }
        assert_eq!(states, [Silent, Silent, Down, Down]);
        assert_eq!(probes.condition(now), Down);
        probes.probed(true);
        assert_eq!(probes.condition(now), Good);
    }

    #[test]
    fn only_a_failed_probe_makes_an_upstream_failing() {
        let (mut probes, now) = schedule(2);
        for _ in 0..10 {
            probes.query_failed(now);
        }
        assert_eq!(probes.condition(now), Suspect);
        probes.probed(false);
        assert_eq!(probes.condition(now), Silent);
        probes.answered();
        probes.query_failed(now);
        assert_eq!(probes.condition(now), Suspect);
    }

    #[test]
    fn a_response_to_a_query_ends_the_probes() {
        let (mut probes, now) = schedule(1);
        probes.query_failed(now);
        assert!(probes.begin(now, 0.0));
        probes.probed(false);
        probes.answered();
        assert_eq!(probes.due(), None);
    }

    #[test]
    fn probes_follow_the_interval_with_up_to_20_percent_jitter() {
        for (jitter, millis) in [(0.0, 500), (0.5, 550), (1.0, 600)] {
            let (mut probes, now) = schedule(2);
            probes.query_failed(now);
            probes.begin(now, jitter);
            let next = probes.due().unwrap();
            assert_eq!((next - now).as_millis(), millis);
            assert!(!probes.begin(next - Duration::from_millis(1), 0.5));
        }
    }

    #[test]
    fn probes_of_an_upstream_that_stays_down_back_off() {
        let (mut probes, mut now) = schedule(2);
        probes.query_failed(now);
        let mut pauses = Vec::new();
        for _ in 0..9 {
            assert!(probes.begin(now, 0.0));
            probes.probed(false);
            let next = probes.due().unwrap();
            pauses.push((next - now).as_millis());
            now = next;
        }
        assert_eq!(pauses, [500, 500, 500, 1000, 2000, 4000, 5000, 5000, 5000]);
        // Until a query needs it.
        assert!(probes.begin(now, 0.0));
        probes.request(now);
        assert_eq!(probes.due(), Some(now + Duration::from_millis(500)));
        probes.request(now);
        probes.query_failed(now + Duration::from_secs(1));
        let due = probes.due().unwrap();
        assert_eq!(due, now + Duration::from_millis(500));
    }

    #[test]
    fn failing_queries_trigger_at_most_one_probe_per_interval() {
        for alive in [true, false] {
            let (mut probes, start) = schedule(2);
            let mut probed = Vec::new();
            for millisecond in 0..20_000 {
                let now = start + Duration::from_millis(millisecond);
                probes.query_failed(now);
                probes.request(now);
                if probes.begin(now, 0.0) {
                    probed.push(now);
                    probes.probed(alive);
                }
            }
            assert_eq!(probed.len(), 40);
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
        let (_, start) = schedule(2);
        for (alive, expected) in [(true, MAX_GAP), (false, interval)] {
            let mut probes = ProbeSchedule::new(2, interval);
            probes.query_failed(start);
            assert!(probes.begin(start, 0.0));
            let meanwhile = start + Duration::from_millis(100);
            probes.query_failed(meanwhile);
            probes.probed(alive);
            probes.query_failed(meanwhile);
            assert_eq!(probes.due(), Some(start + expected), "{alive}");
        }
    }

    #[test]
    fn max_fails_0_never_probes_or_marks_down() {
        let (mut probes, now) = schedule(0);
        for _ in 0..100 {
            probes.query_failed(now);
        }
        assert_eq!(probes.due(), None);
        assert_eq!(probes.condition(now), Suspect);
        assert_eq!(probes.condition(now + SUSPECT_HOLD), Good);
    }

    #[test]
    fn a_zero_interval_causes_no_busy_loop() {
        let mut probes = ProbeSchedule::new(2, Duration::ZERO);
        let (_, now) = schedule(2);
        probes.query_failed(now);
        probes.begin(now, 0.0);
        assert!(probes.due().unwrap() >= now + MIN_INTERVAL);
    }

    /// Returns a schedule that probes every 500 ms, and the current time.
    fn schedule(max_fails: u32) -> (ProbeSchedule, Instant) {
        (
            ProbeSchedule::new(max_fails, Duration::from_millis(500)),
            Instant::now(),
        )
    }
}
