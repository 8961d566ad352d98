//! Schedules NOTIFY messages and their retries (RFC 1996).

use std::collections::BTreeMap;
use std::time::Duration;

use portolan_proto::{Name, Rcode};
use tokio::time::Instant;

/// The schedule of NOTIFY messages for each zone and secondary.
///
/// ```text
///        changed             due            answered
///   idle -------> waiting -------> sent -------------> idle
///                                  |  ^
///                                  +--+ timeout, up to MAX_ATTEMPTS times
/// ```
///
/// Consecutive versions are at least [`MIN_NOTIFY_INTERVAL`] apart. A version that is refused or
/// never answered is announced again after [`MIN_RETRY_DELAY`], because nothing else shows that the
/// secondary has been fixed.
#[derive(Debug, Default)]
pub(crate) struct NotifyQueue {
    /// The NOTIFY progress for each pair of zone apex and secondary index.
    by_zone: BTreeMap<(Name, usize), NotifyState>,
}

/// The progress of notifying one secondary about one zone.
#[derive(Clone, Copy, Debug)]
struct NotifyState {
    /// The time at which the next NOTIFY is due, or `None` if none is pending.
    due: Option<Instant>,
    /// The number of NOTIFY messages sent for the current zone version.
    sent: u32,
    /// The ID of the last message, until it is answered.
    awaited: Option<u16>,
    /// The time of the first unanswered NOTIFY for any zone version, or `None` if all were
    /// answered.
    unanswered_since: Option<Instant>,
    /// The earliest time at which a NOTIFY for the next zone version may be sent.
    not_before: Instant,
}

/// A NOTIFY message that is due to be sent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PendingNotify {
    /// The apex of the changed zone.
    pub(crate) apex: Name,
    /// The index of the secondary.
    pub(crate) secondary: usize,
    /// The DNS message ID.
    pub(crate) id: u16,
}

/// The classification of a secondary's response to a NOTIFY.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NotifyOutcome {
    /// The secondary acknowledged the NOTIFY.
    Acknowledged,
    /// The secondary answered with an error code.
    Refused,
    /// The response matches no outstanding message.
    Unsolicited,
}

impl NotifyQueue {
    /// Schedules a NOTIFY for a changed zone. Changes in quick succession are coalesced.
    pub(crate) fn changed(&mut self, apex: &Name, secondary: usize, now: Instant) {
        let state = self.by_zone.entry((apex.clone(), secondary));
        let state = state.or_insert(NotifyState {
            due: None,
            sent: 0,
            awaited: None,
            unanswered_since: None,
            not_before: now,
        });
        state.due = Some(now.max(state.not_before));
        state.sent = 0;
    }

    /// Drops the state of the zones that `is_served` rejects.
    pub(crate) fn retain(&mut self, is_served: impl Fn(&Name) -> bool) {
        self.by_zone.retain(|(apex, _), _| is_served(apex));
    }

    /// Returns the time at which the next message is due, if any.
    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        self.by_zone.values().filter_map(|state| state.due).min()
    }

    /// Returns the next NOTIFY that is due, with the message ID `id`. An `Err` names a zone and a
    /// secondary that has answered none of the attempts.
    pub(crate) fn next(
        &mut self,
        now: Instant,
        id: u16,
    ) -> Option<Result<PendingNotify, (Name, usize)>> {
        let retry = self.retry();
        let ((apex, secondary), state) = self
            .by_zone
            .iter_mut()
            .find(|(_, state)| state.due.is_some_and(|due| due <= now))?;
        let is_silent = state
            .unanswered_since
            .is_some_and(|since| now >= since + UNRESPONSIVE_TIMEOUT);
        if state.sent == MAX_ATTEMPTS || is_silent {
            if state.sent == MAX_ATTEMPTS {
                state.due = Some(now + retry);
                state.sent = 0;
            }
            state.unanswered_since = None;
            return Some(Err((apex.clone(), *secondary)));
        }
        if state.sent == 0 {
            state.not_before = now + MIN_NOTIFY_INTERVAL;
        }
        state.due = Some(now + INITIAL_TIMEOUT * 2_u32.pow(state.sent));
        state.sent += 1;
        state.awaited = Some(id);
        state.unanswered_since.get_or_insert(now);
        Some(Ok(PendingNotify {
            apex: apex.clone(),
            secondary: *secondary,
            id,
        }))
    }

    /// Handles a secondary's response to `notice`.
    pub(crate) fn answered(
        &mut self,
        notice: &PendingNotify,
        rcode: Rcode,
        now: Instant,
    ) -> NotifyOutcome {
        let retry = self.retry();
        let state = self
            .by_zone
            .get_mut(&(notice.apex.clone(), notice.secondary))
            .filter(|state| state.awaited == Some(notice.id));
        let Some(state) = state else {
            return NotifyOutcome::Unsolicited;
        };
        state.awaited = None;
        state.unanswered_since = None;
        let is_taken = rcode == Rcode::NOERROR;
        // If `sent` is zero, a newer version is already scheduled.
        if state.sent > 0 {
            state.due = (!is_taken).then(|| now + retry);
            state.sent = 0;
        }
        if is_taken {
            NotifyOutcome::Acknowledged
        } else {
            NotifyOutcome::Refused
        }
    }

    /// Returns the delay before a failed NOTIFY is repeated. It grows with the number of zones, so
    /// that a dead secondary with thousands of zones causes little traffic.
    fn retry(&self) -> Duration {
        let count = u32::try_from(self.by_zone.len()).unwrap_or(u32::MAX);
        MIN_RETRY_DELAY.max(RETRY_PER_ZONE.saturating_mul(count))
    }
}

/// The minimum delay before a failed NOTIFY is repeated.
const MIN_RETRY_DELAY: Duration = Duration::from_secs(60);

/// The time that each pair of zone and secondary adds to the delay before a failed NOTIFY is
/// repeated.
const RETRY_PER_ZONE: Duration = Duration::from_millis(100);

/// The minimum time between NOTIFY messages for successive versions. The secondary still gets the
/// last version promptly, but a series of container starts does not keep it busy.
pub(crate) const MIN_NOTIFY_INTERVAL: Duration = Duration::from_secs(4);

/// The timeout of the first attempt. It doubles with each retry.
const INITIAL_TIMEOUT: Duration = Duration::from_secs(1);

/// The maximum number of messages per version (RFC 1996 §3.6). The last attempt has a timeout of 16
/// s.
const MAX_ATTEMPTS: u32 = 5;

/// The time without a response after which a secondary is reported: the total timeout of all
/// attempts. It is needed because a zone that keeps changing never reaches the last attempt.
const UNRESPONSIVE_TIMEOUT: Duration = INITIAL_TIMEOUT.saturating_mul(2_u32.pow(MAX_ATTEMPTS) - 1);

#[cfg(test)]
mod tests {
    use super::*;

    fn apex() -> Name {
        "example.org".parse().unwrap()
    }

    fn notice(secondary: usize, id: u16) -> PendingNotify {
        let apex = apex();
        PendingNotify {
            apex,
            secondary,
            id,
        }
    }

    /// Simulates `seconds` seconds with a change in each of the first `changes`. The secondary
    /// responds if `listens` is set. Returns the times of the messages, and the times at which the
    /// secondary was reported as unresponsive.
    fn run(seconds: u64, changes: u64, listens: bool) -> (Vec<u64>, Vec<u64>) {
        let begin = Instant::now();
        let mut notices = NotifyQueue::default();
        let mut sent = Vec::new();
        let mut lost = Vec::new();
        for second in 0..seconds {
            let now = begin + Duration::from_secs(second);
            if second < changes {
                notices.changed(&apex(), 0, now);
            }
            while let Some(next) = notices.next(now, 7) {
                match next {
                    Ok(notice) => {
                        sent.push(second);
                        if listens {
                            let verdict = notices.answered(&notice, Rcode::NOERROR, now);
                            assert_eq!(verdict, NotifyOutcome::Acknowledged);
                        }
                    }
                    Err(_) => lost.push(second),
                }
            }
        }
        (sent, lost)
    }

    #[test]
    fn changes_in_quick_succession_are_coalesced() {
        assert_eq!(run(60, 10, true), (vec![0, 4, 8, 12], vec![]));
        assert_eq!(run(60, 1, true), (vec![0], vec![]));
    }

    #[test]
    fn an_unanswered_notify_is_retried_and_then_reported() {
        assert_eq!(run(60, 1, false), (vec![0, 1, 3, 7, 15], vec![31]));
    }

    #[test]
    fn a_failed_version_is_announced_again_a_minute_later() {
        assert_eq!(run(93, 1, false).0, [0, 1, 3, 7, 15, 91, 92]);
    }

    #[test]
    fn an_unresponsive_secondary_is_reported_while_the_zone_keeps_changing() {
        let (sent, lost) = run(60, 60, false);
        assert_eq!(sent, (0..60).step_by(4).collect::<Vec<_>>());
        assert_eq!(lost, [32]);
    }

    #[test]
    fn a_late_answer_is_accepted_and_the_next_change_is_still_announced() {
        let now = Instant::now();
        let mut notices = NotifyQueue::default();
        notices.changed(&apex(), 0, now);
        assert_eq!(notices.next(now, 5), Some(Ok(notice(0, 5))));
        notices.changed(&apex(), 0, now);
        let verdict = notices.answered(&notice(0, 5), Rcode::NOERROR, now);
        assert_eq!(verdict, NotifyOutcome::Acknowledged);
        assert_eq!(
            notices.next(now + MIN_NOTIFY_INTERVAL, 6),
            Some(Ok(notice(0, 6)))
        );
    }

    #[test]
    fn only_the_answer_to_the_last_message_is_accepted() {
        let now = Instant::now();
        let mut notices = NotifyQueue::default();
        notices.changed(&apex(), 1, now);
        assert_eq!(notices.poll_timeout(), Some(now));
        assert!(matches!(notices.next(now, 5), Some(Ok(notice)) if notice.secondary == 1));
        assert_eq!(notices.next(now, 6), None);
        for (secondary, id, rcode, expected) in [
            (0, 5, Rcode::NOERROR, NotifyOutcome::Unsolicited),
            (1, 4, Rcode::NOERROR, NotifyOutcome::Unsolicited),
            (1, 5, Rcode::REFUSED, NotifyOutcome::Refused),
            (1, 5, Rcode::NOERROR, NotifyOutcome::Unsolicited),
        ] {
            assert_eq!(
                notices.answered(&notice(secondary, id), rcode, now),
                expected
            );
        }
        assert_eq!(notices.poll_timeout(), Some(now + MIN_RETRY_DELAY));
        // A new version does not wait for the retry delay.
        notices.changed(&apex(), 1, now + MIN_NOTIFY_INTERVAL);
        assert!(matches!(
            notices.next(now + MIN_NOTIFY_INTERVAL, 8),
            Some(Ok(_))
        ));
        assert_eq!(
            notices.answered(&notice(1, 8), Rcode::REFUSED, now + MIN_NOTIFY_INTERVAL),
            NotifyOutcome::Refused
        );
        notices.retain(|_| false);
        assert_eq!(notices.poll_timeout(), None);
    }
}
