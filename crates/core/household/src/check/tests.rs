use std::time::Duration;

use portolan_proto::{Rdata, Rtype};

use crate::change::{GroupChange, NewList};
use crate::expression::Expression;
use crate::list::GroupSelection;
use crate::record::CustomRrset;
use crate::rule::{NamePattern, Rule, RuleAction};
use crate::testing::{Member, deny, name};
use crate::{Audience, ChangeError};

const MAC: &str = "02:00:00:00:00:07";

async fn pair() -> (Member, Member) {
    (Member::new("a").await, Member::new("b").await)
}

/// Gives both members the group `kids` with safe search and a rule.
async fn add_kids(a: &Member, b: &Member) {
    let options = GroupChange {
        safe_search: Some(true),
        ..GroupChange::default()
    };
    let added = a.change(|draft| {
        draft.set_group(name("kids"), options)?;
        draft.set_rule(deny("games.example", Audience::Group(name("kids"))))
    });
    added.await.unwrap();
    a.sync(b).await;
}

async fn set_record(member: &Member, owner: &str, value: &str) -> Result<(), ChangeError> {
    let value = value
        .parse()
        .map_or_else(|_| Rdata::Cname(value.parse().unwrap()), Rdata::A);
    let records = CustomRrset {
        name: owner.parse().unwrap(),
        rtype: value.rtype(),
        ttl: 60,
        values: vec![value],
        time: 0,
    };
    member.change(|draft| draft.set_records(records)).await
}

async fn dismiss(member: &Member) {
    member
        .change(|draft| Ok(draft.dismiss_conflicts(usize::MAX)))
        .await
        .unwrap();
}

#[tokio::test]
async fn a_device_with_two_names_takes_the_later_one_until_the_other_is_dismissed() {
    for [first, second] in [["ipad", "tablet"], ["tablet", "ipad"]] {
        let (a, b) = pair().await;
        a.add_client(first, MAC, "default").await.unwrap();
        b.overtake(&a).await;
        b.add_client(second, MAC, "default").await.unwrap();
        a.sync(&b).await;
        for member in [&a, &b] {
            assert_eq!(
                Vec::from_iter(
                    member
                        .household()
                        .clients()
                        .iter()
                        .map(|client| client.name)
                ),
                [name(second)]
            );
            let expected = format!(
                "Both {second} and {first} were given the ID {MAC}. It belongs to {second}. The client {first}, which was in the group default, is gone."
            );
            assert_eq!(member.conflicts(), [expected]);
        }
        dismiss(&a).await;
        a.sync(&b).await;
        assert_eq!(b.conflicts(), [""; 0]);
        assert_eq!(b.value(&format!("client/{first}")), None);
    }
}

#[tokio::test]
async fn of_an_address_and_an_alias_the_later_applies_and_the_other_does_not_return() {
    for (first, second, winner) in [
        ("192.0.2.7", "b.test", Rtype::CNAME),
        ("b.test", "192.0.2.7", Rtype::A),
    ] {
        let (a, b) = pair().await;
        set_record(&a, "nas.test", first).await.unwrap();
        assert!(
            set_record(&a, "nas.test", second)
                .await
                .unwrap_err()
                .cause
                .contains("no other record")
        );
        b.overtake(&a).await;
        set_record(&b, "nas.test", second).await.unwrap();
        a.sync(&b).await;
        let household = a.household();
        assert_eq!(
            Vec::from_iter(household.records().iter().map(|records| records.rtype)),
            [winner]
        );
        let deletion = CustomRrset {
            values: Vec::new(),
            ..household.records()[0].value.clone()
        };
        a.change(|draft| draft.set_records(deletion)).await.unwrap();
        assert!(a.household().records().is_empty());
        assert!(a.conflicts()[0].contains("both an alias and an address"));
    }
}

#[tokio::test]
async fn a_loop_of_aliases_loses_its_earliest_link() {
    let (a, b) = pair().await;
    set_record(&a, "one.test", "two.test").await.unwrap();
    assert!(
        set_record(&a, "two.test", "one.test")
            .await
            .unwrap_err()
            .cause
            .contains("back to itself")
    );
    b.overtake(&a).await;
    set_record(&b, "two.test", "one.test").await.unwrap();
    a.sync(&b).await;
    assert_eq!(
        a.conflicts(),
        ["one.test would lead back to itself, so its record \"CNAME two.test.\" is left out."]
    );
}

#[tokio::test]
async fn a_later_client_brings_a_removed_group_back_with_its_settings() {
    let (a, b) = pair().await;
    add_kids(&a, &b).await;
    a.change(|draft| draft.remove_group(name("kids")))
        .await
        .unwrap();
    b.overtake(&a).await;
    b.add_client("tablet", MAC, "kids").await.unwrap();
    a.sync(&b).await;
    for member in [&a, &b] {
        let household = member.household();
        assert!(household.group(name("kids")).unwrap().safe_search);
        assert_eq!(
            (
                household.rules().len(),
                household.clients_of(name("kids")).count()
            ),
            (1, 1)
        );
        assert_eq!(
            member.conflicts(),
            [
                "The group kids was removed, but a later change uses it. It is back, with its settings."
            ]
        );
    }
}

#[tokio::test]
async fn a_group_that_no_member_could_bring_back_is_reported_as_empty() {
    let a = Member::new("a").await;
    let b = Member::without_review("b").await;
    add_kids(&a, &b).await;
    a.change(|draft| draft.remove_group(name("kids")))
        .await
        .unwrap();
    b.overtake(&a).await;
    b.add_client("tablet", MAC, "kids").await.unwrap();
    a.sync(&b).await;
    assert!(!a.household().group(name("kids")).unwrap().safe_search);
    assert!(a.conflicts()[0].contains("without its earlier offline times"));
}

#[tokio::test]
async fn a_later_removal_moves_the_client_to_the_default_group_for_good() {
    let (a, b) = pair().await;
    add_kids(&a, &b).await;
    b.add_client("tablet", MAC, "kids").await.unwrap();
    b.change(|draft| draft.set_rule(deny("video.example", Audience::Group(name("kids")))))
        .await
        .unwrap();
    a.overtake(&b).await;
    a.change(|draft| draft.remove_group(name("kids")))
        .await
        .unwrap();
    a.sync(&b).await;
    assert!(b.household().group(name("kids")).is_none());
    assert!(b.conflicts()[0].contains("now in the default group: tablet."));

    b.add_group("kids").await;
    let household = b.household();
    assert_eq!(
        (
            household.rules().len(),
            household.clients_of(name("kids")).count()
        ),
        (0, 0)
    );
}

#[tokio::test]
async fn two_lists_with_one_url_become_the_later_one() {
    let (a, b) = pair().await;
    for (member, other, list) in [(&a, &b, "ads"), (&b, &a, "more")] {
        member.overtake(other).await;
        let list = NewList {
            name: Some(list.to_owned()),
            ..NewList::from_source("https://a.test/x").unwrap()
        };
        member.change(|draft| draft.add_list(list)).await.unwrap();
    }
    a.sync(&b).await;
    assert_eq!(
        a.conflicts(),
        ["The lists more and ads have the same URL. Only more is kept."]
    );
}

#[tokio::test]
async fn both_spellings_of_an_expression_are_one_rule() {
    let member = Member::new("a").await;
    member
        .set(&[
            (r"block/regex/^[\w\-]+$", "deny"),
            (r"block/regex/^[\w-]+$", "allow"),
        ])
        .await;
    assert_eq!(
        Vec::from_iter(member.household().rules().iter().map(|rule| rule.action)),
        [RuleAction::Allow]
    );
    let names = NamePattern::Regex(Expression::unchecked(r"^[\w\-]+$"));
    assert!(
        member
            .change(|draft| Ok(draft.forget_rule(&names, &Audience::All, |_| true)))
            .await
            .unwrap()
            .len()
            == 1
    );
    assert!(member.back_up().is_empty());
}

#[tokio::test]
async fn the_loser_of_two_changes_to_one_setting_is_described_on_all_members() {
    let (a, b) = pair().await;
    add_kids(&a, &b).await;
    a.add_client("tablet", MAC, "kids").await.unwrap();
    b.overtake(&a).await;
    b.add_client("tablet", MAC, "default").await.unwrap();
    a.sync(&b).await;
    let expected = format!(
        "Two members changed the client tablet. The earlier value \"{MAC}, group kids\" from a is discarded."
    );
    assert_eq!(
        [a.conflicts(), b.conflicts()],
        [[expected.clone()], [expected]]
    );
    dismiss(&b).await;
    a.sync(&b).await;
    assert_eq!(a.conflicts(), [""; 0]);
}

#[tokio::test]
async fn changes_with_the_same_effect_and_the_token_in_a_url_are_not_reported() {
    let (a, b) = pair().await;
    for (member, time) in [(&a, 1), (&b, 2)] {
        let record = format!(r#"{{"ttl":60,"values":["192.0.2.7"],"time":{time}}}"#);
        let list = format!(r#"{{"url":"https://a.test/ads?token=secret{time}"}}"#);
        member
            .set(&[("record/nas.test. A", &record), ("block/list/ads", &list)])
            .await;
    }
    a.sync(&b).await;
    let [conflict] = &a.conflicts()[..] else {
        panic!("{:?}", a.conflicts());
    };
    assert!(
        conflict.contains("the list ads") && !conflict.contains("secret"),
        "{conflict}"
    );
}

#[tokio::test]
async fn of_a_change_and_a_removal_of_one_group_the_later_applies_in_full() {
    for removal_is_later in [true, false] {
        let (a, b) = pair().await;
        add_kids(&a, &b).await;
        let mut steps = [(&a, &b, true), (&b, &a, false)];
        steps.rotate_left(removal_is_later.into());
        for (member, other, removes) in steps {
            member.overtake(other).await;
            let options = GroupChange {
                filtering: Some(false),
                ..GroupChange::default()
            };
            let changed = member.change(|draft| {
                if removes {
                    draft.remove_group(name("kids")).map(drop)
                } else {
                    draft.set_group(name("kids"), options)
                }
            });
            changed.await.unwrap();
        }
        a.sync(&b).await;
        let household = a.household();
        let conflicts = a.conflicts();
        let expected = usize::from(!removal_is_later);
        assert_eq!(
            (household.groups().count() - 1, household.rules().len()),
            (expected, expected)
        );
        let loser = if removal_is_later {
            "from b is discarded."
        } else {
            "removal from a is discarded."
        };
        assert!(
            matches!(&conflicts[..], [only] if only.ends_with(loser)),
            "{conflicts:?}"
        );
    }
}

async fn add_list_except(member: &Member, group: &str) {
    let list = NewList {
        groups: GroupSelection::AllExcept([name(group)].into()),
        ..NewList::from_source("https://a.test/ads").unwrap()
    };
    member.change(|draft| draft.add_list(list)).await.unwrap();
}

#[tokio::test]
async fn a_new_group_does_not_undo_an_earlier_change_of_a_list_with_exceptions() {
    for removes in [true, false] {
        let (a, b) = pair().await;
        a.add_group("adults").await;
        add_list_except(&a, "adults").await;
        a.sync(&b).await;
        // An amendment is one version later than the list.
        for _ in 0..3 {
            a.set(&[("console/tick", "")]).await;
        }
        let changed = a.change(|draft| {
            if removes {
                Ok(draft.remove_list("ads"))
            } else {
                draft.switch_list("ads", true)
            }
        });
        changed.await.unwrap();
        b.overtake(&a).await;
        b.add_group("guests").await;
        b.add_group("kids").await;
        a.sync(&b).await;
        assert_eq!(
            b.household().list("ads").map(|list| list.is_disabled),
            (!removes).then_some(true)
        );
        assert_eq!(b.conflicts(), [""; 0]);
    }
}

#[tokio::test]
async fn a_group_that_comes_back_is_an_exception_again() {
    let (a, b) = pair().await;
    add_kids(&a, &b).await;
    add_list_except(&a, "kids").await;
    a.sync(&b).await;
    a.change(|draft| draft.remove_group(name("kids")))
        .await
        .unwrap();
    b.overtake(&a).await;
    b.add_client("tablet", MAC, "kids").await.unwrap();
    a.sync(&b).await;
    assert!(!a.household().list("ads").unwrap().applies_to(name("kids")));
}

#[tokio::test]
async fn what_follows_from_a_merge_does_not_overtake_a_third_member() {
    let (a, b) = pair().await;
    let c = Member::new("c").await;
    let rule = deny("a.test", Audience::All);
    a.change(|draft| {
        draft.set_rule(Rule::new(
            RuleAction::Allow,
            rule.names.clone(),
            Audience::All,
        ))
    })
    .await
    .unwrap();
    add_kids(&a, &b).await;
    a.sync(&c).await;
    a.change(|draft| draft.set_rule(rule.clone()))
        .await
        .unwrap();
    b.overtake(&a).await;
    let removed = b.change(|draft| {
        draft.forget_rule(&rule.names, &Audience::All, |_| true);
        draft.remove_group(name("kids"))
    });
    removed.await.unwrap();
    c.overtake(&b).await;
    let latest = c.change(|draft| {
        draft.set_rule(rule.clone())?;
        draft.set_group(
            name("kids"),
            GroupChange {
                filtering: Some(false),
                ..GroupChange::default()
            },
        )
    });
    latest.await.unwrap();
    a.overtake(&c).await;
    a.add_client("tablet", MAC, "kids").await.unwrap();
    a.sync(&b).await;
    a.sync(&c).await;
    let household = a.household();
    assert!(household.rules().iter().any(|stored| stored.value == rule));
    assert!(!household.group(name("kids")).unwrap().filtering);
}

#[tokio::test(start_paused = true)]
async fn a_pause_that_has_ended_anyway_is_not_reported() {
    let (a, b) = pair().await;
    a.change(|draft| draft.pause(Audience::All, Duration::from_secs(2)))
        .await
        .unwrap();
    b.overtake(&a).await;
    b.change(|draft| draft.pause(Audience::All, Duration::from_hours(1)))
        .await
        .unwrap();
    b.change(|draft| Ok(draft.end_all_pauses())).await.unwrap();
    tokio::time::advance(Duration::from_secs(3)).await;
    a.sync(&b).await;
    assert_eq!(a.conflicts(), [""; 0]);
}

#[tokio::test]
async fn a_list_of_an_earlier_release_with_an_invalid_host_is_reported_and_prevents_no_restore() {
    let member = Member::new("a").await;
    let entry = ("block/list/typo", r#"{"url":"http://192.0.2.256/ads"}"#);
    let expected = ["The list typo has an invalid URL, so it is left out."];
    member.set(&[entry]).await;
    assert_eq!(member.conflicts(), expected);
    let notes = member
        .restore([(entry.0.to_owned(), (entry.1.to_owned(), None))].into())
        .await;
    assert_eq!(notes.unwrap(), expected);
    assert_eq!(member.value(entry.0), None);
}
