//! Reads the problem registry for `status` and `explain`.

use portolan_namespace::is_in_public_domain;
use portolan_problems::{ActiveProblem, Severity};
use portolan_proto::Name;
use portolan_server::QueryTrace;
use serde::{Deserialize, Serialize};

use crate::active::directive::DirectiveKind;
use crate::explain::facts::collect::CollectedQueryFacts;
use crate::items::problem::ServerProblemItem;
use crate::items::{AnswerCause, ExplanationStep, ExplanationStepResult};
use crate::text::format_timestamp;

/// A problem with the sentences that only authorized users see.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DetailedProblem {
    /// The problem as a visitor may see it.
    #[serde(flatten)]
    pub item: ServerProblemItem,
    /// The text that only authorized readers get.
    pub private_text: String,
}

/// Returns the current problems of this server, worst first.
pub fn own(redact: fn(&str) -> String) -> Vec<DetailedProblem> {
    let active = portolan_problems::active().into_iter();
    active
        .map(|active| DetailedProblem::new(active, redact))
        .collect()
}

impl DetailedProblem {
    /// Converts a problem of the registry, with `redact` applied to its texts.
    pub fn new(active: ActiveProblem, redact: fn(&str) -> String) -> Self {
        Self {
            private_text: redact(&active.problem.private_detail),
            item: problem_item(active, redact),
        }
    }

    /// Returns the problem, with its private text if the reader is authorized.
    pub fn into_item(mut self, is_authorized: bool) -> ServerProblemItem {
        if is_authorized && !self.private_text.is_empty() {
            self.item.text = format!("{} {}", self.item.text, self.private_text);
        }
        self.item
    }
}

/// Returns the current problems that can affect a query for `qname`, given the directives that it
/// passes through and the `cause` of its answer.
pub(crate) fn affecting(
    collected: &CollectedQueryFacts,
    qname: &Name,
    trace: &QueryTrace,
    steps: &[ExplanationStep],
    cause: &AnswerCause,
    redact: fn(&str) -> String,
) -> Vec<ServerProblemItem> {
    let mut names = vec![qname, &trace.effective_name];
    names.extend(&trace.local.aliases);
    let mut reached: Vec<&str> = steps
        .iter()
        .filter(|step| {
            !matches!(
                step.result,
                ExplanationStepResult::Skipped | ExplanationStepResult::NotReached
            )
        })
        .map(|step| &*step.step)
        .collect();
    if trace.is_special {
        reached.retain(|step| DirectiveKind::from_name(step) != DirectiveKind::Forward);
    }
    // Upstreams also resolve the target of a local alias, and cause the failures that are cached.
    if trace.preview.is_some() || trace.cached.as_ref().is_some_and(|entry| entry.is_failure) {
        reached.push("forward");
    }
    // `loadbalance` is not a step, but it orders the addresses of every answer.
    let block = trace
        .block
        .as_ref()
        .and_then(|block| collected.layout.block(block));
    if block.is_some_and(|block| block.directive_location("loadbalance").is_some()) {
        reached.push("loadbalance");
    }
    if let Some(block) = block
        && is_public(qname, cause, collected)
    {
        reached.retain(|step| block.layers.iter().all(|layer| layer.source.name != *step));
    }
    let mut related: Vec<_> = portolan_problems::active()
        .into_iter()
        .filter(|active| !active.problem.is_duplicate && affects(&active.problem, &names, &reached))
        .map(|active| problem_item(active, redact))
        .collect();
    related.sort_by_key(ServerProblemItem::rank);
    ServerProblemItem::abridged(related)
}

/// Returns whether nothing suggests that a local source should have a name.
fn is_public(name: &Name, cause: &AnswerCause, collected: &CollectedQueryFacts) -> bool {
    let is_domain = name.label_count() == 2;
    if !is_in_public_domain(name.labels()) {
        return false;
    }
    if !is_domain && collected.facts.missing.has_siblings {
        return false;
    }
    match cause {
        AnswerCause::Failed | AnswerCause::NoUpstream => true,
        // A source that has never loaded gives no siblings, and may have `nas.example.org`.
        AnswerCause::Forwarded | AnswerCause::Cached => {
            is_domain || name.labels().next() == Some(b"www")
        }
        _ => false,
    }
}

/// Returns whether a problem can affect a query that involves `names` and the `reached` directives.
fn affects(problem: &portolan_problems::Problem, names: &[&Name], reached: &[&str]) -> bool {
    let is_reached = problem.plugin.is_some_and(|it| reached.contains(&it));
    let Some(zone) = &problem.zone else {
        // A notice is about one item, which is unrelated to most names.
        return is_reached && problem.kind.severity <= Severity::Warning;
    };
    let zone = format!("{}.", zone.trim_prefix("*.")).parse::<Name>();
    let is_within = zone.is_ok_and(|zone| names.iter().any(|name| name.is_within(&zone)));
    let uses_upstreams = problem
        .plugin
        .is_some_and(|name| DirectiveKind::from_name(name).uses_upstreams());
    // Directives such as `publish` and `transfer` are never a step. A source of names matters also
    // where it is not reached, because the problem may be the reason for that.
    is_within && (is_reached || !uses_upstreams)
}

/// Converts a problem of the registry, without its private text.
pub fn problem_item(
    ActiveProblem { problem, since }: ActiveProblem,
    redact: fn(&str) -> String,
) -> ServerProblemItem {
    ServerProblemItem {
        code: problem.kind.code.to_owned(),
        severity: problem.kind.severity.as_str().to_owned(),
        subject: redact(&problem.subject),
        title: redact(&problem.title),
        text: redact(&problem.detail),
        remedy: redact(&problem.remedy),
        since: format_timestamp(since),
        duplicate: problem.is_duplicate,
        ..ServerProblemItem::default()
    }
}

#[cfg(test)]
mod tests {
    use portolan_problems::{Problem, ProblemKind};

    use super::*;

    const KIND: ProblemKind = ProblemKind {
        severity: Severity::Warning,
        code: "test",
    };

    #[test]
    fn a_problem_is_related_by_its_directive_or_by_its_zone() {
        let name: Name = "a.example.org".parse().unwrap();
        for (plugin, zone, expected) in [
            ("hosts", None, true),
            ("forward", None, false),
            ("forward", Some("example.org"), false),
            ("publish", None, false),
            ("publish", Some("a.example.org"), true),
            ("transfer", Some("."), true),
            ("pool", Some("*.example.org"), true),
            ("hosts", Some("example.net"), false),
        ] {
            let mut problem = Problem::new(KIND, "", "").with_plugin(plugin);
            if let Some(zone) = zone {
                problem = problem.with_zone(&zone);
            }
            let found = affects(&problem, &[&name], &["hosts"]);
            assert_eq!(found, expected, "{plugin} {zone:?}");
        }
    }
}
