//! Explains the effect of block lists, rules and pauses on an answer.

use std::time::Duration;

use portolan_household::rule::{RuleAction, RuleTime};
use portolan_household::{Audience, Schedule};
use portolan_inspection::active::block::format_location;
use portolan_inspection::clients::selection::durable_client;
use portolan_inspection::explain::facts::LocalRecordPresence;
use portolan_inspection::items::{AnswerCause, ExplanationStepResult};
use portolan_inspection::text::age::age;
use portolan_inspection::text::{capitalize, display_name};
use portolan_inspection::{
    BlockingDetails, ExplainContext, QueryExplanation, SecondaryAnswerCause,
};
use portolan_proto::Rcode;
use portolan_runtime::clock::now;
use portolan_server::BlockedResponse;

use crate::BlocklistService;
use crate::console::text::block_command;
use crate::explanation::{BlockExplainQuery, BlockExplanation, MatchedRule};
use crate::problems::CLOCK_IN_DOUBT;

/// The verdict of the `blocklist` directives on a query, described for the user.
struct BlockingFinding {
    cause: AnswerCause,
    title: String,
    text: String,
    remedy: Option<String>,
    /// The text of the `blocklist` step.
    step: String,
    details: BlockingDetails,
}

/// The query that a finding is about.
struct BlockingSubject {
    /// The name that is looked up, after any rewriting.
    name: String,
    /// The word that selects the simulated client in a rule.
    client: String,
    /// Whether the reader may see data about clients.
    is_authorized: bool,
    /// Whether the reader asked about a particular client.
    has_chosen_client: bool,
    redact: fn(&str) -> String,
}

/// Extends an explanation with the rule or pause that affects the query, if there is one.
pub(super) async fn explain(
    service: &BlocklistService,
    explanation: &mut QueryExplanation,
    context: &ExplainContext<'_>,
) {
    let ExplainContext {
        request,
        trace,
        collected,
        is_authorized,
        ..
    } = *context;
    let view = context.view;
    let is_blocked = trace.blocked.is_some();
    let has_reached_forwarding = trace.preview.is_some()
        || trace.cached.is_some()
        || trace.plugin == BlockedResponse::PLUGIN;
    let is_forwarded = has_reached_forwarding
        && !trace.is_special
        && collected.facts.local.known == LocalRecordPresence::Nothing;
    if !is_blocked && !is_forwarded {
        return;
    }
    let Some(block) = trace
        .block
        .as_ref()
        .and_then(|block| collected.layout.block_index(block))
    else {
        return;
    };

    let query = BlockExplainQuery {
        block,
        name: trace.effective_name.clone(),
        qtype: trace.effective_type,
        client: request.client,
        is_blocked,
        followed_answer: trace.followed_answer.clone(),
    };
    let subject = BlockingSubject {
        name: display_name(&query.name),
        client: if is_authorized {
            durable_client(&view.clients.by_address(request.client))
        } else {
            request.client.to_string()
        },
        is_authorized,
        has_chosen_client: context.has_chosen_client,
        redact: view.redact,
    };
    let found = service
        .explain(&query)
        .await
        // The rules or the upstream's answer may have changed since the trace.
        .filter(|found| is_block(found) == is_blocked);
    match (found, &trace.blocked) {
        (Some(found), _) => subject.describe(&found).apply(explanation, is_blocked),
        (None, Some(reason)) => subject.blocked_by(&reason.list).apply(explanation, true),
        (None, None) => {
            let text = if explanation.pending {
                "no rule blocks this name itself for this client\n\
                     a blocked alias or address is only known after resolving:\n\
                     use --resolve, or \"Query them now\" in the console"
            } else {
                "no rule blocks this name for this client"
            };
            set_step(explanation, ExplanationStepResult::Passes, text);
        }
    }
    if is_blocked && service.is_restricted_by_doubt() {
        explanation.text = format!("{} {CLOCK_IN_DOUBT}", explanation.text);
    }
}

/// Says why a query is blocked and what to do, to someone who may change the settings.
pub(super) async fn describe_block(
    service: &BlocklistService,
    query: &BlockExplainQuery,
    redact: fn(&str) -> String,
) -> Option<String> {
    let subject = BlockingSubject {
        name: display_name(&query.name),
        client: query.client.to_string(),
        is_authorized: true,
        has_chosen_client: false,
        redact,
    };
    let finding = subject.describe(&service.explain(query).await.filter(is_block)?);
    let remedy = finding
        .details
        .page_remedy
        .map(|remedy| format!(" {remedy}"));
    Some(finding.text + &remedy.unwrap_or_default())
}

fn is_block(found: &BlockExplanation) -> bool {
    !matches!(
        found,
        BlockExplanation::Allowed { .. }
            | BlockExplanation::Paused { .. }
            | BlockExplanation::SafeSearch { .. }
            | BlockExplanation::Unfiltered { .. }
    )
}

impl BlockingFinding {
    fn apply(self, explanation: &mut QueryExplanation, is_blocked: bool) {
        let decides = is_blocked || self.cause == AnswerCause::SafeSearch;
        let result = if decides {
            ExplanationStepResult::Decides
        } else {
            ExplanationStepResult::Passes
        };
        set_step(explanation, result, &self.step);
        explanation.blocking = Some(self.details);
        if decides {
            explanation.text = self.text;
        } else if is_ordinary_answer(explanation) {
            explanation.text = format!("{} {} {}", self.text, explanation.title, explanation.text);
        } else {
            // The user is looking for the cause of a failure, which lies elsewhere.
            explanation.near.push(SecondaryAnswerCause {
                cause: self.cause,
                text: self.text,
                remedy: self.remedy,
            });
            return;
        }
        if matches!(self.cause, AnswerCause::Blocked | AnswerCause::Offline) {
            let later = explanation
                .steps
                .iter_mut()
                .skip_while(|step| step.step != BlockedResponse::PLUGIN)
                .skip(1);
            for step in later {
                step.result = ExplanationStepResult::NotReached;
                step.text = "not reached".to_owned();
            }
        }
        if let Some(details) = &mut explanation.blocking {
            details.page_remedy.get_or_insert_default();
        }
        explanation.cause = self.cause;
        explanation.title = self.title;
        explanation.remedy = self.remedy;
    }
}

/// Returns whether a query was forwarded or answered from the cache, and did not fail.
fn is_ordinary_answer(explanation: &QueryExplanation) -> bool {
    if !matches!(
        explanation.cause,
        AnswerCause::Forwarded
            | AnswerCause::Cached
            | AnswerCause::Denied
            | AnswerCause::NotBlocked
    ) {
        return false;
    }
    explanation.rcode.is_none()
        || explanation.has_rcode(Rcode::NOERROR)
        || explanation.has_rcode(Rcode::NXDOMAIN)
}

fn set_step(explanation: &mut QueryExplanation, result: ExplanationStepResult, text: &str) {
    let own = explanation
        .steps
        .iter_mut()
        .find(|step| step.step == BlockedResponse::PLUGIN);
    if let Some(step) = own {
        step.result = result;
        step.text = text.to_owned();
    }
}

impl BlockingSubject {
    fn describe(&self, found: &BlockExplanation) -> BlockingFinding {
        let name = &self.name;
        match found {
            BlockExplanation::Blocked(rule) => self.blocked(AnswerCause::Blocked, "", rule, None),
            BlockExplanation::BlockedAlias { target, rule } => {
                let target = display_name(target);
                let intro = format!("{name} is an alias of {target}. ");
                self.blocked(AnswerCause::BlockedAlias, &intro, rule, Some(target))
            }
            BlockExplanation::BlockedAddress { address, rule } => {
                let intro = format!("The answer contains the address {address}. ");
                self.blocked(
                    AnswerCause::BlockedAddress,
                    &intro,
                    rule,
                    Some(address.to_string()),
                )
            }
            BlockExplanation::Allowed { rule, overridden } => BlockingFinding {
                cause: AnswerCause::Allowed,
                title: format!("{name} is allowed."),
                text: self.sentence(rule, "allows it") + &self.otherwise(overridden.as_ref()),
                remedy: None,
                step: format!("allowed by {}", self.phrase(rule)),
                details: self.details(Some(rule)),
            },
            BlockExplanation::Offline {
                audience,
                remaining,
            } => self.offline(audience, *remaining),
            BlockExplanation::SafeSearch { group, target } => {
                let group = self.clients(&Audience::Group(*group));
                let target = display_name(target);
                BlockingFinding {
                    cause: AnswerCause::SafeSearch,
                    title: format!("{name} is an alias of {target}."),
                    text: format!("Safe search is on for {group}."),
                    remedy: None,
                    step: format!("safe search answers with {target}"),
                    details: BlockingDetails::default(),
                }
            }
            BlockExplanation::Unfiltered { group } => BlockingFinding {
                cause: AnswerCause::Allowed,
                title: format!("{name} is not filtered."),
                text: format!(
                    "Filtering is off for {}.",
                    self.clients(&Audience::Group(*group))
                ),
                remedy: None,
                step: "no list applies to this client".to_owned(),
                details: BlockingDetails::default(),
            },
            BlockExplanation::Paused {
                audience,
                remaining,
                overridden,
            } => {
                let clients = self.clients(audience);
                let left = age(*remaining);
                let resume = block_command(
                    "resume",
                    None,
                    if self.is_authorized {
                        audience
                    } else {
                        &Audience::All
                    },
                );
                BlockingFinding {
                    cause: AnswerCause::Paused,
                    title: format!("{name} is not blocked during the pause."),
                    text: format!(
                        "Blocking is paused for {clients} for another {left}.{}",
                        self.otherwise(overridden.as_ref())
                    ),
                    remedy: Some(format!("To end the pause now, run {resume}")),
                    step: format!("paused for another {left}"),
                    details: self.details(overridden.as_ref()),
                }
            }
        }
    }

    fn offline(&self, audience: &Audience, remaining: Option<Duration>) -> BlockingFinding {
        let name = &self.name;
        let clients = self.clients(audience);
        let time = remaining
            .map(|time| format!(" for another {}", age(time)))
            .unwrap_or_default();
        let allow = block_command("allow", Some(name), audience);
        let online = match audience {
            Audience::Group(group) => format!("portolan group online {group}"),
            _ => format!("portolan client online {audience}"),
        };
        BlockingFinding {
            cause: AnswerCause::Offline,
            title: format!("{name} is blocked."),
            text: match audience.pattern() {
                Some(client) if self.is_authorized => {
                    format!("The client {client} is offline{time}.")
                }
                _ => format!("{} is offline{time}.", capitalize(&clients)),
            },
            remedy: self
                .is_authorized
                .then(|| format!("Run {online}, or for this name only, {allow}")),
            step: format!("{clients} is offline"),
            details: BlockingDetails::default(),
        }
    }

    /// Describes a block. `target` is the alias or address that the rule matches, if it does not
    /// match the name itself.
    fn blocked(
        &self,
        cause: AnswerCause,
        intro: &str,
        rule: &MatchedRule,
        target: Option<String>,
    ) -> BlockingFinding {
        let (verb, step) = match &target {
            Some(target) => ("blocks that", format!("{target} in the answer is blocked")),
            None => ("blocks it", "blocked".to_owned()),
        };
        let can_allow = !matches!(
            rule,
            MatchedRule::RebindProtection { .. } | MatchedRule::FilteringUpstream
        );
        BlockingFinding {
            cause,
            title: format!("{} is blocked.", self.name),
            text: format!("{intro}{}", self.sentence(rule, verb)),
            remedy: Some(self.remedy(rule)),
            step: format!("{step} by {}", self.phrase(rule)),
            details: BlockingDetails {
                target,
                allow_name: can_allow.then(|| self.name.clone()),
                allow_client: can_allow.then(|| self.client.clone()),
                page_remedy: match rule {
                    MatchedRule::Configured { position, .. } => Some(format!(
                        "Remove the name from {}.",
                        format_location(position)
                    )),
                    _ => (!can_allow).then(|| self.remedy(rule)),
                },
                ..self.details(Some(rule))
            },
        }
    }

    /// Describes a block of which only the list is known.
    fn blocked_by(&self, list: &str) -> BlockingFinding {
        let rule = MatchedRule::List {
            name: list.to_owned(),
            line: None,
        };
        self.blocked(AnswerCause::Blocked, "", &rule, None)
    }

    fn remedy(&self, rule: &MatchedRule) -> String {
        let name = &self.name;
        let own = self.client.parse().map_or(Audience::All, Audience::Clients);
        let allow = |audience| block_command("allow", Some(name), audience);
        let commands = if self.has_chosen_client {
            format!(
                "{} for this client only, or {} for all clients",
                allow(&own),
                allow(&Audience::All)
            )
        } else {
            allow(&Audience::All)
        };
        match rule {
            MatchedRule::List { .. } => format!("Run {commands}"),
            MatchedRule::Configured { position, .. } => format!(
                "Remove the name from {}, or run {commands}",
                format_location(position)
            ),
            MatchedRule::Runtime(rule) if rule.audience == Audience::All || self.is_authorized => {
                let forget = block_command("forget", Some(&rule.names.to_string()), &rule.audience);
                format!("Run {forget}")
            }
            MatchedRule::Runtime(_) => format!("Run {}", allow(&own)),
            MatchedRule::RebindProtection { position } => format!(
                "If you trust {name}, add it to rebind_protection ({}).",
                format_location(position)
            ),
            MatchedRule::FilteringUpstream => {
                "Allow the name in the upstream's settings, or use another upstream.".to_owned()
            }
        }
    }

    /// Returns a sentence such as `Line 3 of ads.txt blocks it: "||example.org^".`
    fn sentence(&self, rule: &MatchedRule, verb: &str) -> String {
        let subject = match rule {
            // The name of a directive keeps its spelling.
            MatchedRule::RebindProtection { .. } => self.phrase(rule),
            _ => capitalize(&self.phrase(rule)),
        };
        match self.details(Some(rule)).rule {
            Some(text) => format!("{subject} {verb}: \"{text}\"."),
            None => format!("{subject} {verb}."),
        }
    }

    /// Returns a sentence about the rule that would apply otherwise, with a leading space.
    fn otherwise(&self, overridden: Option<&MatchedRule>) -> String {
        overridden
            .map(|rule| self.sentence(rule, "would otherwise block the name"))
            .map(|text| format!(" {text}"))
            .unwrap_or_default()
    }

    fn phrase(&self, rule: &MatchedRule) -> String {
        match rule {
            MatchedRule::List { name, line, .. } => match line {
                Some(line) => format!("line {} of {}", line.number, (self.redact)(name)),
                None => format!("a rule in {}", (self.redact)(name)),
            },
            MatchedRule::Configured { name, position } => {
                let name = display_name(name);
                let location = format_location(position);
                format!("the rule for {name} at {location}")
            }
            MatchedRule::Runtime(rule) => {
                let kind = match rule.action {
                    RuleAction::Allow => "an allow rule",
                    RuleAction::Deny => "a deny rule",
                };
                let time = match &rule.time {
                    RuleTime::Lasting => String::new(),
                    RuleTime::Weekly(schedules) => format!(" ({})", Schedule::join(schedules)),
                    RuleTime::Until(end) => format!(
                        " (for another {})",
                        age(end.saturating_duration_since(now()))
                    ),
                };
                format!(
                    "{kind} for {} and {}{time}",
                    rule.names,
                    self.clients(&rule.audience)
                )
            }
            MatchedRule::RebindProtection { position } => {
                format!("rebind_protection ({})", format_location(position))
            }
            MatchedRule::FilteringUpstream => "the upstream's own filter".to_owned(),
        }
    }

    fn clients(&self, audience: &Audience) -> String {
        match audience {
            Audience::Group(_) if !self.is_authorized => "this client's group".to_owned(),
            Audience::Clients(_) if !self.is_authorized => "this client".to_owned(),
            _ => audience.to_string(),
        }
    }

    fn details(&self, rule: Option<&MatchedRule>) -> BlockingDetails {
        let Some(MatchedRule::List { name, line, .. }) = rule else {
            return BlockingDetails::default();
        };
        BlockingDetails {
            list: Some((self.redact)(name)),
            line: line.as_ref().map(|line| line.number),
            rule: line.as_ref().map(|line| line.text.clone()),
            ..BlockingDetails::default()
        }
    }
}
