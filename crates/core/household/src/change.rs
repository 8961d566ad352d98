//! The changes that people ask for, as pure functions of a household.

mod clients;
mod groups;
mod hosts;
mod lists;
mod offline;
mod records;
mod rules;
mod upstreams;

use std::hash::BuildHasher as _;
use std::time::{Duration, Instant};

use foldhash::HashSet;
use foldhash::fast::FixedState;
use portolan_clients::ClientName;

pub use self::clients::ClientChange;
pub use self::groups::GroupChange;
pub use self::lists::NewList;
pub use self::offline::ChosenClient;
use crate::group::Group;
use crate::merge::{MAX_LOST_CHANGES, description};
use crate::pause::MAX_DURATION;
use crate::{ChangeError, ChangeErrorKind, Conflict, Edit, Household, Moment, Remedy, Setting};

/// A copy of a household that is being changed. Its methods are the requests.
#[derive(Debug)]
pub struct Draft {
    household: Household,
    /// The conflicts from before the change that still stand.
    conflicts: Vec<Conflict>,
    edits: Vec<Edit>,
    /// The keys of what has lost in the conflicts that the change ends.
    settled: Vec<String>,
    now: Moment,
}

/// The result of a change.
#[derive(Debug)]
pub struct Changed<T> {
    /// The edits that make the change, which must be stored together and in this order.
    pub edits: Vec<Edit>,
    /// What the request has to report.
    pub report: T,
}

impl Household {
    /// Makes the changes of `request` in a copy of the household, and checks the result.
    ///
    /// # Errors
    ///
    /// Fails if the request does, or if the result has a new conflict or goes further beyond a limit.
    pub fn change<T, E: From<ChangeError>>(
        &self,
        now: Moment,
        request: impl FnOnce(&mut Draft) -> Result<T, E>,
    ) -> Result<Changed<T>, E> {
        let mut household = self.clone();
        let mut draft = Draft {
            conflicts: std::mem::take(&mut household.conflicts),
            household,
            edits: Vec::new(),
            settled: Vec::new(),
            now,
        };
        let report = request(&mut draft)?;
        let edits = draft.finish(self)?;
        Ok(Changed { edits, report })
    }
}

impl Draft {
    /// Returns the household with the changes so far.
    pub fn household(&self) -> &Household {
        &self.household
    }

    /// Deletes what has lost in the first conflicts, up to `limit` of them, and returns those.
    pub fn dismiss_conflicts(&mut self, limit: usize) -> Vec<Conflict> {
        let dismissed: Vec<_> = self
            .conflicts
            .drain(..limit.min(self.conflicts.len()))
            .collect();
        self.settled.extend(
            dismissed
                .iter()
                .flat_map(|conflict| conflict.losers.iter().cloned()),
        );
        dismissed
    }

    fn finish(mut self, before: &Household) -> Result<Vec<Edit>, ChangeError> {
        if !self.household.groups.keys().eq(before.groups.keys()) {
            self.remove_stale_exceptions();
        }
        self.household.check();
        if let Some(conflict) = self.household.conflicts.first() {
            return Err(conflict.refusal());
        }
        let mut usage = self.household.usage().into_iter().zip(before.usage());
        if let Some((usage, _)) =
            usage.find(|(after, before)| after.count > after.limit.max(before.count))
        {
            return Err(ChangeError {
                kind: ChangeErrorKind::Full,
                cause: format!(
                    "the limit of {} {} is reached: remove some",
                    usage.limit, usage.plural
                ),
                remedy: None,
            });
        }
        self.settle_touched_conflicts();
        Ok(self.edits)
    }

    /// Deletes what has lost in the conflicts whose settings are changed, so that it does not apply
    /// again when its winner goes. Each of them leaves its description, which nobody may have seen yet.
    fn settle_touched_conflicts(&mut self) {
        let mut changed: HashSet<_> = self.edits.iter().map(|edit| edit.key.clone()).collect();
        let described = self
            .conflicts
            .iter()
            .filter(|conflict| !conflict.is_between_keys());
        let mut room = MAX_LOST_CHANGES.saturating_sub(described.count());
        loop {
            let is_touched = |conflict: &mut Conflict| {
                conflict
                    .winners
                    .iter()
                    .chain(&conflict.losers)
                    .any(|key| changed.contains(key))
            };
            for conflict in self.conflicts.extract_if(.., is_touched) {
                if room > 0 {
                    let text = conflict.to_string();
                    self.edits
                        .push(description(FixedState::default().hash_one(&text), text));
                    room -= 1;
                }
                self.settled.extend(conflict.losers);
            }
            if self.settled.is_empty() {
                return;
            }
            for key in self
                .settled
                .drain(..)
                .filter(|key| changed.insert(key.clone()))
            {
                self.edits
                    .push(self.household.correction(&key, self.now.instant));
            }
        }
    }

    fn store(&mut self, setting: &Setting, ends: Option<Instant>) {
        self.edits.push(Edit::set(setting, ends, self.now.instant));
    }

    fn delete(&mut self, key: String) {
        self.edits.push(Edit::delete(key));
    }

    /// Returns the group that `field` of the request names.
    fn existing_group(&self, name: ClientName, field: &'static str) -> Result<&Group, ChangeError> {
        self.household
            .group(name)
            .ok_or_else(|| missing_group(name, field).with_remedy(Remedy::CreateGroup(name)))
    }

    /// Returns the group that is the subject of the request. If a client has that name instead, the
    /// error suggests the command for clients.
    fn subject_group(&self, name: ClientName) -> Result<&Group, ChangeError> {
        self.household.group(name).ok_or_else(|| {
            let remedy = match self.household.client(name) {
                Some(_) => Remedy::UseClientCommand(name),
                None => Remedy::CreateGroup(name),
            };
            missing_group(name, "name").with_remedy(remedy)
        })
    }

    /// Returns the end of a `subject` that starts now, such as a pause, whose length is in `field` of
    /// the request.
    ///
    /// # Errors
    ///
    /// Fails if the time is too short or too long.
    pub fn end_after(
        &self,
        duration: Duration,
        subject: &str,
        field: &'static str,
    ) -> Result<Instant, ChangeError> {
        if (Duration::from_secs(1)..=MAX_DURATION).contains(&duration) {
            return Ok(self.now.instant + duration);
        }
        let hours = MAX_DURATION.as_secs() / 3_600;
        let cause = format!("{subject} lasts from 1s to {hours}h: write a duration such as 5m");
        Err(ChangeError::invalid(field, cause))
    }
}

fn missing_group(name: ClientName, field: &'static str) -> ChangeError {
    ChangeError::invalid(field, format!("there is no group {name}"))
}

#[cfg(test)]
mod tests;
