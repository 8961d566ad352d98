//! Whom to tell of which zone, and when (RFC 1996).

use std::collections::BTreeMap;
use std::time::Duration;

use portolan_proto::Name;
use portolan_proto::Rcode;
use tokio::time::Instant;

/// What is to be told, and what was.
///
/// ```text
///           changed                due              answered
///   nothing ------> waiting (for [`GAP`]) ---> sent -------> nothing
///                                              |  ^
///                                              +--+ no answer in time, MOST times
/// ```
///
/// A version that is refused or never answered is told again after [`RETRY`], because nothing else
/// shows that the secondary has been fixed.
#[derive(Debug, Default)]
pub struct NotifyQueue {
    /// By zone, and number of the secondary.
    by_zone: BTreeMap<(Name, usize), NotifyState>,
}

/// How far a secondary has been told of a zone.
#[derive(Clone, Copy, Debug)]
struct NotifyState {
    /// When the next message is sent; `None` if there is nothing to say.
    due: Option<Instant>,
    /// How often this version was told.
    sent: u32,
    /// The id of the last message, until that is answered.
    awaited: Option<u16>,
    /// Since when messages get no answer, of whichever version.
    unanswered_since: Option<Instant>,
    /// Until when the next version waits.
    not_before: Instant,
}

/// A message to send.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PendingNotify {
    /// The zone.
    pub apex: Name,
    /// Number of the secondary.
    pub secondary: usize,
    /// The id.
    pub id: u16,
}

/// What a secondary makes of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NotifyOutcome {
    /// It knows.
    Acknowledged,
    /// It answers with an error.
    Refused,
    /// Nobody waited for this.
    Unsolicited,
}

// === impl Notices ===

impl NotifyQueue {
    /// A zone has changed. Changes that follow one another soon are told together.
    pub fn changed(&mut self, apex: &Name, secondary: usize, now: Instant) {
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

    /// A zone is served no more.
    pub fn retain(&mut self, is_served: impl Fn(&Name) -> bool) {
        self.by_zone.retain(|(apex, _), _| is_served(apex));
    }

    /// When there is something to do next.
    pub fn poll_timeout(&self) -> Option<Instant> {
        self.by_zone.values().filter_map(|state| state.due).min()
    }

    /// The next message that is due; `id` is its id. The error is a zone of which a
    /// secondary has not taken any notice.
    pub fn next(&mut self, now: Instant, id: u16) -> Option<Result<PendingNotify, (Name, usize)>> {
        let retry = self.retry();
        let is_due = |state: &NotifyState| state.due.is_some_and(|due| due <= now);
        let mut states = self.by_zone.iter_mut();
        let ((apex, secondary), state) = states.find(|(_, state)| is_due(state))?;
        let is_silent = state
            .unanswered_since
            .is_some_and(|since| now >= since + UNRESPONSIVE_TIMEOUT);
        if state.sent == MAX_ATTEMPTS || is_silent {
            if state.sent == MAX_ATTEMPTS {
                (state.due, state.sent) = (Some(now + retry), 0);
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

    /// A secondary has answered.
    pub fn answered(
        &mut self,
        notice: &PendingNotify,
        rcode: Rcode,
        now: Instant,
    ) -> NotifyOutcome {
        let retry = self.retry();
        let state = self
            .by_zone
            .get_mut(&(notice.apex.clone(), notice.secondary));
        let is_awaited = |state: &&mut NotifyState| state.awaited == Some(notice.id);
        let Some(state) = state.filter(is_awaited) else {
            return NotifyOutcome::Unsolicited;
        };
        (state.awaited, state.unanswered_since) = (None, None);
        let is_taken = rcode == Rcode::NOERROR;
        // Otherwise a newer version waits to be told.
        if state.sent > 0 {
            (state.due, state.sent) = ((!is_taken).then(|| now + retry), 0);
        }
        match is_taken {
            true => NotifyOutcome::Acknowledged,
            false => NotifyOutcome::Refused,
        }
    }

    /// Returns the pause before a failed version is told again. It grows with the number of
    /// zones, so that a dead secondary of thousands of them causes little traffic.
    fn retry(&self) -> Duration {
        let count = u32::try_from(self.by_zone.len()).unwrap_or(u32::MAX);
        MIN_RETRY_DELAY.max(RETRY_PER_ZONE.saturating_mul(count))
    }
}

/// The shortest pause before a failed version is told again.
const MIN_RETRY_DELAY: Duration = Duration::from_secs(60);

/// The share of each zone and secondary in that pause.
const RETRY_PER_ZONE: Duration = Duration::from_millis(100);

/// Between two versions that a secondary is told of: it has the last one soon enough, and
/// containers that start one after the other do not keep it busy.
pub(crate) const MIN_NOTIFY_INTERVAL: Duration = Duration::from_secs(4);

/// How long a secondary has for its first answer; each time twice as long.
const INITIAL_TIMEOUT: Duration = Duration::from_secs(1);

/// How often a version is told (RFC 1996 §3.6). The last answer is awaited for 16 s.
const MAX_ATTEMPTS: u32 = 5;

/// How long a secondary may be silent: the time of all tries of one version. A zone that keeps
/// changing never gets to the last of them.
const UNRESPONSIVE_TIMEOUT: Duration = INITIAL_TIMEOUT.saturating_mul(2_u32.pow(MAX_ATTEMPTS) - 1);

#[cfg(test)]
mod tests {
    use super::*;

    /// The zone of all tests.
    fn apex() -> Name {
        "example.org".parse().unwrap()
    }

    /// A message about it.
    fn notice(secondary: usize, id: u16) -> PendingNotify {
        let apex = apex();
        PendingNotify {
            apex,
            secondary,
            id,
        }
    }

    /// Lets so many seconds pass with a change in each of the first `changes`, and answers
    /// if it `listens`. Gives when messages were sent, and when the secondary was given up.
    fn run(seconds: u64, changes: u64, listens: bool) -> (Vec<u64>, Vec<u64>) {
        let begin = Instant::now();
        let (mut notices, mut sent, mut lost) = (NotifyQueue::default(), Vec::new(), Vec::new());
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
        // It is told of the next version without that pause.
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
