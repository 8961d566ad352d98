//! Completes a merge of another member's settings, and keeps a record of the changes that lose in it.
//!
//! The store decides between two values of one key, and then forgets the loser. The key
//! `console/lost/ID` therefore keeps a description of it, for all members, until it is dismissed.

use std::time::Instant;

use portolan_clients::ClientName;
use portolan_state::{ActiveSetting, LostChange, MAX_VALUE_BYTES, MergeOutcome, SettingEdits};

use crate::conflict::ConflictKind;
use crate::group::default_name;
use crate::list::List;
use crate::pause::Pause;
use crate::record::CustomRrset;
use crate::rule::{RuleSlot, dotted};
use crate::setting::SkippedPart;
use crate::{Audience, Edit, Household, Setting, SettingKind};

/// The start of the keys of those descriptions. Backups leave out all keys below `console/`.
pub const LOST_PREFIX: &str = "console/lost/";

/// The number of descriptions that are kept. Further changes that lose are only logged.
pub const MAX_LOST_CHANGES: usize = 100;

/// One of two concurrent changes of a key.
#[derive(Clone, Copy)]
struct KeyChange<'a> {
    /// The value, or `None` for a deletion.
    value: Option<&'a str>,
    member: &'a str,
}

/// Adds the edits that follow from a merge.
pub fn review(merge: &MergeOutcome<'_>, edits: &mut SettingEdits) {
    let mut descriptions = Vec::new();
    for lost in merge
        .lost
        .iter()
        .filter(|lost| SettingKind::of(&lost.key).is_some())
    {
        let text = settle(lost, merge, edits);
        if lost.matters
            && let Some(text) = text
        {
            descriptions.push(description(lost.id, text));
        }
    }
    for (name, _) in merge.before.below(SettingKind::Group.prefix(), merge.now) {
        let is_removed = merge
            .after
            .get(&SettingKind::Group.key(name), merge.now)
            .is_none();
        if is_removed && let Some(group) = ClientName::parse(name) {
            descriptions.extend(restore_if_used(group, merge, edits));
        }
    }
    let room = MAX_LOST_CHANGES.saturating_sub(merge.after.below(LOST_PREFIX, merge.now).count());
    for edit in descriptions.into_iter().take(room) {
        edit.add_to(edits);
    }
}

/// Lets the later of two concurrent changes win, and describes the other. The store has kept a value
/// against any deletion that had not seen it, even a later one.
fn settle(lost: &LostChange, merge: &MergeOutcome<'_>, edits: &mut SettingEdits) -> Option<String> {
    let kept = merge.after.get(&lost.key, merge.now);
    if let Some(list) = kept.and_then(|kept| with_groups_of_both(lost, kept.value, merge)) {
        let text = format!(
            "Two members changed the list {}. It applies to the groups of both: {}.",
            list.name, list.groups
        );
        edits.amend(lost.key.clone(), Some(list.encode()), None, None);
        return Some(text);
    }
    let mut winner = KeyChange {
        value: kept.map(|kept| kept.value),
        member: kept.map_or("", |kept| kept.member),
    };
    let mut loser = KeyChange {
        value: lost.value.as_deref(),
        member: &lost.member,
    };
    let (kind, name) = SettingKind::of(&lost.key)?;
    if lost.value.is_none()
        && let Some(kept) = kept
    {
        if kept.version < lost.version {
            edits.amend(lost.key.clone(), None, None, Some(lost.version));
            std::mem::swap(&mut winner, &mut loser);
        } else if kind == SettingKind::Group {
            restore(ClientName::parse(name)?, merge, edits);
        }
    }
    describe(&lost.key, loser, winner, merge.now)
}

/// Returns the block list that has won, with the further groups of the one that has lost, if both are for
/// the default group. Each new group is added to such a list, and must not lose it to another new group.
fn with_groups_of_both(lost: &LostChange, kept: &str, merge: &MergeOutcome<'_>) -> Option<List> {
    let lists = [kept, lost.value.as_ref()?].map(|value| parse(&lost.key, value, merge.now));
    let [Some(Setting::List(mut winner)), Some(Setting::List(loser))] = lists else {
        return None;
    };
    let is_inherited =
        |list: &List| !list.is_allowlist && list.groups.names_explicitly(default_name());
    if !is_inherited(&winner) || !is_inherited(&loser) || winner.url != loser.url {
        return None;
    }
    let after = Household::of(merge.after, merge.now);
    let is_removed = |group: &ClientName| {
        after.removed_groups.contains_key(group) && after.group(*group).is_none()
    };
    let further: Vec<_> = loser
        .groups
        .names()
        .difference(winner.groups.names())
        .copied()
        .filter(|group| !is_removed(group))
        .collect();
    for group in &further {
        winner.groups.set(*group, true);
    }
    (!further.is_empty() && winner.check().is_ok()).then_some(winner)
}

/// Takes back the removal of a group if a later change uses the group, and returns the description.
fn restore_if_used(
    group: ClientName,
    merge: &MergeOutcome<'_>,
    edits: &mut SettingEdits,
) -> Option<Edit> {
    let after = Household::of(merge.after, merge.now);
    let is_used = after
        .conflicts
        .iter()
        .any(|conflict| matches!(conflict.kind, ConflictKind::GroupKept(name) if name == group));
    if !is_used {
        return None;
    }

    restore(group, merge, edits);
    let text = format!(
        "The group {group} was removed, but a later change uses it. It is back, with its settings."
    );
    Some(description(*after.removed_groups.get(&group)?, text))
}

/// Stores again what the merge has deleted of a group. Only a member that sees the removal arrive still
/// has those values.
fn restore(group: ClientName, merge: &MergeOutcome<'_>, edits: &mut SettingEdits) {
    let before = Household::of(merge.before, merge.now);
    let rules = before
        .rules
        .iter()
        .filter(|rule| rule.audience.group() == Some(group))
        .flat_map(|rule| rule.keys());
    let lists = before
        .lists
        .iter()
        .filter(|list| list.groups.names().contains(&group) && !list.groups.includes(group))
        .map(|list| SettingKind::List.key(&list.name));
    let own = [
        SettingKind::Group.key(group),
        SettingKind::GroupOverride.key(group),
        SettingKind::ExtraTime.key(Audience::Group(group).key()),
        Pause::key(&Audience::Group(group)),
    ];
    for key in own.into_iter().chain(rules).chain(lists) {
        let Some(old) = merge.before.get(&key, merge.now) else {
            continue;
        };
        // The removal only amends a list that has the group as an exception, which keeps its version.
        let is_lost = match merge.after.get(&key, merge.now) {
            Some(new) => new.version == old.version && new.value != old.value,
            None => !key.starts_with(SettingKind::List.prefix()),
        };
        if is_lost {
            let lifetime = old
                .expires
                .map(|end| end.saturating_duration_since(merge.now));
            // With its old version, the store would take it for the value that was deleted.
            edits.amend(
                key,
                Some(old.value.to_owned()),
                lifetime,
                Some(old.version + 1),
            );
        }
    }
}

/// Returns the edit that stores the description of a change that has lost.
pub(crate) fn description(id: u64, mut text: String) -> Edit {
    text.truncate(text.floor_char_boundary(MAX_VALUE_BYTES));
    Edit {
        value: Some(text),
        ..Edit::delete(format!("{LOST_PREFIX}{id:016x}"))
    }
}

/// Describes a change that has lost, unless it makes no difference to the household.
fn describe(
    key: &str,
    loser: KeyChange<'_>,
    winner: KeyChange<'_>,
    now: Instant,
) -> Option<String> {
    let winner = winner.value.and_then(|value| parse(key, value, now));
    let (change, setting) = match (loser.value, winner) {
        (None, Some(Setting::Comment { .. } | Setting::Mark { .. }) | None) => return None,
        (None, Some(winner)) => ("removal".to_owned(), winner),
        (Some(value), winner) => {
            let loser = parse(key, value, now)?;
            if winner.is_some_and(|winner| has_same_effect(&loser, &winner)) {
                return None;
            }
            (format!("value {}", content(&loser)), loser)
        }
    };
    let subject = subject(&setting);
    let member = loser.member;
    Some(format!(
        "Two members changed {subject}. The earlier {change} from {member} is discarded."
    ))
}

fn parse(key: &str, value: &str, now: Instant) -> Option<Setting> {
    let stored = ActiveSetting {
        key,
        value,
        author: "",
        member: "",
        expires: Some(now),
        version: 0,
    };
    Setting::parse(&stored, &mut SkippedPart::default()).ok()
}

fn has_same_effect(one: &Setting, other: &Setting) -> bool {
    match (one, other) {
        (Setting::List(one), Setting::List(other)) => one.has_same_effect(other),
        (Setting::Records(one), Setting::Records(other)) => {
            (one.ttl, &one.values) == (other.ttl, &other.values)
        }
        _ => one == other,
    }
}

/// Names a setting, as in `the client tablet`.
fn subject(setting: &Setting) -> String {
    match setting {
        Setting::Rule(rule) => match rule.time.slot() {
            RuleSlot::Lasting => format!("the rule for {} ({})", rule.names, rule.audience),
            slot => format!(
                "the {} rule for {} ({})",
                slot.as_str(),
                rule.names,
                rule.audience
            ),
        },
        Setting::Mark { .. } => "the mark always of a rule".to_owned(),
        Setting::Exception(exception) => format!("the state of {}", exception.audience()),
        Setting::Comment { .. } => "the comment of a rule".to_owned(),
        Setting::Pause(pause) => format!("the pause for {}", pause.audience),
        Setting::List(list) => format!("the list {}", list.name),
        Setting::Client(client) => format!("the client {}", client.name),
        Setting::Group(group) => Audience::Group(group.name).to_string(),
        Setting::GroupOverride(state) => format!("the state of the group {}", state.group),
        Setting::OftenOff(host) => format!("the mark of the host {}", host.name),
        Setting::Upstreams(choice) => format!("the upstreams for {}", choice.zone.phrase()),
        Setting::Records(records) => {
            let rtype = CustomRrset::type_word(records.rtype);
            format!("the {rtype} records of {}", dotted(&records.name))
        }
    }
}

/// Describes the value of a setting, so that a person can enter it again.
fn content(setting: &Setting) -> String {
    let switch = |is_on| if is_on { "on" } else { "off" };
    let text = match setting {
        Setting::Comment { text, .. } => text.clone(),
        Setting::Upstreams(choice) => choice.servers.to_string(),
        Setting::Rule(_)
        | Setting::Mark { .. }
        | Setting::Exception(_)
        | Setting::Pause(_)
        | Setting::OftenOff(_)
        | Setting::GroupOverride(_) => setting.encode(),
        Setting::List(list) if list.is_disabled => "disabled".to_owned(),
        Setting::List(list) if list.is_always() => {
            format!("{} for {}, always", list.location(), list.groups)
        }
        Setting::List(list) => format!("{} for {}", list.location(), list.groups),
        Setting::Client(client) => client
            .ids
            .iter()
            .map(ToString::to_string)
            .chain([format!("group {}", client.group)])
            .collect::<Vec<_>>()
            .join(", "),
        Setting::Group(group) => {
            let options = [
                format!("filtering {}", switch(group.filtering)),
                format!("safe search {}", switch(group.safe_search)),
            ];
            let schedules = group
                .offline
                .iter()
                .map(|schedule| format!("offline {schedule}"));
            options
                .into_iter()
                .chain(schedules)
                .chain(group.time_zone.clone())
                .collect::<Vec<_>>()
                .join(", ")
        }
        Setting::Records(records) => {
            format!("{}, TTL {}", records.value_texts().join(", "), records.ttl)
        }
    };
    format!("\"{text}\"")
}
