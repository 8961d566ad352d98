//! Puts the effect of a change into words.

use std::collections::{BTreeMap, BTreeSet};

use portolan_clients::ClientPattern;
use portolan_household::rule::{NamePattern, Rule, RuleAction, RuleTime};
use portolan_household::{Audience, Remedy, Schedule};
use portolan_inspection::active::block::format_location;
use portolan_inspection::clients::selection::durable_id;
use portolan_inspection::text::{capitalize, display_name, join_abridged};

use super::report::Warning;
use crate::effect::{
    DecidingSetting, Device, Effect, Finding, Intent, Judgment, Outcome, Trial, service_of_site,
};

/// An effect with everything that its description needs.
pub(crate) struct EffectWording<'a> {
    pub(crate) trial: &'a Trial<'a>,
    pub(crate) intent: &'a Intent,
    pub(crate) effect: &'a Effect,
}

/// The sentence for a search that a limit has cut short.
pub(super) const PARTIAL_TRIAL: &str =
    "There are too many names, devices and times to try them all.";

pub(super) const OPEN_AT_OTHER_TIMES: &str = "No list or rule blocks it at other times. To allow it \
    only at these times, block it first, and then add this rule again.";

/// The number of audiences that a sentence names.
const MAX_NAMED_AUDIENCES: usize = 6;

/// The number of names that a warning explains, and of reasons for each.
const MAX_EXAMPLES: usize = 3;

impl EffectWording<'_> {
    /// Names the restrictions that were lost unasked, and then what is not as it was asked for.
    pub(crate) fn warning(&self) -> Option<Warning> {
        let mut sentences: Vec<_> = self
            .examples(Judgment::Lost)
            .into_iter()
            .map(|findings| self.loss(&findings))
            .take(MAX_EXAMPLES)
            .collect();
        sentences.extend(self.rest(Judgment::Lost, "More restrictions end"));
        sentences.extend(self.advice());

        let unmet = if self.removes_allow_rule() {
            None
        } else {
            self.effect.with(Judgment::Unmet).next()
        };
        if unmet.is_some() {
            let failures = self.examples(Judgment::Unmet);
            sentences.extend(
                failures
                    .iter()
                    .take(MAX_EXAMPLES)
                    .map(|findings| self.failure(findings)),
            );
            sentences.extend(self.rest(Judgment::Unmet, "There are more exceptions"));
        }
        (!sentences.is_empty()).then(|| Warning {
            cause: sentences.join(" "),
            remedy: unmet.and_then(|finding| self.remedy(finding)),
        })
    }

    /// Names the devices that had the result before, unless a warning matters more.
    pub(super) fn note(&self) -> Option<String> {
        let (judgment, name) = match self.intent {
            Intent::Removal(rule) if self.removes_allow_rule() => {
                (Judgment::Unmet, Some(rule.names.name()?))
            }
            Intent::Rule(rule) => (Judgment::AlreadyMet, Some(rule.names.name()?)),
            _ => (Judgment::AlreadyMet, None),
        };
        let is_first = |finding: &&Finding| {
            finding.delay.is_zero() && name.is_none_or(|name| *name == finding.name)
        };
        let findings: Vec<_> = self.effect.with(judgment).filter(is_first).collect();
        let first = findings.first()?;
        if self.effect.with(Judgment::Lost).next().is_some() {
            return None;
        }

        let name = display_name(&first.name);
        let scope = if self.audiences(&findings) == [self.intent.audience().0] {
            String::new()
        } else {
            self.scope(&findings)
        };
        match self.intent {
            Intent::Pause(_) => Some(format!("It was already paused{scope}.")),
            Intent::Rule(_) if first.before.is_blocked() => {
                Some(format!("{name} was already blocked{scope}."))
            }
            Intent::Rule(_) if first.before.pause.is_none() => {
                Some(format!("No list or rule blocked {name} directly{scope}."))
            }
            Intent::Removal(_) if judgment == Judgment::Unmet => {
                Some(format!("No list or rule blocks {name} directly{scope}."))
            }
            _ => None,
        }
    }

    /// Divides the findings with a judgment by their names, in the order in which they were found.
    pub(super) fn examples(&self, judgment: Judgment) -> Vec<Vec<&Finding>> {
        let mut examples: Vec<Vec<&Finding>> = Vec::new();
        for finding in self.effect.with(judgment) {
            let is_alike = |first: &Finding| match judgment {
                Judgment::Lost => first.setting() == finding.setting(),
                _ => first.name == finding.name,
            };
            match examples.iter_mut().find(|example| is_alike(example[0])) {
                Some(example) => example.push(finding),
                None => examples.push(vec![finding]),
            }
        }
        examples
    }

    /// Says who does not get the result for one name, and why.
    pub(super) fn failure(&self, findings: &[&Finding]) -> String {
        let first = findings[0];
        let mut causes = Vec::new();
        let mut reasons = Vec::new();
        for finding in findings {
            // Many devices share a cause, and wording one can visit all devices.
            let cause = (
                finding.setting(),
                &finding.after.pause,
                finding.after.is_blocked(),
            );
            if reasons.len() == MAX_EXAMPLES || causes.contains(&cause) {
                continue;
            }
            causes.push(cause);
            let reason = self.reason(finding);
            if !reasons.contains(&reason) {
                reasons.push(reason);
            }
        }
        let is_for_all = self.effect.achieves_nothing()
            && self.audiences(findings) == [self.intent.audience().0];
        let scope = if is_for_all {
            String::new()
        } else {
            self.scope(findings)
        };
        let name = self.subject(first);
        let reasons = reasons.join(" ");
        let is_about_name = matches!(
            first.setting(),
            DecidingSetting::Rule(_)
                | DecidingSetting::Configured(..)
                | DecidingSetting::List { .. }
        );
        let state = if first.after.is_blocked() {
            "blocked"
        } else {
            "allowed"
        };
        match self.intent {
            Intent::Resume(_) => reasons,
            Intent::Online(_) if first.after.is_offline() => reasons,
            Intent::Rule(_) | Intent::Removal(_) => {
                format!("{name} stays {state}{scope}. {reasons}")
            }
            Intent::List(..) if is_about_name => format!("{name} stays {state}{scope}. {reasons}"),
            _ => format!("This has no effect{scope}. {reasons}"),
        }
    }

    /// Returns the name of a finding, or its service if the same setting decides about all of that.
    fn subject(&self, finding: &Finding) -> String {
        let service = match (self.intent, finding.setting()) {
            (_, DecidingSetting::Configured(..) | DecidingSetting::List { .. }) => None,
            (Intent::Rule(own) | Intent::Removal(own), setting) => match setting {
                DecidingSetting::Rule(other) if other.names != own.names => None,
                _ => own.names.service(),
            },
            _ => None,
        };
        service.map_or_else(
            || display_name(&finding.name),
            |id| self.trial.after.service_name(id),
        )
    }

    fn reason(&self, finding: &Finding) -> String {
        let verb = if finding.after.is_blocked() {
            "blocks"
        } else {
            "allows"
        };
        match (self.intent, finding.setting()) {
            (Intent::Resume(_), _) => format!(
                "Blocking is still paused for {}.",
                join_audiences(&finding.after.pause)
            ),
            (intent, DecidingSetting::Offline(audience)) => {
                let subject = match audience {
                    Audience::Clients(client) => format!("The client {client}"),
                    group => capitalize(&group.to_string()),
                };
                match intent {
                    Intent::Pause(_) => {
                        format!("{subject} is offline, which a pause does not change.")
                    }
                    Intent::Online(_) => format!("{subject} stays offline."),
                    _ => format!("{subject} is offline."),
                }
            }
            (_, DecidingSetting::NoDirective) => {
                "The server block for their queries has no blocklist directive.".to_owned()
            }
            (Intent::Offline(_), _) => {
                "They have extra time, or a rule that allows every name.".to_owned()
            }
            (_, DecidingSetting::Pause(audience)) => format!("Blocking is paused for {audience}."),
            (_, DecidingSetting::FilteringOff(group)) => {
                format!("Filtering is off for the group {group}.")
            }
            (_, DecidingSetting::Exemption) => {
                let findings: Vec<_> = self
                    .effect
                    .with(finding.judgment)
                    .filter(|other| other.setting() == finding.setting())
                    .collect();
                let exempt = join_audiences(&self.audiences(&findings));
                format!("The Corefile exempts {exempt} with except_clients.")
            }
            (_, DecidingSetting::Nothing) => "Another list cancels its rule.".to_owned(),
            (_, setting) => format!("{} {verb} it.", capitalize(&self.phrase(setting))),
        }
    }

    fn loss(&self, findings: &[&Finding]) -> String {
        let first = findings[0];
        let scope = self.scope(findings);
        let restriction = match first.before.outcome {
            Outcome::SafeSearch => "safe search".to_owned(),
            _ => self.phrase(first.setting()),
        };
        match first.after.setting {
            DecidingSetting::Rule(_) | DecidingSetting::List { .. }
                if first.before.is_blocked() =>
            {
                format!(
                    "This also opens {}{scope}, where {restriction} blocks it.",
                    display_name(&first.name)
                )
            }
            _ => format!("{} no longer applies{scope}.", capitalize(&restriction)),
        }
    }

    /// Returns a hint about a new rule that does more or less than people expect.
    fn advice(&self) -> Option<String> {
        let has_loss = self.effect.with(Judgment::Lost).next().is_some();
        match self.intent {
            Intent::Rule(rule) if has_loss && rule.audience == Audience::All => {
                Some("To avoid that, allow it only for a device or a group.".to_owned())
            }
            Intent::Rule(rule)
                if rule.action == RuleAction::Allow && rule.names.name().is_some() =>
            {
                let service =
                    self.effect
                        .with(Judgment::Met)
                        .find_map(|finding| match finding.setting() {
                            DecidingSetting::Rule(rule) => rule.names.service(),
                            _ => None,
                        });
                let service = self.trial.after.service_name(service?);
                Some(format!(
                    "The other names of {service} stay blocked, so it may not work. For that, allow the whole service."
                ))
            }
            Intent::Rule(rule) if self.effect.with(Judgment::Met).next().is_some() => {
                let id = service_of_site(rule.names.name()?, &self.trial.after.catalog_rules())?;
                let service = self.trial.after.service_name(&id);
                Some(format!(
                    "The {service} app may still work, because it uses other names too. To stop it, block the whole service (service:{id})."
                ))
            }
            _ => None,
        }
    }

    /// Names the devices of the findings that no sentence explains.
    fn rest(&self, judgment: Judgment, start: &str) -> Option<String> {
        let rest = self.examples(judgment).get(MAX_EXAMPLES..)?.concat();
        (!rest.is_empty()).then(|| format!("{start}{}.", self.scope(&rest)))
    }

    fn remedy(&self, finding: &Finding) -> Option<Remedy> {
        let DecidingSetting::Offline(Audience::Group(group)) = *finding.setting() else {
            return None;
        };
        match self.intent {
            Intent::Pause(_) => Some(Remedy::BringOnline(group)),
            Intent::Rule(rule) if rule.audience == Audience::All => {
                Some(Remedy::AllowForGroup(group))
            }
            _ => None,
        }
    }

    /// Names a setting that blocks or allows, as in `the list ads.txt`.
    fn phrase(&self, setting: &DecidingSetting) -> String {
        match setting {
            DecidingSetting::Rule(Rule {
                names,
                audience,
                time,
                ..
            }) => {
                let names = match names {
                    NamePattern::Service(id) => self.trial.after.service_name(id),
                    names => names.to_string(),
                };
                match time {
                    RuleTime::Lasting => format!("the {names} rule for {audience}"),
                    RuleTime::Until(_) => format!("the temporary {names} rule for {audience}"),
                    RuleTime::Weekly(times) => format!(
                        "the {names} rule for {audience} during {}",
                        Schedule::join(times)
                    ),
                }
            }
            DecidingSetting::Configured(name, position) => format!(
                "the rule for {} at {}",
                display_name(name),
                format_location(position)
            ),
            DecidingSetting::List {
                name,
                is_configured: true,
            } => format!("the list {name} of the Corefile"),
            DecidingSetting::List { name, .. } => format!("the list {name}"),
            DecidingSetting::Offline(audience) => format!("the offline time of {audience}"),
            _ => "another setting".to_owned(),
        }
    }

    /// Returns whether an allow rule is removed. A name that stays allowed then needs no warning.
    fn removes_allow_rule(&self) -> bool {
        matches!(self.intent, Intent::Removal(rule) if rule.action == RuleAction::Allow)
    }

    /// Returns words such as ` for the group kids`, with a leading space.
    fn scope(&self, findings: &[&Finding]) -> String {
        format!(" for {}", join_audiences(&self.audiences(findings)))
    }

    /// Returns the fewest audiences that name the devices of some findings.
    fn audiences(&self, findings: &[&Finding]) -> Vec<Audience> {
        let found: BTreeSet<_> = findings
            .iter()
            .flat_map(|finding| finding.devices.iter())
            .map(std::ptr::from_ref)
            .collect();
        let whole = self.intent.audience().0;
        let is_client = matches!(self.intent, Intent::Client { .. });
        if !is_client && found.len() == self.trial.devices().count() {
            return vec![whole];
        }
        let mut groups = BTreeMap::<_, Vec<_>>::new();
        let mut incomplete = BTreeSet::new();
        for device in self.trial.devices() {
            let group = device.group(self.trial.after);
            if found.contains(&std::ptr::from_ref(device)) {
                groups.entry(group).or_default().push(device);
            } else {
                incomplete.insert(group);
            }
        }
        let mut audiences = BTreeSet::new();
        for (group, devices) in groups {
            let is_whole = !is_client && whole.pattern().is_none() && !incomplete.contains(&group);
            if is_whole || devices.iter().any(|device| device.stands_for.is_some()) {
                audiences.insert(Audience::Group(group));
            } else {
                audiences.extend(devices.into_iter().map(audience_of));
            }
        }
        audiences.into_iter().collect()
    }
}

/// Returns the audience that consists of one device.
pub(super) fn audience_of(device: &Device) -> Audience {
    match device.after.name {
        Some(name) => Audience::client(name),
        None => Audience::Clients(ClientPattern::Id(durable_id(&device.after))),
    }
}

/// Joins audiences for a sentence, as in `tablet and the groups kids and guests`.
pub(super) fn join_audiences<'a>(audiences: impl IntoIterator<Item = &'a Audience>) -> String {
    let (groups, others): (Vec<&Audience>, Vec<_>) = audiences
        .into_iter()
        .partition(|audience| audience.group().is_some());
    let group_names: Vec<_> = groups
        .iter()
        .filter_map(|audience| Some(audience.group()?.to_string()))
        .collect();
    let groups = match &group_names[..] {
        [] => None,
        [only] => Some(format!("the group {only}")),
        names => Some(format!(
            "the groups {}",
            join_abridged(names, MAX_NAMED_AUDIENCES)
        )),
    };
    let other_names: Vec<_> = others.iter().map(ToString::to_string).collect();
    let others =
        (!other_names.is_empty()).then(|| join_abridged(&other_names, MAX_NAMED_AUDIENCES));
    others
        .into_iter()
        .chain(groups)
        .collect::<Vec<_>>()
        .join(" and ")
}
