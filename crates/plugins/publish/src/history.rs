//! The recent history of changes per name, used to suspend changes that keep failing or being
//! undone.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::time::Duration;

use portolan_proto::Name;
use tokio::time::Instant;

use crate::plan::{
    NameChange, NameChangeKind, NamePublishStatusKind, NameSkipReason, ZoneChangePlan,
};
use crate::schedule::ZoneSyncTiming;

/// The outcomes of recent changes per name, kept for about two hours.
#[derive(Debug, Default)]
pub(crate) struct NameChangeHistory {
    /// The latest outcome for each name.
    past: BTreeMap<Name, LatestNameChange>,
    /// The time at which each name that this publisher owns was no longer requested by any source.
    unwanted: BTreeMap<Name, Instant>,
}

/// The latest outcome of changing one name, and how often it has repeated.
#[derive(Debug)]
struct LatestNameChange {
    event: NameChangeOutcome,
    /// The number of consecutive occurrences of `event`.
    count: u32,
    /// The time of the latest occurrence.
    at: Instant,
    /// The time after `at` during which the same change is not attempted again.
    wait: Duration,
}

/// The outcome of an attempt to change a name.
#[derive(Debug, PartialEq, Eq)]
enum NameChangeOutcome {
    /// Values with this hash were written. Only the hash is stored.
    Written(u64),
    /// The name was deleted.
    Deleted,
    /// The server refused this operation on values with this hash.
    Refused(String, NameChangeKind, u64),
    /// This operation on values with this hash failed with an error that may be temporary.
    Error(String, NameChangeKind, u64),
}

/// The time for which a change is not attempted again after it was refused or had no lasting
/// effect.
const COOLDOWN: Duration = Duration::from_hours(1);

/// The number of identical writes after which a name counts as unstable.
const MAX_REPEATED_WRITES: u32 = 3;

/// The number of consecutive deletions of a name after which another server is assumed to be
/// recreating it.
const MAX_REPEATED_DELETIONS: u32 = 2;

impl NameChangeHistory {
    /// Removes from `plan` the changes that were recently refused or had no lasting effect.
    pub(crate) fn skip_futile_changes(&mut self, plan: &mut ZoneChangePlan, now: Instant) {
        // Keep entries for twice the cooldown, so that an hourly retry is recognized as a repeat.
        self.past.retain(|_, past| now < past.at + 2 * COOLDOWN);
        plan.skip_changes(|change| {
            let past = self.past.get(&change.name)?;
            if now >= past.at + past.wait {
                return None;
            }
            past.skip_reason(change)
        });
    }

    /// Removes from `plan` the deletions of names that a source still requested less than `linger`
    /// ago. Returns when the next such deletion is due, if any.
    pub(crate) fn linger(
        &mut self,
        plan: &mut ZoneChangePlan,
        linger: Duration,
        now: Instant,
    ) -> Option<Instant> {
        let mut unwanted = BTreeMap::new();
        let mut next = None;
        plan.changes.retain(|change| {
            if change.op() != NameChangeKind::Delete {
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

    /// Records that a change was applied.
    pub(crate) fn record_applied(&mut self, change: &NameChange, now: Instant) {
        let event = match change.op() {
            NameChangeKind::Delete => NameChangeOutcome::Deleted,
            NameChangeKind::Create | NameChangeKind::Update => {
                NameChangeOutcome::Written(hash_values(change))
            }
        };
        self.record(&change.name, event, now);
    }

    /// Records that the server refused a change.
    pub(crate) fn record_refused(&mut self, change: &NameChange, answer: String, now: Instant) {
        let event = NameChangeOutcome::Refused(answer, change.op(), hash_values(change));
        self.record(&change.name, event, now);
    }

    /// Records that a change failed with an error that may be temporary, so that it is retried with
    /// backoff.
    pub(crate) fn record_failed(
        &mut self,
        change: &NameChange,
        answer: String,
        timing: ZoneSyncTiming,
        now: Instant,
    ) {
        let event = NameChangeOutcome::Error(answer, change.op(), hash_values(change));
        let past = self.record(&change.name, event, now);
        past.wait = timing.wait(past.count - 1).min(COOLDOWN);
    }

    /// Returns the time of the earliest retry of a failed change after `since`, if any.
    pub(crate) fn next_retry(&self, since: Instant) -> Option<Instant> {
        self.past
            .values()
            .filter(|past| matches!(past.event, NameChangeOutcome::Error(..)))
            .map(|past| past.at + past.wait)
            .filter(|retry| *retry > since)
            .min()
    }

    /// Forgets the history of a name. Used when the outcome of its last change is unknown.
    pub(crate) fn forget(&mut self, name: &Name) {
        self.past.remove(name);
    }

    fn record(
        &mut self,
        name: &Name,
        event: NameChangeOutcome,
        now: Instant,
    ) -> &mut LatestNameChange {
        let before = self.past.get(name).filter(|past| past.event == event);
        let count = before.map_or(0, |past| past.count) + 1;
        let past = LatestNameChange {
            event,
            count,
            at: now,
            wait: COOLDOWN,
        };
        self.past.entry(name.clone()).insert_entry(past).into_mut()
    }
}

impl LatestNameChange {
    /// Returns the reason to skip `change`, or `None` if it may be applied.
    fn skip_reason(&self, change: &NameChange) -> Option<NameSkipReason> {
        let is_deletion = change.op() == NameChangeKind::Delete;
        let (state, why) = match &self.event {
            NameChangeOutcome::Refused(answer, op, values)
                if (*op, *values) == (change.op(), hash_values(change)) =>
            {
                (
                    NamePublishStatusKind::Refused,
                    format!(
                        "the server refuses its change ({answer}), which is retried once an hour"
                    ),
                )
            }
            NameChangeOutcome::Error(answer, op, values)
                if (*op, *values) == (change.op(), hash_values(change)) =>
            {
                (
                    NamePublishStatusKind::Refused,
                    format!("the server refuses its change ({answer})"),
                )
            }
            NameChangeOutcome::Deleted if is_deletion && self.count >= MAX_REPEATED_DELETIONS => (
                NamePublishStatusKind::Contested,
                "it reappeared after each deletion: another publisher uses the same owner"
                    .to_owned(),
            ),
            NameChangeOutcome::Written(_)
                if self.count >= MAX_REPEATED_WRITES
                    && self.event == NameChangeOutcome::Written(hash_values(change)) =>
            {
                (
                    NamePublishStatusKind::Unstable,
                    "the server accepts the change but does not keep it; the change is retried \
                     once an hour"
                        .to_owned(),
                )
            }
            NameChangeOutcome::Refused(..)
            | NameChangeOutcome::Error(..)
            | NameChangeOutcome::Deleted
            | NameChangeOutcome::Written(_) => {
                return None;
            }
        };
        Some(NameSkipReason { state, why })
    }
}

/// Hashes the values that a change writes or deletes.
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
    use crate::plan::tests::{desired, settings};

    /// Plans the changes for `app` when `wanted` is desired and we already own `existing`.
    fn planned(wanted: &str, existing: &str) -> ZoneChangePlan {
        let name = "app.example.org".parse().unwrap();
        let mut model = ModelZone::new();
        let before = plan(&desired(&name, existing), &model.zone(), &settings());
        model.apply(&before, "home");
        plan(&desired(&name, wanted), &model.zone(), &settings())
    }

    /// Applies the plan if the history allows it. Otherwise returns the state of the skipped name.
    fn attempt(
        history: &mut NameChangeHistory,
        wanted: &str,
        existing: &str,
        now: Instant,
    ) -> Option<NamePublishStatusKind> {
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
        // The server returns a different value than the one written.
        let mut history = NameChangeHistory::default();
        let mut now = Instant::now();
        for expected in [
            None,
            None,
            None,
            Some(NamePublishStatusKind::Unstable),
            Some(NamePublishStatusKind::Unstable),
        ] {
            assert_eq!(attempt(&mut history, "A 1 2", "A 1", now), expected);
            now += Duration::from_mins(1);
        }
        // A change to other values is not skipped.
        let mut other = planned("A 1 3", "A 1");
        history.skip_futile_changes(&mut other, now);
        assert_eq!(other.changes.len(), 1);
        now += COOLDOWN;
        for expected in [None, Some(NamePublishStatusKind::Unstable)] {
            assert_eq!(attempt(&mut history, "A 1 2", "A 1", now), expected);
        }
    }

    #[test]
    fn a_name_that_reappears_is_deleted_only_twice() {
        // Another host with our owner id recreates the name each time.
        let mut history = NameChangeHistory::default();
        let now = Instant::now();
        for expected in [None, None, Some(NamePublishStatusKind::Contested)] {
            assert_eq!(attempt(&mut history, "", "A 1", now), expected);
        }
        // A container that keeps restarting is not mistaken for another publisher.
        let mut history = NameChangeHistory::default();
        for _ in 0..5 {
            assert_eq!(attempt(&mut history, "A 1", "", now), None);
            assert_eq!(attempt(&mut history, "", "A 1", now), None);
        }
    }

    #[test]
    fn a_refused_change_is_retried_once_an_hour() {
        let mut history = NameChangeHistory::default();
        let now = Instant::now();
        let refuse = |history: &mut NameChangeHistory, wanted, existing| {
            history.record_refused(
                &planned(wanted, existing).changes[0],
                "REFUSED".to_owned(),
                now,
            );
        };
        refuse(&mut history, "A 1", "");
        assert_eq!(
            attempt(&mut history, "A 1", "", now),
            Some(NamePublishStatusKind::Refused)
        );
        assert_eq!(attempt(&mut history, "A 1", "", now + COOLDOWN), None);
        // Another value, or a deletion, is still attempted.
        for (wanted, existing) in [("A 2", ""), ("", "A 1")] {
            refuse(&mut history, "A 1", "");
            assert_eq!(attempt(&mut history, wanted, existing, now), None);
        }
    }

    #[test]
    fn a_failed_change_is_retried_with_backoff() {
        let second = Duration::from_secs(1);
        let timing = ZoneSyncTiming {
            interval: second,
            debounce: second,
            backoff: 5 * second,
            max_backoff: 15 * second,
        };
        let mut history = NameChangeHistory::default();
        let mut now = Instant::now();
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
                Some(NamePublishStatusKind::Refused)
            );
            now += wait * second;
        }
        assert_eq!(attempt(&mut history, "A 1", "", now), None);
    }

    #[test]
    fn a_name_that_is_no_longer_desired_lingers() {
        let mut history = NameChangeHistory::default();
        let start = Instant::now();
        let linger = Duration::from_mins(5);
        let left = |history: &mut NameChangeHistory, wanted, after| {
            let mut plan = planned(wanted, "A 1");
            let next = history.linger(&mut plan, linger, start + after);
            (plan.changes.len(), next.map(|next| next - start))
        };
        let minute = Duration::from_mins(1);
        assert_eq!(left(&mut history, "", minute), (0, Some(6 * minute)));
        assert_eq!(left(&mut history, "", 5 * minute), (0, Some(6 * minute)));
        assert_eq!(left(&mut history, "", 6 * minute), (1, None));
        // The name was desired again in between; changes of value are not delayed.
        assert_eq!(left(&mut history, "A 2", 7 * minute), (1, None));
        assert_eq!(left(&mut history, "", 8 * minute), (0, Some(13 * minute)));
    }
}
