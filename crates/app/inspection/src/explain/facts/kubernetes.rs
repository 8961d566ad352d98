//! Collects the facts about Kubernetes objects that are skipped or have lost their addresses.

use portolan_kubernetes::{K8sGateway, KubernetesHandle, SkippedNameReason};
use portolan_proto::Rcode;
use portolan_server::QueryTrace;

use super::{
    ClientQueryOutcome, LocalRecordPresence, QueryFacts, UnservedNameReason, UnservedNameSource,
};
use crate::active::ActiveConfigSnapshot;
use crate::active::block::ActiveServerBlock;
use crate::items::AnswerCause;
use crate::records::owner::owner;
use crate::sources::kubernetes::{errors_of, handles};

/// Adds facts about the Kubernetes objects that match the queried name but produce no record for
/// it.
pub(super) fn add_facts(
    layout: &ActiveConfigSnapshot,
    block: &ActiveServerBlock,
    trace: &QueryTrace,
    facts: &mut QueryFacts,
) {
    let name = &trace.effective_name;
    let mut published = Vec::new();
    for source in &layout.sources {
        let Some(handle) = source.kubernetes() else {
            continue;
        };
        let config = handle.config();
        if !config.covers(name) || !config.publish_only && !block.has_layer(source.layer) {
            continue;
        }
        if !config.publish_only {
            add_held(handle, facts);
            facts.missing.unread.extend(describe_scope(config));
            facts.missing.awaits_kubernetes |=
                handle.awaits(&name.into()) && trace.rcode() == Some(Rcode::SERVFAIL);
            facts.missing.kubernetes = facts
                .missing
                .kubernetes
                .take()
                .or_else(|| errors_of(handle).next());
        }
        for (source, omission) in handle.omissions_for(name) {
            let cause = cause_of(omission.reason);
            let remedy = omission.remedy.into();
            let (list, why) = match omission.reason {
                SkippedNameReason::OnlyPublished
                    if facts.local.known != LocalRecordPresence::Nothing =>
                {
                    continue;
                }
                SkippedNameReason::OnlyPublished => (&mut published, omission.why.into_owned()),
                _ if config.publish_only => (
                    &mut published,
                    format!("it is not published: {}", omission.why),
                ),
                _ => (&mut facts.missing.near_misses, omission.why.into_owned()),
            };
            list.push(UnservedNameSource {
                owner: owner(&source, ""),
                why: UnservedNameReason::LeftOut { cause, why, remedy },
            });
        }
    }
    facts.missing.near_misses.append(&mut published);
}

fn cause_of(reason: SkippedNameReason) -> AnswerCause {
    match reason {
        SkippedNameReason::NoAddress => AnswerCause::NoAddress,
        SkippedNameReason::NotAccepted => AnswerCause::NotAccepted,
        SkippedNameReason::NoListener => AnswerCause::NoListener,
        SkippedNameReason::BadName => AnswerCause::BadName,
        SkippedNameReason::BadTarget => AnswerCause::BadTarget,
        SkippedNameReason::Hidden => AnswerCause::Hidden,
        SkippedNameReason::NotSelected => AnswerCause::NotSelected,
        SkippedNameReason::OnlyPublished => AnswerCause::OnlyPublished,
    }
}

/// Returns whether the configuration has Kubernetes sources and no Docker source.
pub(super) fn replaces_docker(layout: &ActiveConfigSnapshot) -> bool {
    !layout.has_docker() && handles(layout).next().is_some()
}

/// Adds to `facts` the Kubernetes objects in the answer that have lost their addresses, which are
/// served only for a limited time.
fn add_held(handle: &KubernetesHandle, facts: &mut QueryFacts) {
    let mut values = facts.local.aliases.clone();
    if let ClientQueryOutcome::Response {
        values: answered, ..
    } = &facts.result
    {
        values.extend_from_slice(answered);
    }
    for (source, left) in handle.address_holds(&values) {
        let owner = owner(&source, "");
        if facts.local.owners.contains(&owner)
            && facts.local.held.iter().all(|(it, _)| *it != owner)
        {
            facts.local.held.push((owner, left));
        }
    }
}

/// Describes the `resources` and `namespaces` limits of a directive, or returns `None` if it has
/// none.
fn describe_scope(config: &K8sGateway) -> Option<String> {
    let mut limits = Vec::new();
    if let Some(kinds) = &config.resources {
        let kinds: Vec<_> = kinds.iter().map(|it| it.name()).collect();
        limits.push(format!("\"resources {}\"", kinds.join(" ")));
    }
    if !config.namespaces.is_empty() {
        limits.push(format!("\"namespaces {}\"", config.namespaces.join(" ")));
    }
    (!limits.is_empty()).then(|| format!("k8s_gateway lists only {}.", limits.join(" in ")))
}
