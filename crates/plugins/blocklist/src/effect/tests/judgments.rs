//! The judgments that a person expects for pairs of decisions.

use portolan_clients::ClientName;
use portolan_household::change::NewList;
use portolan_household::list::{GroupSelection, List};
use portolan_household::rule::{NamePattern, Rule, RuleAction};
use portolan_household::{Audience, ChangeError, Household, Moment};
use portolan_state::SettingsSnapshot;

use crate::effect::{DecidingSetting, Decision, Intent, Judgment, Outcome};

#[test]
fn each_pair_of_decisions_gets_the_expected_judgment() {
    use Judgment::{AlreadyMet, Lost, Met, Unmet};
    // The request, the decisions for a device of the group kids before and after it, and the judgment.
    for (request, before, after, expected) in [
        ("deny", "open", "denied", Some(Met)),
        ("deny", "listed", "denied", Some(AlreadyMet)),
        ("deny", "allowed", "allowed", Some(Unmet)),
        ("deny", "paused", "paused", Some(Unmet)),
        ("deny", "outside", "outside", Some(Unmet)),
        ("deny", "offline", "offline", None),
        ("allow", "listed", "allowed", Some(Met)),
        ("allow", "open", "allowed", Some(AlreadyMet)),
        ("allow", "denied", "denied", Some(Unmet)),
        ("allow", "offline", "offline", Some(Unmet)),
        ("allow", "marked", "allowed", Some(Lost)),
        ("allow", "denied", "allowed", Some(Lost)),
        ("allow for kids", "marked", "allowed", Some(Met)),
        ("allow for kids", "denied", "allowed", Some(Met)),
        ("forget deny", "denied", "open", Some(Met)),
        ("forget deny", "denied", "listed", Some(Unmet)),
        ("block list", "open", "listed", Some(Met)),
        ("block list", "exempt", "exempt", Some(Unmet)),
        ("block list", "marked", "paused", Some(Lost)),
        ("block list", "off", "off", None),
        ("block list for kids", "off", "off", Some(Unmet)),
        ("block list for others", "listed", "open", None),
        ("allow list", "listed", "open", Some(Met)),
        ("allow list", "marked", "marked", Some(Unmet)),
        ("allow list", "exempt", "exempt", Some(AlreadyMet)),
        ("allow list for kids", "exempt", "exempt", Some(Unmet)),
        ("allow list for kids", "marked", "open", Some(Lost)),
        ("allow list for kids", "off", "off", Some(Unmet)),
        ("pause", "open", "paused", Some(Met)),
        ("pause", "paused", "paused", Some(AlreadyMet)),
        ("pause", "offline", "offline", Some(Unmet)),
        ("pause", "outside", "outside", None),
        ("pause for kids", "outside", "outside", Some(Unmet)),
        ("resume", "paused", "open", Some(Met)),
        ("resume", "paused", "paused", Some(Unmet)),
        ("offline", "open", "offline", Some(Met)),
        ("offline", "allowed", "allowed", Some(Unmet)),
        ("online", "offline", "open", Some(Met)),
        ("online", "offline", "offline", Some(Unmet)),
        ("online", "outside", "outside", Some(Unmet)),
        ("group", "offline", "open", Some(AlreadyMet)),
        ("group", "outside", "outside", Some(Unmet)),
        ("rename", "denied", "open", Some(Lost)),
        ("rename", "open", "denied", None),
    ] {
        let judgment = intent(request).judge(&decision(before), &decision(after), true, true);
        assert_eq!(judgment, expected, "{request}: {before}, then {after}");
    }
}

fn kids() -> ClientName {
    ClientName::parse("kids").unwrap()
}

fn rule(action: RuleAction, audience: Audience) -> Rule {
    Rule::new(
        action,
        NamePattern::Subdomains("a.test".parse().unwrap()),
        audience,
    )
}

fn list(is_allowlist: bool, groups: GroupSelection) -> List {
    let now = Moment::now();
    let added = Household::of(&SettingsSnapshot::default(), now.instant).change(now, |draft| {
        let name = draft.add_list(NewList::from_source("https://lists.test/a")?)?;
        Ok::<_, ChangeError>(draft.household().list(&name).cloned())
    });
    let mut list = added.unwrap().report.unwrap();
    list.is_allowlist = is_allowlist;
    list.groups = groups;
    list
}

fn intent(request: &str) -> Intent {
    let (verb, audience, groups) = match request.split_once(" for ") {
        Some((verb, "kids")) => (
            verb,
            Audience::Group(kids()),
            GroupSelection::Only([kids()].into()),
        ),
        Some((verb, _)) => (
            verb,
            Audience::All,
            GroupSelection::AllExcept([kids()].into()),
        ),
        None => (request, Audience::All, GroupSelection::default()),
    };
    match verb {
        "deny" => Intent::Rule(rule(RuleAction::Deny, audience)),
        "allow" => Intent::Rule(rule(RuleAction::Allow, audience)),
        "forget deny" => Intent::Removal(rule(RuleAction::Deny, audience)),
        "block list" | "allow list" => Intent::List(list(verb == "allow list", groups), audience),
        "pause" => Intent::Pause(audience),
        "resume" => Intent::Resume(audience),
        "offline" => Intent::Offline(audience),
        "online" => Intent::Online(audience),
        "group" => Intent::Group(kids()),
        "rename" => Intent::Client {
            name: kids(),
            from: kids(),
            to: kids(),
        },
        _ => panic!("unknown request {request}"),
    }
}

/// Returns a decision. `off` means that the group does not filter, and `outside` that the block has no directive.
fn decision(state: &str) -> Decision {
    let own_rule = |action| DecidingSetting::Rule(rule(action, Audience::Group(kids())));
    let (outcome, setting) = match state {
        "open" => (Outcome::Open, DecidingSetting::Nothing),
        "allowed" => (Outcome::Open, own_rule(RuleAction::Allow)),
        "paused" => (Outcome::Open, DecidingSetting::Pause(Audience::All)),
        "off" => (Outcome::Open, DecidingSetting::FilteringOff(kids())),
        "exempt" => (Outcome::Open, DecidingSetting::Exemption),
        "outside" => (Outcome::Open, DecidingSetting::NoDirective),
        "denied" => (Outcome::Blocked, own_rule(RuleAction::Deny)),
        "listed" | "marked" => (
            Outcome::Blocked,
            DecidingSetting::List {
                name: "b".into(),
                is_configured: false,
            },
        ),
        "offline" => (
            Outcome::Blocked,
            DecidingSetting::Offline(Audience::Group(kids())),
        ),
        _ => panic!("unknown state {state}"),
    };
    Decision {
        outcome,
        setting,
        is_marked: state == "marked",
        pause: (state == "paused").then_some(Audience::All),
        group: kids(),
        is_filtered: state != "off",
    }
}
