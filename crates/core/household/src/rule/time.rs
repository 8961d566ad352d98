//! The times in which rules apply.
//!
//! The same names and clients can have a lasting rule, and a weekly and a temporary one of each action.
//! While one applies, it hides those of a lower [`Rule::rank`].

use std::str::FromStr;
use std::sync::Arc;
use std::time::Instant;

use foldhash::HashMap;
use jiff::tz::TimeZone;

use super::{Rule, RuleAction};
use crate::offline::weekly_state;
use crate::schedule::check_count;
use crate::{Audience, Household, Moment, Schedule, Stored, time_zone};

/// The time in which a rule applies.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RuleTime {
    /// All the time.
    Lasting,
    /// These times in the time zone of the rule's group.
    Weekly(Vec<Schedule>),
    /// The time until this end.
    Until(Instant),
}

/// The kind of time of a rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[expect(missing_docs, reason = "the variants of `RuleTime` describe them")]
pub enum RuleSlot {
    Lasting,
    Weekly,
    Temporary,
}

/// The rules that apply at one moment.
#[derive(Debug, Default)]
pub struct RulesInEffect {
    /// The rules that are neither outside their time nor hidden.
    pub rules: Vec<Arc<Stored<Rule>>>,
    /// The next time at which a rule starts or ends, for each audience that has such a rule.
    pub changes: HashMap<Audience, Instant>,
}

/// The maximum number of weekly and temporary rules.
pub const MAX_TIMED_RULES: usize = 2_000;

impl RuleTime {
    /// Returns the kind of the time.
    pub fn slot(&self) -> RuleSlot {
        match self {
            Self::Lasting => RuleSlot::Lasting,
            Self::Weekly(_) => RuleSlot::Weekly,
            Self::Until(_) => RuleSlot::Temporary,
        }
    }

    /// Returns the weekly times, of which other rules have none.
    pub fn schedules(&self) -> &[Schedule] {
        match self {
            Self::Weekly(schedules) => schedules,
            Self::Lasting | Self::Until(_) => &[],
        }
    }

    /// Returns the end of a temporary rule.
    pub fn end(&self) -> Option<Instant> {
        match self {
            Self::Until(end) => Some(*end),
            Self::Lasting | Self::Weekly(_) => None,
        }
    }

    /// Splits the value of a weekly rule into its action and its times.
    pub(super) fn parse_weekly(value: &str) -> Result<(&str, Self), String> {
        let (action, times) = value
            .split_once(' ')
            .ok_or("the value must be allow or deny, and weekly times")?;
        let schedules = times
            .split(';')
            .map(str::parse)
            .collect::<Result<Vec<_>, _>>()?;
        check_count(&schedules, "a rule can have", "weekly times")?;
        Ok((action, Self::Weekly(schedules)))
    }
}

impl RuleSlot {
    /// Returns `lasting`, `weekly` or `temporary`.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Lasting => "lasting",
            Self::Weekly => "weekly",
            Self::Temporary => "temporary",
        }
    }
}

impl FromStr for RuleSlot {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        [Self::Lasting, Self::Weekly, Self::Temporary]
            .into_iter()
            .find(|slot| slot.as_str() == text)
            .ok_or("write lasting, weekly or temporary")
    }
}

impl Household {
    /// Returns whether a moment is within the time of a rule, which need not be stored.
    pub fn is_within_time(&self, rule: &Rule, now: Moment) -> bool {
        match &rule.time {
            RuleTime::Lasting => true,
            RuleTime::Until(end) => now.instant < *end,
            RuleTime::Weekly(schedules) => self
                .zone_of(rule)
                .is_none_or(|zone| weekly_state(schedules, &zone, now).0),
        }
    }

    fn zone_of(&self, rule: &Rule) -> Option<TimeZone> {
        time_zone(self.group(rule.audience.group()?)?.time_zone.as_ref()?).ok()
    }

    /// Returns the rules that apply now. If it is in doubt whether a weekly rule does, because of the
    /// clock or for lack of a time zone, a deny rule applies and an allow rule does not.
    pub fn rules_in_effect(&self, now: Moment) -> RulesInEffect {
        let mut result = RulesInEffect::default();
        let mut timed = HashMap::default();
        let mut zones = HashMap::default();
        for rule in &self.rules {
            let denies = rule.action == RuleAction::Deny;
            let (applies, change) = match &rule.time {
                RuleTime::Lasting => continue,
                RuleTime::Until(end) => (
                    now.instant < *end,
                    Some(*end).filter(|end| now.instant < *end),
                ),
                RuleTime::Weekly(schedules) => {
                    let zone = zones
                        .entry(&rule.audience)
                        .or_insert_with(|| self.zone_of(rule));
                    let is_clock_trusted = now.time.remembered.is_none();
                    match zone {
                        Some(zone) if denies || is_clock_trusted => {
                            weekly_state(schedules, zone, now)
                        }
                        _ => (denies, None),
                    }
                }
            };
            if let Some(change) = change {
                let next = result
                    .changes
                    .entry(rule.audience.clone())
                    .or_insert(change);
                *next = change.min(*next);
            }
            if applies {
                let top = timed
                    .entry((&rule.names, &rule.audience))
                    .or_insert_with(|| rule.rank());
                *top = rule.rank().max(*top);
            }
        }
        result.rules = self
            .rules
            .iter()
            .filter(|rule| match timed.get(&(&rule.names, &rule.audience)) {
                Some(top) => rule.rank() == *top,
                None => rule.time == RuleTime::Lasting,
            })
            .cloned()
            .collect();
        result
    }
}

#[cfg(test)]
mod tests;
