//! Confirms that a rule was added or removed, by comparing the decisions before and after.

use foldhash::HashMap;
use portolan_household::rule::{NamePattern, Rule, RuleAction};
use portolan_household::{Audience, Remedy};
use portolan_inspection::text::display_name;
use portolan_proto::{Name, Rcode, Rtype};
use portolan_server::{BlockedResponse, QueryTrace, TraceStepOutcome};

use super::comparison::{Comparison, Obstacle, Success};
use super::{Effect, Trial, TrialClient};
use crate::console::change::{ChangeRequest, ChangeResult};
use crate::console::explain::BlockingSubject;
use crate::console::report::Warning;
use crate::explanation::{BlockExplainQuery, BlockExplanation};
use crate::index::HouseholdIndex;
use crate::subject::CheckedName;

/// The name with which a rule is tried.
struct SampleName {
    name: Name,
    /// Whether it stands for all names of the rule. One alternative of a regular expression does not.
    is_typical: bool,
}

/// The number of audiences with rules or pauses of their own that are tried.
const MAX_TRIED_AUDIENCES: usize = 32;

/// The number of opposite rules for longer names that are tried.
const MAX_TRIED_NAMES: usize = 8;

impl ChangeRequest {
    /// Finds out what a rule does that has just been stored.
    pub(in crate::console::change) async fn confirm_rule(
        &self,
        rule: &Rule,
    ) -> ChangeResult<Effect> {
        let tried = rule.clone();
        let examined = self.confirm(rule.audience.pattern(), move |trial| {
            match trial.missing_clients(&tried.audience, tried.action == RuleAction::Allow) {
                Some(warning) => Err(warning),
                // A weekly rule can be tried only within its times.
                None if !trial.after.is_in_effect(&tried) => Ok(Default::default()),
                None => Ok((
                    trial.compare_rule(&tried),
                    trial.longer_exceptions(&tried),
                    trial.lifted_protection(&tried),
                )),
            }
        });
        let ((comparison, is_typical), exceptions, lifted) = match examined.await? {
            Ok(found) => found,
            Err(warning) => return Ok(Effect::none_because(warning)),
        };
        let top_level = rule.names.name().filter(|name| name.label_count() == 1).map(|name| {
            let name = display_name(name);
            Warning::new(format!("{name} is a top-level domain. For a site, write its whole name, such as {name}.com."))
        });
        let has_no_effect = comparison.has_no_effect() && is_typical;
        let warning = match comparison.failed.first() {
            Some((_, obstacle)) if has_no_effect => Some(self.describe(obstacle, rule).await),
            Some(_) if is_typical || exceptions.is_none() => {
                self.describe_failures(&comparison, rule).await
            }
            _ => exceptions.or(top_level),
        };
        // One example says nothing about the other names of a regular expression.
        let (names, scope) = (&rule.names, comparison.unchanged_scope());
        let note = match rule.action {
            _ if names.name().is_none() || comparison.unchanged.is_empty() => String::new(),
            RuleAction::Deny => format!(" {names} was already blocked{scope}."),
            RuleAction::Allow => format!(" No list or rule blocked {names} directly{scope}."),
        };
        Ok(Effect {
            has_no_effect,
            note: if lifted.is_some() {
                String::new()
            } else {
                note
            },
            warning: Warning::join(lifted, warning),
        })
    }

    /// Finds the clients for which the removal of a rule changes nothing.
    pub(in crate::console::change) async fn confirm_removal(
        &self,
        removed: &Rule,
    ) -> ChangeResult<Effect> {
        if !self.before.is_in_effect(removed) {
            return Ok(Effect::default());
        }
        let wanted = Rule {
            action: removed.action.opposite(),
            ..removed.clone()
        };
        let tried = wanted.clone();
        let examined = self.confirm(removed.audience.pattern(), move |trial| {
            trial.compare_rule(&tried)
        });
        let (mut comparison, _) = examined.await?;
        comparison
            .failed
            .retain(|(_, obstacle)| matches!(obstacle, Obstacle::Decision(_)));
        let mut effect = Effect::default();
        if removed.action == RuleAction::Deny {
            effect.warning = self.describe_failures(&comparison, &wanted).await;
        } else if removed.names.name().is_some() && !comparison.failed.is_empty() {
            effect.note = format!(
                " No list or rule blocks {} directly{}.",
                removed.names,
                comparison.failed_scope()
            );
        }
        Ok(effect)
    }

    /// Names the audiences that do not get what a rule asks for, with the reason for the first.
    async fn describe_failures(&self, comparison: &Comparison, rule: &Rule) -> Option<Warning> {
        let reason = self.describe(&comparison.failed.first()?.1, rule).await;
        let (names, effect, scope) = (
            &rule.names,
            rule.action.opposite().effect(),
            comparison.failed_scope(),
        );
        Some(Warning {
            cause: format!("{names} stays {effect}{scope}. {}", reason.cause),
            ..reason
        })
    }

    async fn describe(&self, obstacle: &Obstacle, rule: &Rule) -> Warning {
        let query = match obstacle {
            Obstacle::Path(warning) | Obstacle::Setting(warning) => return warning.clone(),
            Obstacle::Decision(query) => query,
        };
        let Some(found) = self.service.explain(query, false).await else {
            return Warning::new(format!(
                "No blocklist directive applies to this client and {}.",
                rule.names
            ));
        };
        let subject =
            BlockingSubject::for_operator(rule.names.to_string(), query.client, &self.console);
        let remedy = match found {
            BlockExplanation::Offline { ref audience, .. } if rule.audience == Audience::All => {
                audience.group().map(Remedy::AllowForGroup)
            }
            _ => None,
        };
        Warning {
            cause: subject.describe(&found).text,
            remedy,
        }
    }
}

impl Trial {
    /// Tries a name of a rule for its audience, and returns whether that name stands for all of the rule's.
    fn compare_rule(&self, rule: &Rule) -> (Comparison, bool) {
        let Some(SampleName { name, is_typical }) = SampleName::of(&rule.names, &self.after) else {
            return (Comparison::default(), false);
        };
        let (parts, special) = (
            self.parts_of(&rule.audience),
            self.special_audiences(rule, &name),
        );
        let attempt = |client: &TrialClient| self.try_query(rule.action, &name, client);
        let mut comparison =
            self.compare(&parts, rule.action == RuleAction::Allow, &special, attempt);
        // The example for a regular expression may happen to be a local name.
        if rule.names.name().is_none() {
            comparison
                .failed
                .retain(|(_, obstacle)| !matches!(obstacle, Obstacle::Path(_)));
        }
        (comparison, is_typical)
    }

    /// Returns the selections of clients whose own rules or pauses may contradict a rule for a name.
    fn special_audiences(&self, rule: &Rule, name: &Name) -> Vec<&Audience> {
        let mut audiences = Vec::new();
        self.after
            .rules
            .find(&CheckedName::new(name.as_wire(), Rtype::A), &mut |other| {
                audiences.extend((other.action != rule.action).then_some(&other.audience));
            });
        if rule.action == RuleAction::Deny {
            audiences.extend(
                self.after
                    .household
                    .pauses()
                    .iter()
                    .map(|pause| &pause.audience),
            );
        }
        audiences.retain(|audience| audience.pattern().is_some() && **audience != rule.audience);
        audiences.sort_unstable();
        audiences.dedup();
        audiences.truncate(MAX_TRIED_AUDIENCES);
        audiences
    }

    /// Names the opposite rules that win for some of the longer names that a rule matches.
    fn longer_exceptions(&self, rule: &Rule) -> Option<Warning> {
        let regex = rule
            .names
            .expression()
            .and_then(|expression| expression.compile());
        let is_covered = |name: &Name| match (&rule.names, &regex) {
            (NamePattern::Subdomains(own), _) => name != own && name.is_within(own),
            (_, Some(regex)) => regex.is_match(CheckedName::new(name.as_wire(), Rtype::A).text()),
            (_, None) => false,
        };
        let lifts = rule.action == RuleAction::Allow;
        let mut shared_clients = HashMap::default();
        let opposite = self
            .after
            .household
            .rules()
            .iter()
            .filter(|other| other.action != rule.action);
        let candidates = opposite.filter_map(|other| {
            let name = other.names.name().filter(|name| is_covered(name))?;
            if shared_clients.len() < MAX_TRIED_AUDIENCES {
                shared_clients.entry(&other.audience).or_insert_with(|| {
                    self.clients_of(&other.audience, !lifts)
                        .find(|client| client.is_in(&rule.audience, lifts))
                });
            }
            Some((other, name, (*shared_clients.get(&other.audience)?)?))
        });
        let mut winners = candidates
            .take(MAX_TRIED_NAMES)
            .filter_map(|(other, name, client)| {
                matches!(
                    self.try_query(rule.action, name, client),
                    Err(Obstacle::Decision(_))
                )
                .then_some(other)
            });
        let other = winners.next()?;
        let more = winners.next().map_or("", |_| " So do other names.");
        let (names, effect) = (&other.names, other.action.effect());
        let audience = std::cmp::max_by_key(&rule.audience, &other.audience, |audience| {
            audience.narrowness()
        });
        let cause = format!(
            "{names} stays {effect} for {audience}, because that rule is more specific.{more}"
        );
        Some(Warning::with_remedy(cause, Remedy::ShowBlocking))
    }

    /// Checks that a client's query gets the result of `action` at some listener.
    fn try_query(
        &self,
        action: RuleAction,
        name: &Name,
        client: &TrialClient,
    ) -> Result<Success, Obstacle> {
        let (mut first, blocks) = (None, action == RuleAction::Deny);
        for (block, trace) in self.trace(client, name) {
            let is_blocked = trace.blocked.is_some();
            let obstacle = match path_obstacle(action, name, client, &trace) {
                Some(warning) => Obstacle::Path(warning),
                None if is_blocked == blocks => {
                    let policy = block.and_then(|block| self.service.policy(block));
                    let was_blocked = policy.is_some_and(|policy| {
                        policy.blocks(&self.before, client.identity, &trace.effective_name)
                    });
                    return Ok(if was_blocked == is_blocked {
                        Success::Unchanged
                    } else {
                        Success::Changed
                    });
                }
                None => Obstacle::Decision(BlockExplainQuery {
                    block: block.unwrap_or(usize::MAX),
                    name: name.clone(),
                    qtype: Rtype::A,
                    client: client.identity.address,
                    is_blocked,
                }),
            };
            first.get_or_insert(obstacle);
        }
        Err(first.unwrap_or_else(|| {
            Obstacle::Path(Warning::new("The server has no listener.".to_owned()))
        }))
    }
}

impl SampleName {
    fn of(names: &NamePattern, index: &HouseholdIndex) -> Option<Self> {
        let expression = match names {
            NamePattern::Subdomains(name) | NamePattern::Exact(name) => {
                return Some(Self {
                    name: name.clone(),
                    is_typical: true,
                });
            }
            NamePattern::Service(id) => {
                let name = index.catalog_rules().services.get(id)?.example.clone()?;
                return Some(Self {
                    name,
                    is_typical: true,
                });
            }
            NamePattern::Regex(expression) => expression,
        };
        let syntax = expression.syntax().ok()?;
        Some(Self {
            name: syntax.example(&expression.compile()?)?,
            is_typical: syntax.suffix().is_empty() || syntax.simplified().is_some(),
        })
    }
}

/// Returns why a rule for a name cannot decide about a traced query.
fn path_obstacle(
    action: RuleAction,
    name: &Name,
    client: &TrialClient,
    trace: &QueryTrace,
) -> Option<Warning> {
    let (shown, is_blocked, blocks) = (
        display_name(name),
        trace.blocked.is_some(),
        action == RuleAction::Deny,
    );
    let alias = trace.steps.iter().find(|step| {
        step.plugin != BlockedResponse::PLUGIN
            && matches!(step.outcome, TraceStepOutcome::Chases(_))
    });
    let is_safe_search = trace.plugin == BlockedResponse::PLUGIN;
    let is_forwarded = (trace.preview.is_some() || trace.cached.is_some()) && !trace.is_special;
    if trace.effective_name != *name {
        let target = display_name(&trace.effective_name);
        let cause = format!(
            "{shown} is rewritten to {target} before rules apply. Add the rule for {target} instead."
        );
        (is_blocked != blocks).then(|| Warning::new(cause))
    } else if is_blocked {
        None
    } else if let Some(step) = alias {
        let cause = format!(
            "{shown} is an alias from {}, and rules apply only to forwarded names.",
            step.plugin
        );
        Some(Warning::new(cause))
    } else if !trace.local.aliases.is_empty() && !is_safe_search {
        Some(Warning::new(format!(
            "{shown} is a local alias, and rules apply only to forwarded names."
        )))
    } else if trace.rcode() == Some(Rcode::REFUSED) {
        let cause = format!(
            "The server refuses queries for {shown} from {}.",
            client.identity.address
        );
        Some(Warning::with_remedy(cause, Remedy::Explain))
    } else if is_forwarded || is_safe_search {
        None
    } else {
        let is_own = trace.is_special || trace.plugin.is_empty();
        let source = if is_own {
            "the server itself"
        } else {
            trace.plugin
        };
        Some(Warning::new(format!(
            "{shown} is answered by {source}, and rules apply only to forwarded names."
        )))
    }
}
