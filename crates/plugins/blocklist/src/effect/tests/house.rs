//! A small house, and random requests that change its settings.

#![expect(
    clippy::unwrap_in_result,
    reason = "only a refusal is an expected error"
)]

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use portolan_clients::{ClientId, ClientIdentity, ClientName, ClientNameSource};
use portolan_filtering::index::HouseholdIndex;
use portolan_filtering::load::ListFormat;
use portolan_household::change::{ChosenClient, ClientChange, Draft, GroupChange, NewList};
use portolan_household::list::GroupSelection;
use portolan_household::rule::{NamePattern, Rule, RuleAction, RuleTime};
use portolan_household::{Audience, ChangeError, Household, ListLocation, Moment};
use rand::RngExt as _;
use rand::rngs::StdRng;

use crate::effect::Intent;
use crate::testing;

/// The names that settings mention.
pub(super) const SITES: [&str; 6] = [
    "clips.test",
    "www.clips.test",
    "cdn.test",
    "bets.test",
    "shop.test",
    "ads.shop.test",
];

pub(super) const SERVICE: [&str; 2] = ["cdn.test", "clips.test"];

const LISTS: [(&str, &[&str]); 3] = [
    ("adult", &["bets.test", "www.clips.test"]),
    ("ads", &["ads.shop.test", "cdn.test"]),
    ("repairs", &["shop.test", "bets.test"]),
];

const GROUPS: [&str; 3] = ["default", "kids", "teens"];

const CLIENTS: [&str; 4] = ["kids-tablet", "kids-phone", "laptop", "work"];

const TIMES: [&str; 3] = ["21:00-06:00", "09:00-15:00", "sat 15:00-18:00"];

/// The time of which all lengths and weekly times are multiples.
pub(super) const STEP: Duration = Duration::from_hours(3);

pub(super) fn pick<T: Clone>(random: &mut StdRng, values: &[T]) -> T {
    values[random.random_range(0..values.len())].clone()
}

pub(super) fn names_of(list: &ListLocation) -> &'static [&'static str] {
    LISTS
        .iter()
        .find(|(name, _)| *name == list.name())
        .unwrap()
        .1
}

pub(super) fn index(household: Household, now: Moment) -> HouseholdIndex {
    let lines = |names: &[&str]| {
        names
            .iter()
            .map(|name| format!("||{name}^"))
            .collect::<Vec<_>>()
    };
    let mut index = HouseholdIndex::new(Arc::new(household), now, None, |location| {
        let text = lines(names_of(location)).join("\n");
        testing::list(location, ListFormat::Rules, &text)
    });
    let catalog =
        serde_json::json!({"blocked_services": [{"id": "clips", "rules": lines(&SERVICE)}]});
    let location = ListLocation::File("services".into());
    let text = catalog.to_string();
    index.catalog = Some(testing::list(&location, ListFormat::Services, &text));
    index
}

/// Returns the device with a number, under the name that a household gives it.
pub(super) fn identify(household: &Household, number: u8) -> ClientIdentity {
    let device = ClientIdentity::unnamed([192, 0, 2, number].into());
    let client = household
        .clients()
        .iter()
        .find(|client| client.ids.contains(&id(number)));
    client.map_or(device, |client| {
        device.with_name(client.name, ClientNameSource::Settings)
    })
}

pub(super) fn set_up(draft: &mut Draft) -> Result<(), ChangeError> {
    for group in GROUPS {
        let change = GroupChange {
            time_zone: Some("UTC".to_owned()),
            ..GroupChange::default()
        };
        draft.set_group(name(group), change)?;
    }
    for (client, number) in CLIENTS.into_iter().zip(0..3) {
        let change = ClientChange {
            ids: vec![id(number)],
            group: Some(name(GROUPS[usize::from(number).max(1)])),
            ..ClientChange::default()
        };
        draft.set_client(name(client), change)?;
    }
    Ok(())
}

/// Makes a random request, and returns its intent if it has one.
pub(super) fn request(
    draft: &mut Draft,
    random: &mut StdRng,
) -> Result<Option<Intent>, ChangeError> {
    let group = name(pick(random, &GROUPS));
    let client = name(pick(random, &CLIENTS));
    let audience = pick(
        random,
        &[
            Audience::All,
            Audience::Group(group),
            Audience::client(client),
        ],
    );
    let length = STEP * random.random_range(1..4);
    let chosen = ChosenClient {
        pattern: client.as_str().parse().unwrap(),
        aliases: Vec::new(),
        group: draft
            .household()
            .client(client)
            .map_or_else(|| name("default"), |client| client.group),
    };
    Ok(Some(match random.random_range(0..26) {
        0..8 => {
            let rule = rule(draft, random, audience)?;
            draft.set_rule(rule.clone())?;
            Intent::Rule(rule)
        }
        8 | 9 if !draft.household().rules().is_empty() => {
            let rule = pick(random, draft.household().rules()).value.clone();
            draft.forget_rule(&rule.names, &rule.audience, |other| *other == rule);
            Intent::Removal(rule)
        }
        8..14 => return change_list(draft, random, group),
        14 => draft
            .pause(audience.clone(), length)
            .map(|()| Intent::Pause(audience))?,
        15 => {
            draft.end_pauses(std::slice::from_ref(&audience));
            Intent::Resume(audience)
        }
        16 => draft
            .take_offline(group, Some(length))
            .map(|()| Intent::Offline(Audience::Group(group)))?,
        17 => draft
            .bring_online(group)
            .map(|()| Intent::Online(Audience::Group(group)))?,
        18 => draft
            .take_client_offline(&chosen, Some(length))
            .map(|()| Intent::Offline(Audience::client(client)))?,
        19 => draft
            .bring_client_online(&chosen)
            .map(|_| Intent::Online(Audience::client(client)))?,
        20 => {
            let change = GroupChange {
                filtering: Some(random.random_bool(0.7)),
                safe_search: Some(random.random()),
                offline: Some(vec![pick(random, &TIMES).parse().unwrap()]),
                ..GroupChange::default()
            };
            draft
                .set_group(group, change)
                .map(|()| Intent::Group(group))?
        }
        21 => draft
            .give_group_time(group, length)
            .map(|_| Intent::Online(Audience::Group(group)))?,
        22 => draft
            .give_client_time(&chosen, length)
            .map(|_| Intent::Online(Audience::client(client)))?,
        23 => {
            draft.remove_client(client, false);
            Intent::Client {
                name: client,
                from: chosen.group,
                to: name("default"),
            }
        }
        _ => {
            let new_name = name(pick(random, &CLIENTS));
            let change = ClientChange {
                from: Some(client),
                group: random.random_bool(0.5).then_some(group),
                ids: if random.random_bool(0.3) {
                    vec![id(3)]
                } else {
                    Vec::new()
                },
                ..ClientChange::default()
            };
            Intent::Client {
                name: new_name,
                from: chosen.group,
                to: draft.set_client(new_name, change)?.group,
            }
        }
    }))
}

fn rule(draft: &Draft, random: &mut StdRng, audience: Audience) -> Result<Rule, ChangeError> {
    let site = pick(random, &SITES).parse().unwrap();
    let names = match random.random_range(0..6) {
        0 => NamePattern::Exact(site),
        1 => NamePattern::Service("clips".parse().unwrap()),
        2 => NamePattern::Regex(portolan_household::expression::Expression::everything()),
        _ => NamePattern::Subdomains(site),
    };
    let time = match random.random_range(0..4) {
        0 => RuleTime::Until(draft.end_after(2 * STEP, "a rule", "for")?),
        1 | 2 if audience.group().is_some() => {
            RuleTime::Weekly(vec![pick(random, &TIMES).parse().unwrap()])
        }
        _ => RuleTime::Lasting,
    };
    let action = pick(random, &[RuleAction::Allow, RuleAction::Deny]);
    Ok(Rule {
        time,
        is_always: random.random(),
        ..Rule::new(action, names, audience)
    })
}

fn change_list(
    draft: &mut Draft,
    random: &mut StdRng,
    group: ClientName,
) -> Result<Option<Intent>, ChangeError> {
    let (list, _) = pick(random, &LISTS);
    let mut audience = Audience::All;
    match random.random_range(0..5) {
        0 => drop(draft.mark_list(list, random.random())?),
        1 => {
            draft.assign_list(list, group, true)?;
            audience = Audience::Group(group);
        }
        _ => drop(draft.add_list(NewList {
            is_allowlist: list == "repairs",
            groups: pick(
                random,
                &[
                    GroupSelection::default(),
                    GroupSelection::Only(BTreeSet::from([group])),
                ],
            ),
            ..NewList::from_source(&format!("https://lists.test/{list}"))?
        })?),
    }
    Ok(draft
        .household()
        .list(list)
        .map(|list| Intent::List(list.clone(), audience)))
}

fn name(text: &str) -> ClientName {
    ClientName::parse(text).unwrap()
}

fn id(number: u8) -> ClientId {
    ClientId::Network(IpAddr::from([192, 0, 2, number]).into())
}
