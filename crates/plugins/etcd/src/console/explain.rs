//! Explains an answer from etcd by the keys that it comes from.

use portolan_inspection::explain::facts::collect::CollectedQueryFacts;
use portolan_inspection::items::AnswerCause;
use portolan_inspection::text::{count, format_timestamp, join_abridged};
use portolan_inspection::{
    ActiveServerBlock, ExplainContext, QueryExplanation, SecondaryAnswerCause,
};
use portolan_proto::Rtype;
use portolan_server::{QueryTrace, TraceStepOutcome};

use crate::directive::PLUGIN;
use crate::{EtcdExplanation, EtcdKey, EtcdStatus, RunningEtcd};

/// The maximum number of keys that the text of an explanation names.
const MAX_NAMED_KEYS: usize = 3;

/// The maximum number of used keys, and of skipped keys, that an explanation lists.
const MAX_LISTED_KEYS: usize = 20;

/// Extends an explanation with the keys of the name, if it is within a zone of `etcd`.
pub(super) fn explain(explanation: &mut QueryExplanation, query: &ExplainContext<'_>) {
    let ExplainContext {
        collected, trace, ..
    } = *query;
    let Some(block) = query.block() else { return };
    // Of several directives, the first one that has the name answers.
    let found = block
        .states
        .get::<RunningEtcd>()
        .filter_map(|etcd| {
            let keys = etcd.explain(&trace.effective_name, trace.effective_type)?;
            Some((etcd, keys))
        })
        .min_by_key(|(_, keys)| !keys.exists);
    let Some((etcd, keys)) = found else {
        return;
    };
    let status = etcd.status();
    if is_decisive(etcd, &keys, block, collected, trace) {
        let (cause, text, remedy) = describe(&keys, &status, trace.effective_type);
        explanation.cause = cause;
        explanation.text = match outage(&status) {
            Some(outage) => format!("{text} {outage}"),
            None => text,
        };
        explanation.remedy = remedy;
        if !keys.used.is_empty()
            && let Some(step) = explanation.steps.iter_mut().find(|it| it.step == PLUGIN)
        {
            step.text = key_lines(&keys.used);
        }
    } else if let Some(text) = outage(&status) {
        explanation
            .near
            .push(note(AnswerCause::EtcdUnreachable, text));
    }
    for key in keys.skipped.iter().take(MAX_LISTED_KEYS) {
        let reason = key.skip_reason.as_deref().unwrap_or_default();
        let text = format!("{} is skipped: {reason}.", key_phrase(key));
        explanation.near.push(note(AnswerCause::EtcdSkipped, text));
    }
}

/// Returns whether the directive's keys, or the lack of them, determine the answer.
fn is_decisive(
    etcd: &RunningEtcd,
    keys: &EtcdExplanation,
    block: &ActiveServerBlock,
    collected: &CollectedQueryFacts,
    trace: &QueryTrace,
) -> bool {
    let name = &trace.effective_name;
    let facts = &collected.facts;
    if !etcd.directive().is_exact {
        let has_answered = trace
            .steps
            .iter()
            .filter(|note| note.plugin == PLUGIN)
            .any(|note| {
                matches!(
                    note.outcome,
                    TraceStepOutcome::Decides | TraceStepOutcome::Chases(_)
                )
            });
        return facts.zone.is_none() && (trace.plugin == PLUGIN || has_answered);
    }
    if facts.zone.is_none() || !facts.local.owners.is_empty() {
        return false;
    }
    // The zone's own records come first.
    let own = block.zones.enclosing(name).and_then(|zone| zone.own);
    let types = [trace.effective_type, Rtype::CNAME];
    let is_own = own.is_some_and(|own| types.iter().any(|it| own.rrset(name, *it).is_some()));
    let is_awaited = etcd.status().revision.is_none() && trace.answers().is_empty();
    is_awaited || !is_own && !keys.used.is_empty()
}

/// Returns the cause, the text and the remedy for an answer that etcd determines.
fn describe(
    keys: &EtcdExplanation,
    status: &EtcdStatus,
    qtype: Rtype,
) -> (AnswerCause, String, Option<String>) {
    let own = &keys.own_key;
    if status.revision.is_none() {
        let text = "The keys have not been read from etcd yet, so the query fails.";
        return (AnswerCause::EtcdUnreachable, text.to_owned(), None);
    }
    if let Some(failure) = keys.failure {
        return (
            AnswerCause::Etcd,
            format!("The query fails, because {failure}."),
            None,
        );
    }
    if !keys.exists {
        let text = format!("etcd has no valid key at or below {own}.");
        let remedy = format!("Write the key {own} to etcd.");
        return (AnswerCause::NotInEtcd, text, Some(remedy));
    }
    let named: Vec<String> = keys.used.iter().map(key_phrase).collect();
    let mut text = match qtype {
        _ if !named.is_empty() => {
            format!(
                "The answer comes from {}.",
                join_abridged(&named, MAX_NAMED_KEYS)
            )
        }
        Rtype::SOA | Rtype::NS => "etcd has these records only at the top of its zones.".to_owned(),
        _ => format!("No key for this name provides {qtype} records."),
    };
    if keys.is_partial {
        text += " The name has more keys than one query examines.";
    }
    let has_subtree = keys.used.iter().any(|key| key.is_from_subtree);
    if has_subtree {
        text += " A name also gets the records of the keys below it.";
    }
    let remedy = "To give each name only its own records, add exact to etcd.";
    (
        AnswerCause::Etcd,
        text,
        has_subtree.then(|| remedy.to_owned()),
    )
}

/// Returns a sentence that says since when the copy has not been updated, if it is not current.
fn outage(status: &EtcdStatus) -> Option<String> {
    let since = format_timestamp(status.failing_since?);
    Some(if status.is_over_limit {
        format!("etcd has had too many keys to copy since {since}.")
    } else {
        format!("etcd has been unreachable since {since}.")
    })
}

fn key_lines(keys: &[EtcdKey]) -> String {
    let mut lines: Vec<String> = keys.iter().take(MAX_LISTED_KEYS).map(key_phrase).collect();
    if keys.len() > MAX_LISTED_KEYS {
        lines.push(format!(
            "and {}",
            count(keys.len() - MAX_LISTED_KEYS, "more key")
        ));
    }
    lines.join("\n")
}

/// Describes a key, as in `/skydns/org/example/web (revision 812, lease 694d of 60 s)`.
fn key_phrase(key: &EtcdKey) -> String {
    let mut details = format!("revision {}", key.revision);
    details.extend(key.lease.map(|id| format!(", lease {id:x}")));
    details.extend(key.lease_seconds.map(|seconds| format!(" of {seconds} s")));
    details.extend(key.is_from_subtree.then_some(", below the name"));
    format!("{} ({details})", key.key)
}

fn note(cause: AnswerCause, text: String) -> SecondaryAnswerCause {
    SecondaryAnswerCause {
        cause,
        text,
        remedy: None,
    }
}
