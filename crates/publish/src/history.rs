//! What happened to names before: what goes wrong again and again is left alone for a while.

use std::collections::BTreeMap;
use std::hash::DefaultHasher;
use std::hash::Hash as _;
use std::hash::Hasher as _;
use std::time::Duration;

use portolan_proto::Name;
use tokio::time::Instant;

use crate::plan::Change;
use crate::plan::Kept;
use crate::plan::Op;
use crate::plan::Plan;
use crate::plan::State;
use crate::schedule::Pace;

/// What happened to names within the last hour or so.
#[derive(Debug, Default)]
pub(crate) struct History {
    /// What was written or refused, by name.
    past: BTreeMap<Name, Past>,
    /// Since when nobody wants a name any more that is ours.
    unwanted: BTreeMap<Name, Instant>,
}

/// What happened to one name last.
#[derive(Debug)]
struct Past {
    /// What.
    event: Event,
    /// How often, one after the other.
    count: u32,
    /// When it did last.
    at: Instant,
    /// How long the same change is left out after that.
    wait: Duration,
}

/// Something that happens to a name.
#[derive(Debug, PartialEq, Eq)]
enum Event {
    /// It gets values with this hash: of each name that is all that is kept.
    Written(u64),
    /// It is deleted.
    Deleted,
    /// The server refuses to do this, with values of this hash.
    Refused(String, Op, u64),
    /// The same with an error that may be temporary.
    Error(String, Op, u64),
}

/// How long a name is left alone.
const CALM: Duration = Duration::from_hours(1);

/// So often is the same written.
const WRITES: u32 = 3;

/// So often is a name deleted.
const DELETIONS: u32 = 2;

// === impl History ===

impl History {
    /// Leaves out changes that did not help before.
    pub(crate) fn calm(&mut self, plan: &mut Plan, now: Instant) {
        // Twice the time, so that what is tried once an hour is known to be the same.
        self.past.retain(|_, past| now < past.at + 2 * CALM);
        plan.keep(|change| {
            let past = self.past.get(&change.name)?;
            past.keeps(change).filter(|_| now < past.at + past.wait)
        });
    }

    /// Leaves out deletions of names that were wanted until a short time ago. Gives the time
    /// when the next one is due.
    pub(crate) fn linger(
        &mut self,
        plan: &mut Plan,
        linger: Duration,
        now: Instant,
    ) -> Option<Instant> {
        let mut unwanted = BTreeMap::new();
        let mut next = None;
        plan.changes.retain(|change| {
            if change.op() != Op::Delete {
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
    pub(crate) fn made(&mut self, change: &Change, now: Instant) {
        let event = match change.op() {
            Op::Delete => Event::Deleted,
            Op::Create | Op::Update => Event::Written(sum(change)),
        };
        self.note(&change.name, event, now);
    }

    /// Notes that a change was refused.
    pub(crate) fn refused(&mut self, change: &Change, answer: String, now: Instant) {
        let event = Event::Refused(answer, change.op(), sum(change));
        self.note(&change.name, event, now);
    }

    /// Notes that a change met an error that may be temporary, so it is retried with backoff.
    pub(crate) fn failed(&mut self, change: &Change, answer: String, pace: Pace, now: Instant) {
        let event = Event::Error(answer, change.op(), sum(change));
        let past = self.note(&change.name, event, now);
        past.wait = pace.wait(past.count - 1).min(CALM);
    }

    /// Returns when the next change that met an error is retried, if that is after `since`.
    pub(crate) fn next_retry(&self, since: Instant) -> Option<Instant> {
        let failed = self.past.values();
        let failed = failed.filter(|past| matches!(past.event, Event::Error(..)));
        let retries = failed.map(|past| past.at + past.wait);
        retries.filter(|retry| *retry > since).min()
    }

    /// Forgets what happened to a name: whether its last change was made is not known.
    pub(crate) fn forget(&mut self, name: &Name) {
        self.past.remove(name);
    }

    /// Notes what happened to a name.
    fn note(&mut self, name: &Name, event: Event, now: Instant) -> &mut Past {
        let before = self.past.get(name).filter(|past| past.event == event);
        let count = before.map_or(0, |past| past.count) + 1;
        let past = Past {
            event,
            count,
            at: now,
            wait: CALM,
        };
        self.past.entry(name.clone()).insert_entry(past).into_mut()
    }
}

// === impl Past ===

impl Past {
    /// Why a change is left out, if it is.
    fn keeps(&self, change: &Change) -> Option<Kept> {
        let is_deletion = change.op() == Op::Delete;
        let (state, why) = match &self.event {
            Event::Refused(answer, op, values) if (*op, *values) == (change.op(), sum(change)) => (
                State::Refused,
                format!("the server refuses its change ({answer}), which is retried once an hour"),
            ),
            Event::Error(answer, op, values) if (*op, *values) == (change.op(), sum(change)) => (
                State::Refused,
                format!("the server refuses its change ({answer})"),
            ),
            Event::Deleted if is_deletion && self.count >= DELETIONS => (
                State::Contested,
                "it reappeared after each deletion: another publisher uses the same owner"
                    .to_owned(),
            ),
            Event::Written(_)
                if self.count >= WRITES && self.event == Event::Written(sum(change)) =>
            {
                (
                    State::Unstable,
                    "the server accepts the change but does not keep it; the change is retried \
                     once an hour"
                        .to_owned(),
                )
            }
            Event::Refused(..) | Event::Error(..) | Event::Deleted | Event::Written(_) => {
                return None;
            }
        };
        Some(Kept { state, why })
    }
}

/// A hash of the values that a change writes or deletes.
fn sum(change: &Change) -> u64 {
    let mut hasher = DefaultHasher::new();
    for value in change.values() {
        value.hash(&mut hasher);
    }
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::Model;
    use crate::plan::plan;
    use crate::plan::tests::settings;
    use crate::plan::tests::wishes;

    /// What is planned for `app` with `wanted`, where `there` is ours.
    fn planned(wanted: &str, there: &str) -> Plan {
        let name = "app.example.org".parse().unwrap();
        let mut model = Model::new();
        let before = plan(&wishes(&name, there), &model.zone(), &settings());
        model.apply(&before, "home");
        plan(&wishes(&name, wanted), &model.zone(), &settings())
    }

    /// Has a plan done if the history lets it; else gives the state.
    fn attempt(history: &mut History, wanted: &str, there: &str, now: Instant) -> Option<State> {
        let mut plan = planned(wanted, there);
        assert_eq!(plan.changes.len(), 1);
        history.calm(&mut plan, now);
        for change in &plan.changes {
            history.made(change, now);
        }
        plan.kept.values().next().map(|kept| kept.state)
    }

    #[test]
    fn what_the_server_does_not_keep_is_written_thrice_and_then_once_an_hour() {
        // The server gives another value than it was told.
        let (mut history, mut now) = (History::default(), Instant::now());
        for expected in [
            None,
            None,
            None,
            Some(State::Unstable),
            Some(State::Unstable),
        ] {
            assert_eq!(attempt(&mut history, "A 1 2", "A 1", now), expected);
            now += Duration::from_mins(1);
        }
        // Other values are another matter.
        let mut other = planned("A 1 3", "A 1");
        history.calm(&mut other, now);
        assert_eq!(other.changes.len(), 1);
        now += CALM;
        for expected in [None, Some(State::Unstable)] {
            assert_eq!(attempt(&mut history, "A 1 2", "A 1", now), expected);
        }
    }

    #[test]
    fn what_comes_back_is_deleted_twice() {
        // Another host with our owner makes the name each time.
        let (mut history, now) = (History::default(), Instant::now());
        for expected in [None, None, Some(State::Contested)] {
            assert_eq!(attempt(&mut history, "", "A 1", now), expected);
        }
        // A container that comes and goes is nobody else.
        let mut history = History::default();
        for _ in 0..5 {
            assert_eq!(attempt(&mut history, "A 1", "", now), None);
            assert_eq!(attempt(&mut history, "", "A 1", now), None);
        }
    }

    #[test]
    fn what_is_refused_is_tried_once_an_hour() {
        let (mut history, now) = (History::default(), Instant::now());
        let refuse = |history: &mut History, wanted, there| {
            history.refused(
                &planned(wanted, there).changes[0],
                "REFUSED".to_owned(),
                now,
            );
        };
        refuse(&mut history, "A 1", "");
        assert_eq!(attempt(&mut history, "A 1", "", now), Some(State::Refused));
        assert_eq!(attempt(&mut history, "A 1", "", now + CALM), None);
        // Another value may be welcome, and that the name goes.
        for (wanted, there) in [("A 2", ""), ("", "A 1")] {
            refuse(&mut history, "A 1", "");
            assert_eq!(attempt(&mut history, wanted, there, now), None);
        }
    }

    #[test]
    fn a_change_that_meets_an_error_is_retried_with_backoff() {
        let second = Duration::from_secs(1);
        let pace = Pace {
            interval: second,
            debounce: second,
            backoff: 5 * second,
            max_backoff: 15 * second,
        };
        let (mut history, mut now) = (History::default(), Instant::now());
        for wait in [5, 10, 15, 15] {
            history.failed(&planned("A 1", "").changes[0], "500".to_owned(), pace, now);
            assert_eq!(history.next_retry(now), Some(now + wait * second));
            assert_eq!(attempt(&mut history, "A 1", "", now), Some(State::Refused));
            now += wait * second;
        }
        assert_eq!(attempt(&mut history, "A 1", "", now), None);
    }

    #[test]
    fn a_name_stays_for_a_while_that_nobody_wants_any_more() {
        let (mut history, start) = (History::default(), Instant::now());
        let linger = Duration::from_mins(5);
        let left = |history: &mut History, wanted, after| {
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
