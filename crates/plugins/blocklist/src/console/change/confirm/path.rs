//! Finds a rule whose name never reaches the settings, because it is local or rewritten.

use portolan_household::Remedy;
use portolan_household::rule::RuleAction;
use portolan_inspection::ServerView;
use portolan_inspection::text::display_name;
use portolan_proto::{Name, Rcode};
use portolan_server::{BlockedResponse, QueryTrace, TraceStepOutcome};

use crate::console::devices::trace;
use crate::console::report::Warning;
use crate::effect::{Device, Intent};

const MAX_TRACED_DEVICES: usize = 32;

/// Returns why a new rule cannot decide about its name for any of the devices, at any listener.
pub(super) fn obstacle(intent: &Intent, devices: &[Device], view: &ServerView) -> Option<Warning> {
    let Intent::Rule(rule) = intent else {
        return None;
    };
    let (name, mut first) = (rule.names.name()?, None);
    for device in devices.iter().take(MAX_TRACED_DEVICES) {
        for (_, trace) in trace(view, device, name) {
            first.get_or_insert(obstacle_in(rule.action, name, &trace)?);
        }
    }
    first
}

/// Returns why a rule for a name cannot decide about a traced query.
fn obstacle_in(action: RuleAction, name: &Name, trace: &QueryTrace) -> Option<Warning> {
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
