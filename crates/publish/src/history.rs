//! What happened to names before: what goes wrong again and again is left alone for a while.

use std::collections::BTreeMap;
use std::hash::DefaultHasher;
use std::hash::Hash as _;
use std::hash::Hasher as _;
use std::time::Duration;

use portolan_proto::Name;
use tokio::time::Instant;

use crate::plan::ChangeOp;
use crate::plan::NameChange;
use crate::plan::NameState;
use crate::plan::SkipReason;
use crate::plan::ZonePlan;
use crate::schedule::CycleTiming;

/// What happened to names within the last hour or so.
#[derive(Debug, Default)]
pub(crate) struct ChangeHistory {
    /// What was written or refused, by name.
    past: BTreeMap<Name, NameHistory>,
    /// Since when nobody wants a name any more that is ours.
    unwanted: BTreeMap<Name, Instant>,
}

/// What happened to one name last.
#[derive(Debug)]
struct NameHistory {
    /// What.
    event: ChangeEvent,
    /// How often, one after the other.
    count: u32,
    /// When it did last.
    at: Instant,
    /// How long the same change is left out after that.
    wait: Duration,
}

/// Something that happens to a name.
#[derive(Debug, PartialEq, Eq)]
enum ChangeEvent {
    /// It gets values with this hash: of each name that is all that is kept.
    Written(u64),
    /// It is deleted.
    Deleted,
    /// The server refuses to do this, with values of this hash.
    Refused(String, ChangeOp, u64),
    /// The same with an error that may be temporary.
    Error(String, ChangeOp, u64),
}

/// How long a name is left alone.
const COOLDOWN: Duration = Duration::from_hours(1);

/// So often is the same written.
const MAX_REPEATED_WRITES: u32 = 3;

/// So often is a name deleted.
const MAX_REPEATED_DELETIONS: u32 = 2;

// === impl History ===

impl ChangeHistory {
    /// Leaves out changes that did not help before.
    pub(crate) fn skip_futile_changes(&mut self, plan: &mut ZonePlan, now: Instant) {
        // Twice the time, so that what is tried once an hour is known to be the same.
        self.past.retain(|_, past| now < past.at + 2 * COOLDOWN);
        plan.skip_changes(|change| {
            let past = self.past.get(&change.name)?;
            past.skip_reason(change)
                .filter(|_| now < past.at + past.wait)
        });
    }

    /// Leaves out deletions of names that were wanted until a short time ago. Gives the time
    /// when the next one is due.
    pub(crate) fn linger(
        &mut self,
        plan: &mut ZonePlan,
        linger: Duration,
        now: Instant,
    ) -> Option<Instant> {
        let mut unwanted = BTreeMap::new();
        let mut next = None;
        plan.changes.retain(|change| {
            if change.op() != ChangeOp::Delete {
                return true;
            }
            let since = self.unwanted.get(&change.name).copied().unwrap_or(now);
            unwanted.insert(change.name.clone(), since);
            let due = since + linger;
            if due > now {
                next = Some(next.map_or(due, |next: Instant| next.min(due)));
            }
            due <= now
        });
        self.unwanted = unwanted;
        next
    }

    /// Notes that a change was made.
    pub(crate) fn record_applied(&mut self, change: &NameChange, now: Instant) {
        let event = match change.op() {
            ChangeOp::Delete => ChangeEvent::Deleted,
            ChangeOp::Create | ChangeOp::Update => ChangeEvent::Written(hash_values(change)),
        };
        self.record(&change.name, event, now);
    }

    /// Notes that a change was refused.
    pub(crate) fn record_refused(&mut self, change: &NameChange, answer: String, now: Instant) {
        let event = ChangeEvent::Refused(answer, change.op(), hash_values(change));
        self.record(&change.name, event, now);
    }

    /// Notes that a change met an error that may be temporary, so it is retried with backoff.
    pub(crate) fn record_failed(
        &mut self,
        change: &NameChange,
        answer: String,
        timing: CycleTiming,
        now: Instant,
    ) {
        let event = ChangeEvent::Error(answer, change.op(), hash_values(change));
        let past = self.record(&change.name, event, now);
        past.wait = timing.wait(past.count - 1).min(COOLDOWN);
    }

    /// Returns when the next change that met an error is retried, if that is after `since`.
    pub(crate) fn next_retry(&self, since: Instant) -> Option<Instant> {
        let failed = self.past.values();
        let failed = failed.filter(|past| matches!(past.event, ChangeEvent::Error(..)));
        let retries = failed.map(|past| past.at + past.wait);
        retries.filter(|retry| *retry > since).min()
    }

    /// Forgets what happened to a name: whether its last change was made is not known.
    pub(crate) fn forget(&mut self, name: &Name) {
        self.past.remove(name);
    }

    /// Notes what happened to a name.
    fn record(&mut self, name: &Name, event: ChangeEvent, now: Instant) -> &mut NameHistory {
        let before = self.past.get(name).filter(|past| past.event == event);
        let count = before.map_or(0, |past| past.count) + 1;
        let past = NameHistory {
            event,
            count,
            at: now,
            wait: COOLDOWN,
        };
        self.past.entry(name.clone()).insert_entry(past).into_mut()
    }
}

// === impl Past ===

impl NameHistory {
    /// Why a change is left out, if it is.
    fn skip_reason(&self, change: &NameChange) -> Option<SkipReason> {
        let is_deletion = change.op() == ChangeOp::Delete;
        let (state, why) = match &self.event {
            ChangeEvent::Refused(answer, op, values)
                if (*op, *values) == (change.op(), hash_values(change)) =>
            {
                (
                    NameState::Refused,
                    format!(
                        "the server refuses its change ({answer}), which is retried once an hour"
                    ),
                )
            }
            ChangeEvent::Error(answer, op, values)
                if (*op, *values) == (change.op(), hash_values(change)) =>
            {
                (
                    NameState::Refused,
                    format!("the server refuses its change ({answer})"),
                )
            }
            ChangeEvent::Deleted if is_deletion && self.count >= MAX_REPEATED_DELETIONS => (
                NameState::Contested,
                "it reappeared after each deletion: another publisher uses the same owner"
                    .to_owned(),
            ),
            ChangeEvent::Written(_)
                if self.count >= MAX_REPEATED_WRITES
                    && self.event == ChangeEvent::Written(hash_values(change)) =>
            {
                (
                    NameState::Unstable,
                    "the server accepts the change but does not keep it; the change is retried \
                     once an hour"
                        .to_owned(),
                )
            }
            ChangeEvent::Refused(..)
            | ChangeEvent::Error(..)
            | ChangeEvent::Deleted
            | ChangeEvent::Written(_) => {
                return None;
            }
        };
        Some(SkipReason { state, why })
    }
}

/// A hash of the values that a change writes or deletes.
fn hash_values(change: &NameChange) -> u64 {
    let mut hasher = DefaultHasher::new();
    for value in change.values() {
        value.hash(&mut hasher);
    }
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::ModelZone;
    use crate::plan::plan;
    use crate::plan::tests::desired;
    use crate::plan::tests::settings;

    /// What is planned for `app` with `wanted`, where `there` is ours.
    fn planned(wanted: &str, existing: &str) -> ZonePlan {
        let name = "app.example.org".parse().unwrap();
        let mut model = ModelZone::new();
        let before = plan(&desired(&name, existing), &model.zone(), &settings());
        model.apply(&before, "home");
        plan(&desired(&name, wanted), &model.zone(), &settings())
    }

    /// Has a plan done if the history lets it; else gives the state.
    fn attempt(
        history: &mut ChangeHistory,
        wanted: &str,
        existing: &str,
        now: Instant,
    ) -> Option<NameState> {
        let mut plan = planned(wanted, existing);
        assert_eq!(plan.changes.len(), 1);
        history.skip_futile_changes(&mut plan, now);
        for change in &plan.changes {
            history.record_applied(change, now);
        }
        plan.skipped.values().next().map(|kept| kept.state)
    }

    #[test]
    fn a_write_that_does_not_persist_is_tried_three_times_and_then_hourly() {
        // The server gives another value than it was told.
        let (mut history, mut now) = (ChangeHistory::default(), Instant::now());
        for expected in [
            None,
            None,
            None,
            Some(NameState::Unstable),
            Some(NameState::Unstable),
        ] {
            assert_eq!(attempt(&mut history, "A 1 2", "A 1", now), expected);
            now += Duration::from_mins(1);
        }
        // Other values are another matter.
        let mut other = planned("A 1 3", "A 1");
        history.skip_futile_changes(&mut other, now);
        assert_eq!(other.changes.len(), 1);
        now += COOLDOWN;
        for expected in [None, Some(NameState::Unstable)] {
            assert_eq!(attempt(&mut history, "A 1 2", "A 1", now), expected);
        }
    }

    #[test]
    fn a_name_that_reappears_is_deleted_only_twice() {
        // Another host with our owner makes the name each time.
        let (mut history, now) = (ChangeHistory::default(), Instant::now());
        for expected in [None, None, Some(NameState::Contested)] {
            assert_eq!(attempt(&mut history, "", "A 1", now), expected);
        }
        // A container that comes and goes is nobody else.
        let mut history = ChangeHistory::default();
        for _ in 0..5 {
            assert_eq!(attempt(&mut history, "A 1", "", now), None);
            assert_eq!(attempt(&mut history, "", "A 1", now), None);
        }
    }

    #[test]
    fn a_refused_change_is_retried_once_an_hour() {
        let (mut history, now) = (ChangeHistory::default(), Instant::now());
        let refuse = |history: &mut ChangeHistory, wanted, existing| {
            history.record_refused(
                &planned(wanted, existing).changes[0],
                "REFUSED".to_owned(),
                now,
            );
        };
        refuse(&mut history, "A 1", "");
        assert_eq!(
            attempt(&mut history, "A 1", "", now),
            Some(NameState::Refused)
        );
        assert_eq!(attempt(&mut history, "A 1", "", now + COOLDOWN), None);
        // Another value may be welcome, and that the name goes.
        for (wanted, existing) in [("A 2", ""), ("", "A 1")] {
            refuse(&mut history, "A 1", "");
            assert_eq!(attempt(&mut history, wanted, existing, now), None);
        }
    }

    #[test]
    fn a_failed_change_is_retried_with_backoff() {
        let second = Duration::from_secs(1);
        let timing = CycleTiming {
            interval: second,
            debounce: second,
            backoff: 5 * second,
            max_backoff: 15 * second,
        };
        let (mut history, mut now) = (ChangeHistory::default(), Instant::now());
        for wait in [5, 10, 15, 15] {
            history.record_failed(
                &planned("A 1", "").changes[0],
                "500".to_owned(),
                timing,
                now,
            );
            assert_eq!(history.next_retry(now), Some(now + wait * second));
            assert_eq!(
                attempt(&mut history, "A 1", "", now),
                Some(NameState::Refused)
            );
            now += wait * second;
        }
        assert_eq!(attempt(&mut history, "A 1", "", now), None);
    }

    #[test]
    fn a_name_that_is_no_longer_desired_lingers() {
        let (mut history, start) = (ChangeHistory::default(), Instant::now());
        let linger = Duration::from_mins(5);
        let left = |history: &mut ChangeHistory, wanted, after| {
            let mut plan = planned(wanted, "A 1");
            let next = history.linger(&mut plan, linger, start + after);
            (plan.changes.len(), next.map(|next| next - start))
        };
        let minute = Duration::from_mins(1);
        assert_eq!(left(&mut history, "", minute), (0, Some(6 * minute)));
        assert_eq!(left(&mut history, "", 5 * minute), (0, Some(6 * minute)));
        assert_eq!(left(&mut history, "", 6 * minute), (1, None));
        // It was wanted again in between; and other values come at once.
        assert_eq!(left(&mut history, "A 2", 7 * minute), (1, None));
        assert_eq!(left(&mut history, "", 8 * minute), (0, Some(13 * minute)));
    }
}
