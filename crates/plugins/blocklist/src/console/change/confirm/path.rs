//! Finds why a rule has no effect although no setting overrides it: its name is local or rewritten, or
//! its cached answer is blocked.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::discriminant;

use portolan_filtering::index::HouseholdIndex;
use portolan_household::rule::RuleAction;
use portolan_household::{Audience, Moment, Remedy};
use portolan_inspection::text::display_name;
use portolan_proto::{Name, Rcode};
use portolan_server::{BlockedResponse, QueryTrace, TraceStepOutcome};
use tokio::runtime::Handle;

use super::ChangeRequest;
use crate::console::devices::{MAX_TRACED_DEVICES, is_assumed, trace};
use crate::console::explain::describe_block;
use crate::console::findings::{audience_of, join_audiences};
use crate::console::report::Warning;
use crate::effect::{Device, Intent, example_name};
use crate::explanation::BlockExplainQuery;

/// The warning about the devices for which a rule cannot decide.
pub(super) enum Obstacle {
    /// No device's query reaches the settings.
    Unreached(Warning),
    /// The answer is blocked for every device. The rule may still open other names.
    AnswerBlocked(Warning),
    /// The rule decides for other devices or names than those in the warning.
    Partial(Warning),
}

/// The reason why a rule cannot decide about one device's query.
enum Cause {
    /// The query does not reach the settings. Single devices often use another view on purpose, so
    /// this is reported only for whole groups.
    Path(Warning),
    /// The name passes, but an alias or address in its answer does not.
    Answer(BlockExplainQuery),
}

/// Returns why a change of a rule cannot decide about its name for some of the devices. This blocks.
pub(super) fn obstacle(
    request: &ChangeRequest,
    intent: &Intent,
    devices: &[Device],
    index: &HouseholdIndex,
) -> Option<Obstacle> {
    let (Intent::Rule(rule) | Intent::Removal(rule)) = intent else {
        return None;
    };
    let name = &example_name(&rule.names, index)?;
    let view = &request.console.view;
    // An example says nothing about the other names of a service or a regular expression.
    let is_new = matches!(intent, Intent::Rule(_));
    let is_own_name = rule.names.name().is_some();
    let should_pass = is_new == (rule.action == RuleAction::Allow)
        && index.household.is_within_time(rule, Moment::now());
    let cause_in = |device: &Device, (block, trace): (Option<usize>, QueryTrace)| {
        if is_new
            && is_own_name
            && let Some(warning) = obstacle_in(rule.action, name, &trace)
        {
            return Some(Cause::Path(warning));
        }
        let is_answer_blocked = trace.blocked.is_some() && trace.cached.is_some();
        if !should_pass || !is_answer_blocked {
            return None;
        }
        Some(Cause::Answer(BlockExplainQuery {
            block: block?,
            name: trace.effective_name,
            qtype: trace.effective_type,
            client: device.after.address,
            is_blocked: true,
            followed_answer: trace.followed_answer,
        }))
    };
    let causes: Vec<_> = devices
        .iter()
        .take(MAX_TRACED_DEVICES)
        .map(|device| {
            // It is enough if the rule decides at one listener.
            let causes: Option<Vec<_>> = trace(view, device, name)
                .into_iter()
                .map(|trace| cause_in(device, trace))
                .collect();
            (device, causes.into_iter().flatten().next())
        })
        .collect();
    let is_for_all = causes.iter().all(|(_, cause)| cause.is_some());
    let (scope, cause) = if is_for_all {
        (String::new(), causes.first()?.1.as_ref()?)
    } else {
        affected(&causes, &rule.audience, index)?
    };
    Some(match cause {
        Cause::Path(warning) if is_for_all => Obstacle::Unreached(warning.clone()),
        Cause::Path(warning) => Obstacle::Partial(Warning {
            cause: format!("This has no effect{scope}. {}", warning.cause),
            ..*warning
        }),
        Cause::Answer(query) => {
            let reason =
                Handle::current().block_on(describe_block(&request.service, query, view.redact))?;
            let name = display_name(name);
            let warning = Warning::new(format!("{name} stays blocked{scope}. {reason}"));
            if is_for_all && is_own_name {
                Obstacle::AnswerBlocked(warning)
            } else {
                Obstacle::Partial(warning)
            }
        }
    })
}

/// Returns the affected audiences, as in ` for the group kids`, and the first cause.
fn affected<'a>(
    causes: &'a [(&Device, Option<Cause>)],
    audience: &Audience,
    index: &HouseholdIndex,
) -> Option<(String, &'a Cause)> {
    // The effect names the devices whose block has no directive.
    let real = causes
        .iter()
        .filter(|(device, _)| !is_assumed(device) && device.filter.is_some());
    let spared: BTreeSet<_> = real
        .clone()
        .filter(|(_, cause)| cause.is_none())
        .map(|(device, _)| device.group(index))
        .collect();
    let mut named: BTreeMap<_, _> = real
        .filter_map(|(device, cause)| {
            let group = device.group(index);
            let cause = cause.as_ref()?;
            if audience.pattern().is_none() && !spared.contains(&group) {
                Some((Audience::Group(group), cause))
            } else {
                matches!(cause, Cause::Answer(_)).then(|| (audience_of(device), cause))
            }
        })
        .collect();
    let first = *named.values().next()?;
    named.retain(|_, cause| discriminant(*cause) == discriminant(first));
    Some((format!(" for {}", join_audiences(named.keys())), first))
}

/// Returns why a rule for a name cannot decide about a traced query.
fn obstacle_in(action: RuleAction, name: &Name, trace: &QueryTrace) -> Option<Warning> {
    let shown = display_name(name);
    let is_blocked = trace.blocked.is_some();
    let blocks = action == RuleAction::Deny;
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
        let cause = format!("The server refuses their queries for {shown}.");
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
