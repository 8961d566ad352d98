//! Compares the effect of random requests with an oracle that tries every device, name and time.
//! Both use `Intent::judge`, which `judgments` checks.

mod house;
mod judgments;

use std::net::IpAddr;

use portolan_household::rule::{NamePattern, RuleAction};
use portolan_household::{ChangeError, Household};
use portolan_runtime::clock::now;
use portolan_state::SettingsSnapshot;
use rand::SeedableRng as _;
use rand::rngs::StdRng;

use self::house::{SERVICE, SITES, STEP};
use super::*;
use crate::console::findings::EffectWording;
use crate::directive::tests::filter;

/// Noon on Thursday, 2026-12-31.
const START: Duration = Duration::from_hours(499_644);

/// A rare house, in which an exact rule hides that an allow list lifts a block list.
const EXACT_RULE_SEED: u64 = 76;

const COREFILES: [&[&[&str]]; 3] = [
    &[&[]],
    &[
        &["allow shop.test"],
        &["list ||bets.test^", "clients kids-*"],
    ],
    &[&["deny cdn.test", "except_clients work"]],
];

#[test]
#[ignore = "needs cpu-time"]
fn a_reply_warns_exactly_if_a_device_misses_the_result_or_loses_a_restriction() {
    let houses = if std::env::var_os("PORTOLAN_ALL_CASES").is_some() {
        200
    } else {
        10
    };
    let mut replies = [0, 0];
    for seed in (0..houses).chain([EXACT_RULE_SEED]) {
        let mut random = StdRng::seed_from_u64(seed);
        let now = Moment {
            instant: now(),
            time: START.into(),
        };
        let directives = Arc::new(filter(house::pick(&mut random, &COREFILES)));
        let empty = Household::of(&SettingsSnapshot::default(), now.instant);
        let set_up = empty.change(now, |draft| {
            house::set_up(draft).map(|()| draft.household().clone())
        });
        let mut before = house::index(set_up.unwrap().report, now);
        for step in 0..20 {
            let changed = before.household.change(now, |draft| {
                Ok::<_, ChangeError>((
                    house::request(draft, &mut random)?,
                    draft.household().clone(),
                ))
            });
            // A refused request changes nothing.
            if let Ok((Some(intent), household)) = changed.map(|changed| changed.report) {
                let after = house::index(household, now);
                let has_warning = check(
                    &intent,
                    [&before, &after],
                    &directives,
                    &format!("seed {seed}, step {step}"),
                );
                replies[usize::from(has_warning)] += 1;
                before = after;
            }
        }
    }
    assert!(
        replies.iter().all(|count| *count > 2 * houses),
        "{replies:?}"
    );
}

/// Checks the findings and the warning for one request, and returns whether there is a warning.
fn check(
    intent: &Intent,
    [before, after]: [&HouseholdIndex; 2],
    directives: &Arc<BlockFilter>,
    case: &str,
) -> bool {
    let mut devices: Vec<_> = (0..5)
        .map(|number| Device {
            before: house::identify(&before.household, number),
            after: house::identify(&after.household, number),
            stands_for: None,
            filter: Some(Arc::clone(directives)),
        })
        .collect();
    let [unmet, lost] = oracle(intent, [before, after], &devices);
    devices.retain(|device| intent.concerns(device, after));
    let mut trial = Trial::new(before, after, devices, after.built);
    let effect = trial.effect(intent);
    assert!(!effect.is_partial, "{case}");
    for (judgment, expected) in [(Judgment::Unmet, &unmet), (Judgment::Lost, &lost)] {
        let found: BTreeSet<_> = effect
            .with(judgment)
            .flat_map(|finding| finding.devices.iter())
            .map(|device| device.after.address)
            .collect();
        assert!(
            found.iter().eq(expected.keys()),
            "{case}: {intent:?}\n{judgment:?}: {found:?}\n{expected:?}"
        );
    }
    let warning = EffectWording {
        trial: &trial,
        intent,
        effect: &effect,
    }
    .warning();
    let is_note = matches!(intent, Intent::Removal(rule) if rule.action == RuleAction::Allow);
    let is_advice = warning
        .as_ref()
        .and_then(|warning| warning.cause.split(". ").next())
        .is_some_and(|first| {
            first.starts_with("The other names of")
                || first.ends_with("because it uses other names too")
        });
    let is_needed = !lost.is_empty() || !unmet.is_empty() && !is_note;
    assert_eq!(
        warning.is_some(),
        is_needed || is_advice,
        "{case}: {warning:?}"
    );
    is_needed
}

/// Returns an example for each device that misses the result, and for each that loses a restriction.
fn oracle(
    intent: &Intent,
    indexes: [&HouseholdIndex; 2],
    devices: &[Device],
) -> [BTreeMap<IpAddr, String>; 2] {
    let names: Vec<_> = SITES
        .iter()
        .flat_map(|site| [(*site).to_owned(), format!("x.{site}")])
        .chain(["other.test", "www.google.com"].map(str::to_owned))
        .map(|name| name.parse::<Name>().unwrap())
        .collect();
    let mut unmet = BTreeMap::new();
    let mut lost = BTreeMap::new();
    for step in 0..64 {
        let moment = indexes[1].built.after(step * STEP + STEP / 2);
        let indexes = indexes.map(|index| index.reindexed(Arc::clone(&index.household), moment));
        let is_due = intent.is_due(&indexes[1].household, moment)
            && (step == 0 || !intent.is_only_for_now());
        for device in devices {
            let filters = device.filters(indexes.each_ref(), moment.instant).unwrap();
            for name in &names {
                let checked = CheckedName::new(name.as_wire(), Rtype::A);
                let [before, after] = filters
                    .each_ref()
                    .map(|filter| Decision::of(filter, &checked));
                let is_asked =
                    is_due && is_about(intent, name) && intent.concerns(device, &indexes[1]);
                let examples = match intent.judge(&before, &after, is_asked, step == 0) {
                    Some(Judgment::Unmet) => &mut unmet,
                    Some(Judgment::Lost) => &mut lost,
                    _ => continue,
                };
                examples
                    .entry(device.after.address)
                    .or_insert_with(|| format!("{name} at {step}: {before:?}, {after:?}"));
            }
        }
    }
    [unmet, lost]
}

fn is_about(intent: &Intent, name: &Name) -> bool {
    let is_below = |sites: &[&str]| {
        sites
            .iter()
            .any(|site| name.is_within(&site.parse().unwrap()))
    };
    match intent {
        // A removal is not about the longer names that other settings single out.
        Intent::Removal(rule) if !is_own_name(&rule.names, name) => false,
        Intent::Rule(rule) | Intent::Removal(rule) => match &rule.names {
            NamePattern::Exact(own) => name == own,
            NamePattern::Subdomains(own) => name.is_within(own),
            NamePattern::Service(_) => is_below(&SERVICE),
            NamePattern::Regex(_) => true,
        },
        Intent::List(list, _) => is_below(house::names_of(&list.location())),
        _ => is_below(&["other.test"]),
    }
}

fn is_own_name(pattern: &NamePattern, name: &Name) -> bool {
    let text = name.to_string();
    let site = text.trim_start_matches("x.").trim_end_matches('.');
    match pattern {
        NamePattern::Exact(own) | NamePattern::Subdomains(own) => site.parse().as_ref() == Ok(own),
        NamePattern::Service(_) => SERVICE.contains(&text.trim_end_matches('.')),
        NamePattern::Regex(_) => site == "other.test",
    }
}
