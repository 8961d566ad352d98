//! Sentences about what protects devices: what a pause leaves on, and what a move changes.

use std::collections::BTreeSet;

use portolan_clients::ClientName;
use portolan_filtering::index::HouseholdIndex;
use portolan_household::group::default_name;
use portolan_household::list::List;
use portolan_household::protection::GroupSetting;
use portolan_household::rule::RuleAction;
use portolan_household::{Audience, Household};
use portolan_inspection::text::{count, join_abridged};

/// The sentence about a pause for a reader who has not logged in.
pub(super) const STILL_ON_IN_GENERAL: &str =
    "Offline times, safe search and protection such as adult lists stay on.";

/// The number of settings that a sentence names, besides the lists.
const MAX_NAMED_SETTINGS: usize = 6;

/// Says what a pause for an audience does not lift, if there is anything.
pub(super) fn still_on(index: &HouseholdIndex, audience: &Audience) -> Option<String> {
    let household = &index.household;
    let only = household.group_of(audience);
    let groups: Vec<_> = index
        .groups()
        .filter(|group| only.is_none_or(|name| name == group.settings.name))
        .collect();
    let is_used = |list: &List| {
        groups
            .iter()
            .any(|group| group.settings.filtering && list.applies_to(group.settings.name))
    };
    let mut parts: Vec<_> = household
        .lists()
        .iter()
        .filter(|list| list.is_always() && is_used(list))
        .map(|list| format!("the list {}", list.name))
        .collect();
    let marked = household.rules().iter().filter(|rule| {
        // Finding the group of a rule searches all clients, so it comes last.
        rule.action == RuleAction::Deny
            && rule.is_always
            && only.is_none_or(|only| {
                household
                    .group_of(&rule.audience)
                    .is_none_or(|group| group == only)
            })
    });
    let (services, rules): (Vec<_>, Vec<_>) =
        marked.partition(|rule| rule.names.service().is_some());
    let others = [
        (!services.is_empty()).then(|| "blocked services".to_owned()),
        (!rules.is_empty()).then(|| count(rules.len(), "rule")),
        groups
            .iter()
            .any(|group| group.settings.safe_search)
            .then(|| "safe search".to_owned()),
        groups
            .iter()
            .any(|group| !group.offline.is_empty())
            .then(|| "offline times".to_owned()),
    ];
    parts.extend(others.into_iter().flatten());
    (!parts.is_empty()).then(|| {
        format!(
            "The pause does not lift {}.",
            join_abridged(&parts, parts.len())
        )
    })
}

/// Says what a device loses and gains that was in one group and now is in another. Each sentence has
/// a leading space.
pub(super) fn describe_move(
    from: (&Household, ClientName),
    to: (&Household, ClientName),
    has_configured_lists: bool,
) -> String {
    let [old, new] = [from, to].map(|(household, group)| {
        let mut settings = household.settings_of(group);
        settings
            .retain(|setting| has_configured_lists || *setting != GroupSetting::ConfiguredLists);
        settings
    });
    sentence("It loses", &(&old - &new)) + &sentence("It gains", &(&new - &old))
}

/// Says what a new group has taken from the default one. The sentence has a leading space.
pub(super) fn describe_inheritance(household: &Household) -> String {
    let mut settings = household.settings_of(default_name());
    settings.retain(|setting| {
        matches!(
            setting,
            GroupSetting::Blocklist(_)
                | GroupSetting::SafeSearch
                | GroupSetting::DenyRule(_)
                | GroupSetting::AllowRule(_)
        )
    });
    sentence("From the group default, it takes", &settings)
}

/// Says which lists and offline times a change has taken from a group. The sentence has a leading space.
pub(super) fn describe_loss(before: &Household, after: &Household, group: ClientName) -> String {
    let mut lost = &before.settings_of(group) - &after.settings_of(group);
    lost.retain(|setting| {
        matches!(
            setting,
            GroupSetting::Blocklist(_) | GroupSetting::OfflineTime(_)
        )
    });
    sentence("Its devices lose", &lost)
}

fn sentence(start: &str, settings: &BTreeSet<GroupSetting>) -> String {
    // Block lists come first, and none of them may go unnamed.
    let lists = settings
        .iter()
        .filter(|setting| matches!(setting, GroupSetting::Blocklist(_)))
        .count();
    let parts: Vec<_> = settings.iter().map(ToString::to_string).collect();
    if parts.is_empty() {
        return String::new();
    }
    let named = join_abridged(&parts, lists + MAX_NAMED_SETTINGS);
    format!(" {start} {named}.")
}
