//! The index of one household at later times.

use std::hash::BuildHasher as _;
use std::sync::Arc;
use std::time::Duration;

use foldhash::HashSet;
use foldhash::quality::FixedState;
use portolan_filtering::index::HouseholdIndex;
use portolan_filtering::subject::CheckedName;
use portolan_household::rule::RuleTime;
use portolan_household::{Household, Moment};
use portolan_proto::{Name, Rtype};

use super::Budget;

/// An index that can move forward in time, and then decides rightly only about some names.
pub(super) struct Timeline<'a> {
    first: &'a HouseholdIndex,
    names: &'a [Name],
    later: Option<HouseholdIndex>,
    /// A hash of the rules that are in effect.
    rules_hash: u64,
}

/// The time for which the offline periods of an index are certain to be complete.
const MAX_AGE: Duration = Duration::from_hours(48);

/// The work of indexing a rule or a group, which may have schedules.
const INDEXING_WORK: usize = 50;

impl<'a> Timeline<'a> {
    pub(super) fn new(first: &'a HouseholdIndex, names: &'a [Name]) -> Self {
        Self {
            first,
            names,
            later: None,
            rules_hash: 0,
        }
    }

    pub(super) fn index(&self) -> &HouseholdIndex {
        self.later.as_ref().unwrap_or(self.first)
    }

    /// Moves to a later moment. Returns a number that is equal only if the same rules are in effect.
    pub(super) fn advance(&mut self, moment: Moment, budget: &mut Budget) -> u64 {
        let index = self.index();
        let have_rules_changed = index
            .rules_change
            .is_some_and(|change| change <= moment.instant);
        let is_old = index.is_timed && index.built.instant + MAX_AGE <= moment.instant;
        if have_rules_changed || is_old {
            let household = match &self.later {
                Some(later) => Arc::clone(&later.household),
                None => Arc::new(self.narrowed()),
            };
            let settings =
                household.rules().len() + household.groups().count() * (1 + index.lists.len());
            if budget.spend(settings * INDEXING_WORK + household.clients().len()) {
                let rules = household.rules_in_effect(moment).rules;
                self.later = Some(index.reindexed(household, moment));
                if have_rules_changed {
                    let pointers: Vec<_> = rules.iter().map(Arc::as_ptr).collect();
                    self.rules_hash = FixedState::default().hash_one(pointers);
                }
            }
        }
        self.rules_hash
    }

    /// Returns the household without the rules that cannot matter, because indexing all takes too long.
    fn narrowed(&self) -> Household {
        let household = &self.first.household;
        let mut kept: HashSet<_> = household
            .rules()
            .iter()
            .filter(|rule| rule.time != RuleTime::Lasting)
            .map(|rule| &rule.names)
            .collect();
        for name in self.names {
            self.first
                .rules
                .find(&CheckedName::new(name.as_wire(), Rtype::A), &mut |rule| {
                    kept.insert(&rule.names);
                });
        }
        household
            .with_only_rules(|rule| rule.names.service().is_some() || kept.contains(&rule.names))
    }
}
