//! A property test: whatever changes, restores and merges store can be listed, backed up, restored and
//! removed.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use portolan_clients::{ClientId, ClientName};
use portolan_proto::{Name, Rdata};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use crate::change::{ChosenClient, ClientChange, Draft, GroupChange, NewList};
use crate::expression::Expression;
use crate::group::default_name;
use crate::list::GroupSelection;
use crate::record::CustomRrset;
use crate::rule::{NamePattern, Rule, RuleAction, RuleTime};
use crate::testing::{Member, TestBackup, moment, name};
use crate::{Audience, ChangeError, Household};

const GROUPS: [&str; 4] = ["default", "kids", "guests", "adults"];
const CLIENTS: [&str; 3] = ["ipad", "tablet", "tv"];
const IDS: [&str; 3] = ["192.0.2.7", "192.0.2.0/24", "02:00:00:00:00:07"];
const SITES: [&str; 3] = ["a.test", "b.a.test", "c.test"];
const LISTS: [&str; 3] = ["ads", "more ads", "x"];

/// Settings that only the restore of an earlier release has accepted.
const ODD_SETTINGS: [(&str, &str); 12] = [
    (r"block/regex/^[\w-]+\.test$", "allow"),
    (r"block/regex/^[\w\-]+\.test$", "deny"),
    ("block/regex/^fe80: group:gone", "deny"),
    ("block/rule/192.0.2.1.", "deny"),
    ("block/comment/rule/192.0.2.1.", "an address"),
    (
        "block/list/copy",
        r#"{"url":"HTTP://a.test/0","groups":["gone","kids"]}"#,
    ),
    (
        "client/10.0.0.1",
        r#"{"ids":["192.0.2.9/24","192.0.2.7"],"group":"10.0.0.2"}"#,
    ),
    ("group-state/kids", "online"),
    ("group-state/gone", "offline"),
    ("record/a.test. CNAME", r#"{"ttl":60,"values":["c.test"]}"#),
    ("record/c.test. CNAME", r#"{"ttl":60,"values":["a.test"]}"#),
    (
        "record/a.test. AAAA",
        r#"{"ttl":60,"values":["2001:db8::1"]}"#,
    ),
];

struct Dice(StdRng);

impl Dice {
    fn site(&mut self) -> Name {
        self.pick(&SITES).parse().unwrap()
    }

    fn pick<'a>(&mut self, choices: &[&'a str]) -> &'a str {
        choices.choose(&mut self.0).unwrap()
    }

    fn name(&mut self, choices: &[&str]) -> ClientName {
        name(self.pick(choices))
    }

    fn audience(&mut self) -> Audience {
        match self.0.random_range(0..3) {
            0 => Audience::All,
            1 => Audience::Group(self.name(&GROUPS)),
            _ => Audience::client(self.name(&CLIENTS)),
        }
    }

    fn names(&mut self) -> NamePattern {
        match self.0.random_range(0..4) {
            3 => NamePattern::Service("video".parse().unwrap()),
            0 => NamePattern::Subdomains(self.pick(&SITES).parse().unwrap()),
            1 => NamePattern::Exact(self.pick(&SITES).parse().unwrap()),
            _ => {
                NamePattern::Regex(Expression::parse(self.pick(&[r"^[\w-]+\.test$", "."])).unwrap())
            }
        }
    }

    /// Returns a rule, which ends at `end` if it is temporary.
    fn rule(&mut self, end: Instant) -> Rule {
        Rule {
            action: if self.0.random() {
                RuleAction::Allow
            } else {
                RuleAction::Deny
            },
            names: self.names(),
            audience: self.audience(),
            time: match self.0.random_range(0..4) {
                0 => RuleTime::Weekly(vec!["weekdays 1pm-5pm".parse().unwrap()]),
                1 => RuleTime::Until(end),
                _ => RuleTime::Lasting,
            },
            is_always: self.0.random(),
            comment: self.pick(&["", "why"]).to_owned(),
        }
    }

    fn client(&mut self, group: ClientName) -> ChosenClient {
        ChosenClient {
            pattern: self.pick(&CLIENTS).parse().unwrap(),
            aliases: Vec::new(),
            group,
        }
    }

    fn request(&mut self, draft: &mut Draft) -> Result<(), ChangeError> {
        let group = self.name(&GROUPS);
        let flag = self.0.random::<bool>();
        let hour = Duration::from_hours(1);
        match self.0.random_range(0..20) {
            0 | 1 => {
                let rule = self.rule(draft.end_after(hour, "a rule", "for")?);
                draft.set_rule(rule)?;
            }
            2 => drop(draft.forget_rule(&self.names(), &self.audience(), |_| true)),
            3 => draft.pause(self.audience(), hour)?,
            4 | 5 => {
                let change = ClientChange {
                    ids: ClientId::parse(self.pick(&IDS)).into_iter().collect(),
                    group: Some(group),
                    creates_group: flag,
                    from: self.0.random_ratio(1, 4).then(|| self.name(&CLIENTS)),
                    ..ClientChange::default()
                };
                draft.set_client(self.name(&CLIENTS), change)?;
            }
            6 => _ = draft.remove_client(self.name(&CLIENTS), false),
            7 => {
                let change = GroupChange {
                    add_offline: if flag { "9pm-7am".parse().ok() } else { None },
                    time_zone: Some("UTC".to_owned()),
                    ..GroupChange::default()
                };
                draft.set_group(group, change)?;
            }
            8 | 9 => _ = draft.remove_group(group)?,
            10 if flag => draft.take_offline(group, Some(hour))?,
            10 => draft.bring_online(group)?,
            11 => {
                let url = self.pick(&["http://a.test/0", "https://a.test/1?key"]);
                let groups = if flag {
                    GroupSelection::Only([group].into())
                } else {
                    GroupSelection::default()
                };
                draft.add_list(NewList {
                    name: Some(self.pick(&LISTS).to_owned()),
                    groups,
                    ..NewList::from_source(url)?
                })?;
            }
            12 => _ = draft.assign_list(self.pick(&LISTS), group, flag)?,
            13 => _ = draft.switch_list(self.pick(&LISTS), flag)?,
            17 => _ = draft.give_group_time(group, hour)?,
            18 if flag => draft.take_client_offline(&self.client(group), Some(hour))?,
            18 => _ = draft.bring_client_online(&self.client(group))?,
            19 => _ = draft.give_client_time(&self.client(group), hour)?,
            14 | 15 => {
                let value = if flag {
                    Rdata::Cname(self.site())
                } else {
                    Rdata::A([192, 0, 2, self.0.random()].into())
                };
                let name = self.site();
                let rtype = value.rtype();
                let values = if self.0.random_ratio(3, 4) {
                    vec![value]
                } else {
                    Vec::new()
                };
                draft.set_records(CustomRrset {
                    name,
                    rtype,
                    ttl: 60,
                    values,
                    time: 1,
                })?;
            }
            _ => drop(draft.dismiss_conflicts(usize::MAX)),
        }
        Ok(())
    }

    fn edited(&mut self, mut file: TestBackup) -> TestBackup {
        file.retain(|_, _| self.0.random_ratio(5, 6));
        for (key, value) in ODD_SETTINGS
            .sample(&mut self.0, 3)
            .copied()
            .collect::<Vec<_>>()
        {
            let lifetime = self.0.random_ratio(1, 4).then_some(Duration::from_hours(2));
            file.insert(key.to_owned(), (value.to_owned(), lifetime));
        }
        file
    }
}

/// Returns everything that decides an answer.
fn meaning(household: &Household) -> BTreeSet<String> {
    let groups = household.groups().map(|group| {
        let lists: BTreeSet<_> = household
            .lists()
            .iter()
            .filter(|list| list.applies_to(group.name))
            .map(|list| (list.url.as_str(), list.groups.names_explicitly(group.name)))
            .collect();
        format!(
            "{group:?} {lists:?} {:?}",
            household
                .offline_periods(group, moment())
                .state(moment().instant)
        )
    });
    let rules = household
        .rules()
        .iter()
        .map(|rule| format!("{} {:?} {:?}", rule.key(), rule.action, rule.ends));
    let pauses = household
        .pauses()
        .iter()
        .map(|pause| format!("{:?}", pause.value));
    let clients = household
        .clients()
        .iter()
        .map(|client| format!("{:?}", client.value));
    let records = household
        .records()
        .iter()
        .map(|records| format!("{:?}", records.value));
    groups
        .chain(rules)
        .chain(pauses)
        .chain(clients)
        .chain(records)
        .collect()
}

/// Removes each setting that is listed, once, by the name under which it is listed.
async fn remove_all(member: &Member) {
    let listed = member.household();
    for rule in listed.rules() {
        member
            .change(|draft| {
                Ok(draft.forget_rule(&rule.names, &rule.audience, |other| {
                    other.rank() == rule.rank()
                }))
            })
            .await
            .unwrap();
    }
    member
        .change(|draft| Ok(draft.end_all_pauses()))
        .await
        .unwrap();
    for list in listed.lists() {
        assert!(
            member
                .change(|draft| Ok(draft.remove_list(&list.name)))
                .await
                .unwrap()
        );
    }
    for client in listed.clients() {
        assert!(
            member
                .change(|draft| Ok(draft.remove_client(client.name, false)))
                .await
                .unwrap()
        );
    }
    for group in listed.groups().filter(|group| group.name != default_name()) {
        member
            .change(|draft| draft.remove_group(group.name))
            .await
            .unwrap();
    }
    // Offline time ends all extra time.
    let online = member.change(|draft| {
        for pattern in listed
            .exceptions()
            .iter()
            .filter_map(|exception| exception.pattern())
        {
            let client = ChosenClient {
                pattern: pattern.clone(),
                aliases: Vec::new(),
                group: default_name(),
            };
            draft.take_client_offline(&client, None)?;
            draft.bring_client_online(&client)?;
        }
        draft.take_offline(default_name(), None)?;
        draft.bring_online(default_name())
    });
    online.await.unwrap();
    for records in listed.records() {
        let deletion = CustomRrset {
            values: Vec::new(),
            ..records.value.clone()
        };
        member
            .change(|draft| draft.set_records(deletion))
            .await
            .unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn whatever_is_stored_can_be_listed_backed_up_restored_and_removed() {
    let mut conflicts = 0;
    // `just test-long` runs all seeds.
    let seeds = std::env::var_os("PORTOLAN_ALL_CASES").map_or(60, |_| 300);
    for seed in 0..seeds {
        let mut dice = Dice(StdRng::seed_from_u64(seed));
        let members = [
            Member::new("a").await,
            Member::without_review("b").await,
            Member::new("c").await,
        ];
        for _ in 0..60 {
            let [member, other] = members
                .iter()
                .collect::<Vec<_>>()
                .sample_array(&mut dice.0)
                .unwrap();
            // The order of the changes must follow from the seed, and not from the clock.
            for earlier in &members {
                if !std::ptr::eq(earlier, member) {
                    member.overtake(earlier).await;
                }
            }
            match dice.0.random_range(0..30) {
                0..=2 => member.sync(other).await,
                3 => drop(member.restore(dice.edited(other.back_up())).await.unwrap()),
                _ => drop(member.change(|draft| dice.request(draft)).await),
            }
        }
        let [a, b, c] = &members;
        for _ in 0..3 {
            a.sync(b).await;
            b.sync(c).await;
        }
        let expected = meaning(&a.household());
        assert_eq!(meaning(&c.household()), expected, "seed {seed}");
        assert_eq!(a.conflicts(), c.conflicts(), "seed {seed}");
        conflicts += a.conflicts().len();

        let fresh = Member::new("d").await;
        assert_eq!(
            fresh.restore(a.back_up()).await,
            Ok(Vec::new()),
            "seed {seed}"
        );
        assert_eq!(meaning(&fresh.household()), expected, "seed {seed}");
        b.change(|draft| Ok(draft.dismiss_conflicts(usize::MAX)))
            .await
            .unwrap();
        assert_eq!(
            (meaning(&b.household()), b.conflicts()),
            (expected, Vec::new()),
            "seed {seed}"
        );

        remove_all(a).await;
        let mut left = a.back_up();
        // The default group cannot be removed.
        left.remove("group/default");
        assert_eq!(left, TestBackup::new(), "seed {seed}");
    }
    assert!(conflicts as u64 > seeds, "{conflicts}");
}
