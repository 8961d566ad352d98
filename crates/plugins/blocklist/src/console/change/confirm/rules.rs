//! Confirms that a rule was added or removed, by comparing the decisions before and after.

use foldhash::HashMap;
use portolan_console::text::display_name;
use portolan_household::rule::{NamePattern, Rule, RuleAction};
use portolan_household::{Audience, Remedy};
use portolan_proto::{Name, Rcode, Rtype};
use portolan_server::{BlockedResponse, QueryTrace, TraceStepOutcome};

use super::{Effect, MAX_TRIED_CLIENTS, Trial, TrialClient, named};
use crate::console::change::{ChangeRequest, ChangeResult};
use crate::console::explain::BlockingSubject;
use crate::console::report::Warning;
use crate::explanation::{BlockExplainQuery, BlockExplanation};
use crate::subject::CheckedName;

/// The decisions about one name for the parts of a rule's audience.
#[derive(Default)]
struct Comparison {
    /// The number of parts that get what the rule asks for only since the change.
    changed: usize,
    /// The parts that got it before too.
    unchanged: Vec<Audience>,
    /// The parts that do not get it.
    failed: Vec<(Audience, Obstacle)>,
}

/// The reason why a query does not get what a rule asks for.
enum Obstacle {
    /// The query does not reach the rules, or reaches them under another name.
    Path(Warning),
    /// The decision about this query is another one.
    Decision(BlockExplainQuery),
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
                None => Ok((trial.compare(&tried), trial.longer_exception(&tried))),
            }
        });
        let (comparison, exception) = match examined.await? {
            Ok(found) => found,
            Err(warning) => return Ok(Effect::void(warning)),
        };
        let top_level = rule.names.name().filter(|name| name.label_count() == 1).map(|name| {
            let name = display_name(name);
            Warning::new(format!("{name} is a top-level domain. For a site, write its whole name, such as {name}.com."))
        });
        let is_void = comparison.is_void();
        let failure = match comparison.failed.first() {
            Some((_, obstacle)) if is_void => Some(self.describe(obstacle, rule).await),
            _ => self.describe_failures(&comparison, rule).await,
        };
        let scope = comparison.scope(&comparison.unchanged);
        // One example says nothing about the other names of a regular expression.
        let note = match (
            rule.names
                .name()
                .filter(|_| !comparison.unchanged.is_empty()),
            rule.action,
        ) {
            (None, _) => String::new(),
            (Some(_), RuleAction::Deny) => format!(" {} was already blocked{scope}.", rule.names),
            (Some(_), RuleAction::Allow) => {
                format!(" {} itself was not blocked before{scope}.", rule.names)
            }
        };
        Ok(Effect {
            is_void,
            note,
            warning: failure.or(exception).or(top_level),
        })
    }

    /// Finds the clients for which the removal of a rule changes nothing.
    pub(in crate::console::change) async fn confirm_removal(
        &self,
        removed: &Rule,
    ) -> ChangeResult<Effect> {
        let wanted = Rule {
            action: removed.action.opposite(),
            ..removed.clone()
        };
        let tried = wanted.clone();
        let mut comparison = self
            .confirm(removed.audience.pattern(), move |trial| {
                trial.compare(&tried)
            })
            .await?;
        comparison
            .failed
            .retain(|(_, obstacle)| matches!(obstacle, Obstacle::Decision(_)));
        let mut effect = Effect::default();
        if removed.action == RuleAction::Deny {
            effect.warning = self.describe_failures(&comparison, &wanted).await;
        } else if removed.names.name().is_some() && !comparison.failed.is_empty() {
            let scope = comparison.scope(comparison.failed.iter().map(|(audience, _)| audience));
            effect.note = format!(" {} itself is still not blocked{scope}.", removed.names);
        }
        Ok(effect)
    }

    /// Names the audiences that do not get what a rule asks for, with the reason for the first.
    async fn describe_failures(&self, comparison: &Comparison, rule: &Rule) -> Option<Warning> {
        let reason = self.describe(&comparison.failed.first()?.1, rule).await;
        let scope = comparison.scope(comparison.failed.iter().map(|(audience, _)| audience));
        let cause = format!(
            "{} stays {}{scope}. {}",
            rule.names,
            rule.action.opposite().effect(),
            reason.cause
        );
        Some(Warning { cause, ..reason })
    }

    async fn describe(&self, obstacle: &Obstacle, rule: &Rule) -> Warning {
        let query = match obstacle {
            Obstacle::Path(warning) => return warning.clone(),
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
            BlockExplanation::Offline { group, .. } => Some(Remedy::AllowForGroup(group)),
            _ => None,
        };
        Warning {
            cause: subject.describe(&found).text,
            remedy,
        }
    }
}

impl Comparison {
    fn is_void(&self) -> bool {
        !self.failed.is_empty() && self.changed == 0 && self.unchanged.is_empty()
    }

    /// Returns the words that limit a sentence to some parts, with a leading space, unless they are all.
    fn scope<'a>(&self, parts: impl IntoIterator<Item = &'a Audience>) -> String {
        let parts = Vec::from_iter(parts);
        match parts.len() == self.changed + self.unchanged.len() + self.failed.len() {
            true => String::new(),
            false => format!(" for {}", named(parts)),
        }
    }
}

impl Trial {
    /// Tries a name of a rule for each group in its audience, and for the clients that have rules or
    /// pauses of their own.
    fn compare(&self, rule: &Rule) -> Comparison {
        let mut comparison = Comparison::default();
        let Some(name) = sample_name(&rule.names) else {
            return comparison;
        };
        let lifts = rule.action == RuleAction::Allow;
        let special = self.special_audiences(rule, &name);
        let is_special = |client: &TrialClient| {
            special
                .iter()
                .any(|audience| client.is_in(audience, !lifts))
        };
        let ordinary = self.parts_of(&rule.audience);
        let parts = ordinary
            .iter()
            .map(|part| (part, true))
            .chain(special.iter().map(|part| (*part, false)));
        for (part, is_ordinary) in parts {
            let clients = self.clients_of(part, lifts == is_ordinary);
            let clients = clients.filter(|client| {
                client.is_in(&rule.audience, lifts) && !(is_ordinary && is_special(client))
            });
            let mut results = clients
                .take(MAX_TRIED_CLIENTS)
                .map(|client| self.try_query(rule.action, &name, client));
            let first = results.next();
            match first
                .map(|first| first.or_else(|obstacle| results.find_map(Result::ok).ok_or(obstacle)))
            {
                Some(Ok(true)) => comparison.changed += 1,
                Some(Ok(false)) => comparison.unchanged.push(part.clone()),
                // The example for a regular expression may happen to be a local name.
                Some(Err(Obstacle::Path(_))) if rule.names.name().is_none() => {}
                Some(Err(obstacle)) => comparison.failed.push((part.clone(), obstacle)),
                None => {}
            }
        }
        comparison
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
        audiences.truncate(MAX_TRIED_AUDIENCES);
        audiences.sort_unstable();
        audiences.dedup();
        audiences
    }

    /// Names an opposite rule that wins for some of the longer names that a rule matches.
    fn longer_exception(&self, rule: &Rule) -> Option<Warning> {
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
        let (other, ..) = candidates.take(MAX_TRIED_NAMES).find(|(_, name, client)| {
            matches!(
                self.try_query(rule.action, name, client),
                Err(Obstacle::Decision(_))
            )
        })?;
        let (names, effect) = (&other.names, other.action.effect());
        let audience = std::cmp::max_by_key(&rule.audience, &other.audience, |audience| {
            audience.narrowness()
        });
        let cause =
            format!("{names} stays {effect} for {audience}, because that rule is more specific.");
        Some(Warning::with_remedy(cause, Remedy::ShowBlocking))
    }

    /// Checks that a client's query gets the result of `action` at some listener, and returns whether
    /// it got another one before the change.
    fn try_query(
        &self,
        action: RuleAction,
        name: &Name,
        client: &TrialClient,
    ) -> Result<bool, Obstacle> {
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
                    return Ok(was_blocked != is_blocked);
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
        first.map_or(Ok(true), Err)
    }
}

/// Returns the name with which a rule is tried.
fn sample_name(names: &NamePattern) -> Option<Name> {
    match names {
        NamePattern::Subdomains(name) | NamePattern::Exact(name) => Some(name.clone()),
        NamePattern::Regex(expression) => expression.syntax().ok()?.example(&expression.compile()?),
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
    } else if trace.rcode() == Some(Rcode::REFUSED) {
        let cause = format!(
            "The server refuses queries for {shown} from {}.",
            client.identity.address
        );
        Some(Warning::with_remedy(cause, Remedy::Explain))
    } else if is_forwarded || trace.plugin == BlockedResponse::PLUGIN {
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
