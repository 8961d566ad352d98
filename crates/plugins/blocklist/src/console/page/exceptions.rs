//! The settings that win against the services, lists and rules on a group's page.

use std::collections::BTreeMap;
use std::sync::Arc;

use portolan_clients::ClientName;
use portolan_filtering::index::HouseholdIndex;
use portolan_household::rule::{NamePattern, Rule, RuleAction};
use portolan_household::{Audience, Moment};
use portolan_inspection::scan;
use portolan_inspection::text::display_name;

use crate::console::BlockingConsole;
use crate::console::devices::{known_devices, with_filters};
use crate::console::findings::EffectWording;
use crate::console::items::BlockRuleItem;
use crate::effect::{DecidingSetting, Finding, Intent, Judgment, Trial};

/// The exceptions to the rows of a page.
#[derive(Default)]
pub(super) struct RowExceptions {
    by_rule: BTreeMap<String, Vec<RowException>>,
    by_list: BTreeMap<String, Vec<RowException>>,
    /// Whether a limit has cut the search short.
    pub(super) is_partial: bool,
}

/// A name for which a row is not true.
pub(super) struct RowException {
    pub(super) text: String,
    /// The label and the fields of the form that overrides the winning setting for this group.
    pub(super) remedy: Option<(String, Vec<(&'static str, String)>)>,
}

/// The number of rules and lists that are tried.
const MAX_ROWS: usize = 100;

impl BlockingConsole {
    pub(super) async fn row_exceptions(&self, group: ClientName) -> RowExceptions {
        let view = Arc::clone(&self.console.view);
        let service = self.service.clone();
        let found = scan::run(move || {
            let index = service.index();
            let devices = known_devices(&view, &view.clients.known(), &index, None);
            let devices = with_filters(devices, &Intent::Group(group), &view, &service);
            let mut trial = Trial::new(&index, &index, devices, Moment::now());
            let mut exceptions = RowExceptions::default();
            let mut rows = rows_of(&index, group);
            for intent in rows.by_ref().take(MAX_ROWS) {
                exceptions.add(&mut trial, &intent, group);
            }
            exceptions.is_partial |= rows.next().is_some();
            exceptions
        });
        // The task fails only if the runtime is shutting down.
        found.await.unwrap_or_default()
    }
}

impl RowExceptions {
    pub(super) fn of_rule(&self, names: &str) -> &[RowException] {
        self.by_rule.get(names).map_or(&[], Vec::as_slice)
    }

    /// Returns the words that follow the state of a rule's row.
    pub(super) fn qualifier(&self, names: &str) -> &'static str {
        match self.of_rule(names) {
            [] => "",
            _ => ", with exceptions",
        }
    }

    pub(super) fn of_list(&self, name: &str) -> &[RowException] {
        self.by_list.get(name).map_or(&[], Vec::as_slice)
    }

    fn add(&mut self, trial: &mut Trial<'_>, intent: &Intent, group: ClientName) {
        let (row, own) = match intent {
            Intent::Rule(rule) => (
                self.by_rule.entry(rule.names.to_string()),
                Some(&rule.names),
            ),
            Intent::List(list, _) => (self.by_list.entry(list.name.clone()), None),
            _ => return,
        };
        let mut effect = trial.effect(intent);
        self.is_partial |= effect.is_partial;
        // The page shows pauses, offline times and the group's other rules for the same names anyway.
        effect
            .findings
            .retain(|finding| match &finding.after.setting {
                DecidingSetting::Rule(rule) if finding.judgment == Judgment::Unmet => {
                    Some(&rule.names) != own || rule.audience != Audience::Group(group)
                }
                setting => !matches!(
                    setting,
                    DecidingSetting::Pause(_) | DecidingSetting::Offline(_)
                ),
            });
        let wording = EffectWording {
            trial,
            intent,
            effect: &effect,
        };
        let row = row.or_default();
        for findings in wording.examples(Judgment::Unmet) {
            let text = wording.failure(&findings);
            if row.iter().all(|known| known.text != text) {
                row.push(RowException {
                    text,
                    remedy: remedy(findings[0], intent, group),
                });
            }
        }
    }
}

/// Iterates over the loaded lists, the services and the rules of a group.
fn rows_of(index: &HouseholdIndex, group: ClientName) -> impl Iterator<Item = Intent> {
    let lists = index.lists.iter().filter(move |added| {
        added.settings.applies_to(group)
            && added
                .running
                .as_ref()
                .is_some_and(|running| !running.list.rules.load().is_empty())
    });
    let rules = index.household.rules().iter().filter(move |rule| {
        rule.audience.group() == Some(group)
            || rule.audience == Audience::All && rule.names.service().is_some()
    });
    let (services, sites): (Vec<_>, Vec<_>) =
        rules.partition(|rule| rule.names.service().is_some());
    let rules = services.into_iter().chain(sites).map(move |rule| {
        Intent::Rule(Rule {
            audience: Audience::Group(group),
            ..rule.value.clone()
        })
    });
    lists
        .map(move |added| Intent::List(added.settings.clone(), Audience::Group(group)))
        .chain(rules)
}

fn remedy(
    finding: &Finding,
    intent: &Intent,
    group: ClientName,
) -> Option<(String, Vec<(&'static str, String)>)> {
    let (verb, action) = if finding.after.is_blocked() {
        ("Allow", RuleAction::Allow)
    } else {
        ("Block", RuleAction::Deny)
    };
    let name = match finding.name.parent() {
        Some(parent) if finding.name.is_wildcard() => parent,
        _ => finding.name.clone(),
    };
    match finding.setting() {
        // One tap must not open what a marked list or rule keeps from a child.
        _ if finding.after.is_marked => None,
        // Such a rule may select the devices of other groups too.
        DecidingSetting::Rule(rule)
            if rule
                .audience
                .pattern()
                .is_some_and(|pattern| !pattern.is_single()) =>
        {
            None
        }
        DecidingSetting::Rule(rule) if rule.audience != Audience::All => Some((
            format!("Remove that rule for {}", rule.audience),
            BlockRuleItem::new(rule, "").removal_fields(),
        )),
        DecidingSetting::Rule(_)
        | DecidingSetting::Configured(..)
        | DecidingSetting::List { .. } => {
            let mut rule = Rule::new(
                action,
                NamePattern::Subdomains(name.clone()),
                Audience::Group(group),
            );
            rule.is_always = action == RuleAction::Deny;
            if let Intent::Rule(row) = intent {
                rule.time = row.time.clone();
            }
            Some((
                format!("{verb} {} for this group", display_name(&name)),
                BlockRuleItem::new(&rule, "").addition_fields(),
            ))
        }
        _ => None,
    }
}
