use std::time::Duration;

use portolan_runtime::clock::TimeOfDay;

use super::*;
use crate::change::GroupChange;
use crate::testing::{Member, deny, moment, name};

fn rule(action: RuleAction, time: RuleTime) -> Rule {
    Rule {
        time,
        ..Rule::new(
            action,
            deny("a.test", Audience::All).names,
            Audience::Group(name("kids")),
        )
    }
}

fn weekly(text: &str) -> RuleTime {
    RuleTime::Weekly(vec![text.parse().unwrap()])
}

async fn member_with(rules: Vec<Rule>) -> Member {
    let member = Member::new("a").await;
    let change = member.change(|draft| {
        let time_zone = Some("UTC".to_owned());
        draft.set_group(
            name("kids"),
            GroupChange {
                time_zone,
                ..GroupChange::default()
            },
        )?;
        rules
            .into_iter()
            .try_for_each(|rule| draft.set_rule(rule).map(drop))
    });
    change.await.unwrap();
    member
}

/// Returns the slots of the rules in effect some hours after noon, and the hours until the next change.
fn after(member: &Member, hours: u64) -> (Vec<RuleSlot>, Option<u64>) {
    let noon = moment();
    let time = Duration::from_hours(hours);
    let now = Moment {
        instant: noon.instant + time,
        time: (noon.time.clock + time).into(),
    };
    let RulesInEffect { rules, changes } = member.household().rules_in_effect(now);
    let change = changes
        .into_values()
        .min()
        .map(|change| (change - now.instant).as_secs() / 3_600);
    (rules.iter().map(|rule| rule.time.slot()).collect(), change)
}

#[tokio::test(start_paused = true)]
async fn a_rule_hides_the_earlier_slots_only_within_its_time() {
    let end = moment().instant + Duration::from_hours(2);
    let member = member_with(vec![
        rule(RuleAction::Allow, RuleTime::Lasting),
        rule(RuleAction::Deny, weekly("weekdays 13:00-18:00")),
        rule(RuleAction::Allow, RuleTime::Until(end)),
    ])
    .await;
    for (hours, slot, change) in [
        (0, RuleSlot::Temporary, 1),
        (1, RuleSlot::Temporary, 1),
        (3, RuleSlot::Weekly, 3),
        (30, RuleSlot::Lasting, 67),
    ] {
        let (slots, next) = after(&member, hours);
        assert_eq!((slots, next), (vec![slot], Some(change)), "{hours}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_weekly_rule_limits_a_lasting_one_and_a_lasting_one_replaces_all() {
    let member = member_with(vec![
        rule(RuleAction::Deny, RuleTime::Lasting),
        rule(RuleAction::Deny, weekly("13:00-18:00")),
    ])
    .await;
    assert_eq!(after(&member, 0), (vec![], Some(1)));
    let replaced =
        member.change(|draft| draft.set_rule(rule(RuleAction::Allow, RuleTime::Lasting)));
    assert_eq!(replaced.await.unwrap().len(), 1);
    assert_eq!(after(&member, 2), (vec![RuleSlot::Lasting], None));
}

#[tokio::test(start_paused = true)]
async fn while_the_clock_is_in_doubt_a_weekly_rule_blocks_at_both_times_and_allows_at_neither() {
    let time = TimeOfDay {
        remembered: Some(Duration::from_hours(14)),
        ..moment().time
    };
    for (action, schedule, expected) in [
        (RuleAction::Deny, "13:00-18:00", 1),
        (RuleAction::Allow, "11:00-13:00", 0),
    ] {
        let household = member_with(vec![rule(action, weekly(schedule))])
            .await
            .household();
        assert_eq!(
            household
                .rules_in_effect(Moment { time, ..moment() })
                .rules
                .len(),
            expected
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_ban_applies_again_after_a_shorter_exception() {
    let until = |hours| RuleTime::Until(moment().instant + Duration::from_hours(hours));
    let member = member_with(vec![
        rule(RuleAction::Deny, until(168)),
        rule(RuleAction::Allow, until(1)),
    ])
    .await;
    for expected in [RuleAction::Allow, RuleAction::Deny] {
        let rules = member.household().rules_in_effect(moment()).rules;
        assert_eq!(
            Vec::from_iter(rules.iter().map(|rule| rule.action)),
            [expected]
        );
        tokio::time::advance(Duration::from_hours(1)).await;
    }
}
