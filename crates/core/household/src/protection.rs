//! What a device loses and gains when it moves to another group.

use std::collections::BTreeSet;
use std::fmt;

use portolan_clients::ClientName;

use crate::rule::{RuleAction, RuleTime};
use crate::{Audience, Household, Schedule};

/// One setting that a device has because of its group, from the most important kind to the least.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum GroupSetting {
    /// The block list with this name.
    Blocklist(String),
    /// The lists of the Corefile, which apply wherever filtering is on.
    ConfiguredLists,
    /// Safe search.
    SafeSearch,
    /// The group is offline now, whatever its schedule says.
    TakenOffline,
    /// A weekly offline time.
    OfflineTime(String),
    /// A deny rule, given by its names and its time.
    DenyRule(String),
    /// A pause of blocking for the group.
    Pause,
    /// The allow list with this name.
    Allowlist(String),
    /// An allow rule, given by its names and its time.
    AllowRule(String),
}

impl Household {
    /// Returns the settings that a device has because it is in a group.
    pub fn settings_of(&self, name: ClientName) -> BTreeSet<GroupSetting> {
        let Some(group) = self.group(name) else {
            return BTreeSet::new();
        };
        let lists = self
            .lists
            .iter()
            .filter(|list| group.filtering && list.applies_to(name))
            .map(|list| {
                if list.is_allowlist {
                    GroupSetting::Allowlist(list.name.clone())
                } else {
                    GroupSetting::Blocklist(list.name.clone())
                }
            });
        let rules = self
            .rules
            .iter()
            .filter(|rule| rule.audience == Audience::Group(name))
            .map(|rule| {
                let subject = match &rule.time {
                    RuleTime::Lasting => rule.names.to_string(),
                    RuleTime::Weekly(schedules) => {
                        format!("{} during {}", rule.names, Schedule::join(schedules))
                    }
                    RuleTime::Until(_) => format!("{} for a while", rule.names),
                };
                match rule.action {
                    RuleAction::Allow => GroupSetting::AllowRule(subject),
                    RuleAction::Deny => GroupSetting::DenyRule(subject),
                }
            });
        let times = group
            .offline
            .iter()
            .map(|schedule| GroupSetting::OfflineTime(schedule.to_string()));
        let is_offline = self
            .overrides
            .iter()
            .any(|state| state.group == name && state.is_offline);
        let options = [
            group.filtering.then_some(GroupSetting::ConfiguredLists),
            group.safe_search.then_some(GroupSetting::SafeSearch),
            is_offline.then_some(GroupSetting::TakenOffline),
            self.pauses
                .iter()
                .any(|pause| pause.audience.group() == Some(name))
                .then_some(GroupSetting::Pause),
        ];
        lists
            .chain(rules)
            .chain(times)
            .chain(options.into_iter().flatten())
            .collect()
    }
}

/// Writes the setting as a part of a sentence.
impl fmt::Display for GroupSetting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Blocklist(name) => write!(f, "the list {name}"),
            Self::ConfiguredLists => f.write_str("the lists of the Corefile"),
            Self::SafeSearch => f.write_str("safe search"),
            Self::TakenOffline => f.write_str("the group's present offline time"),
            Self::OfflineTime(schedule) => write!(f, "the offline time {schedule}"),
            Self::DenyRule(subject) => write!(f, "the rule that blocks {subject}"),
            Self::Pause => f.write_str("the group's pause of blocking"),
            Self::Allowlist(name) => write!(f, "the allow list {name}"),
            Self::AllowRule(subject) => write!(f, "the rule that allows {subject}"),
        }
    }
}
