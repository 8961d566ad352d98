//! The Kubernetes part of the console: unreachable clusters and skipped objects.

use std::sync::Arc;

use portolan_console::ClientResult;
use portolan_console::KubernetesFailure;
use portolan_console::LocalData;
use portolan_console::NearMiss;
use portolan_console::NearMissReason;
use portolan_console::QueryFacts;
use portolan_console::SourceItem;
use portolan_kubernetes::KubernetesConfig;
use portolan_kubernetes::KubernetesHandle;
use portolan_kubernetes::KubernetesSourceError;
use portolan_kubernetes::OmissionReason;
use portolan_proto::Rcode;
use portolan_server::QueryTrace;
use portolan_table::NameCounts;
use portolan_table::SourceGroup;

use super::owner::owner;
use crate::active_config::ActiveBlock;
use crate::active_config::ConfigLayout;

/// Adds facts about the Kubernetes objects that match the queried name but produce no record for
/// it.
pub(super) fn add_facts(
    layout: &ConfigLayout,
    block: &ActiveBlock,
    trace: &QueryTrace,
    facts: &mut QueryFacts,
) {
    let (name, mut published) = (&trace.effective_name, Vec::new());
    for source in &layout.sources {
        let Some(handle) = source.inspector.kubernetes() else {
            continue;
        };
        let config = handle.config();
        if !config.covers(name) || !config.publish_only && !block.has_layer(source.layer) {
            continue;
        }
        if !config.publish_only {
            add_held(handle, facts);
            facts.unread.extend(describe_scope(config));
            facts.awaits_kubernetes |=
                handle.awaits(&name.into()) && trace.rcode() == Some(Rcode::SERVFAIL);
            facts.kubernetes = facts.kubernetes.take().or_else(|| errors_of(handle).next());
        }
        for (source, omission) in handle.omissions_for(name) {
            let (cause, remedy) = (omission.reason.label(), omission.remedy);
            let (list, why) = match omission.reason {
                OmissionReason::OnlyPublished if facts.known != LocalData::Nothing => continue,
                OmissionReason::OnlyPublished => (&mut published, omission.why.into_owned()),
                _ if config.publish_only => (
                    &mut published,
                    format!("it is not published: {}", omission.why),
                ),
                _ => (&mut facts.near_misses, omission.why.into_owned()),
            };
            list.push(NearMiss {
                owner: owner(&source, ""),
                why: NearMissReason::LeftOut { cause, why, remedy },
            });
        }
    }
    facts.near_misses.append(&mut published);
}

/// Returns whether the configuration has Kubernetes sources and no Docker source.
pub(super) fn replaces_docker(layout: &ConfigLayout) -> bool {
    !layout.has_docker() && handles(layout).next().is_some()
}

/// Returns the errors that prevent watching the Kubernetes clusters, without duplicates.
fn source_errors(layout: &ConfigLayout) -> Vec<KubernetesFailure> {
    let mut all: Vec<KubernetesFailure> = Vec::new();
    for error in handles(layout).flat_map(|it| errors_of(it)) {
        if !all
            .iter()
            .any(|it| it.cluster == error.cluster && it.forbidden == error.forbidden)
        {
            all.push(error);
        }
    }
    all
}

/// Returns a source list entry for each Kubernetes cluster.
pub(super) fn sources(layout: &ConfigLayout, name_counts: &NameCounts) -> Vec<SourceItem> {
    let (errors, mut items) = (source_errors(layout), Vec::<SourceItem>::new());
    for cluster in handles(layout).map(|it| it.cluster()) {
        if items.iter().any(|it| *it.name == **cluster) {
            continue;
        }
        let error = errors.iter().find(|it| *it.cluster == **cluster);
        let (state, problem) = match error.map(|it| it.forbidden) {
            None => ("connected", None),
            Some(Some(kind)) => ("connected", Some(format!("forbids listing {kind}"))),
            Some(None) => ("away", Some("does not answer".to_owned())),
        };
        let names = name_counts
            .origins
            .get(&SourceGroup::Kubernetes(Arc::clone(cluster)));
        items.push(SourceItem {
            kind: "kubernetes".to_owned(),
            name: cluster.to_string(),
            state: state.to_owned(),
            names: names.copied().unwrap_or(0),
            since: None,
            problem,
        });
    }
    items
}

/// Records which owners of the answer have lost their addresses, so that the answer is only held
/// temporarily.
fn add_held(handle: &KubernetesHandle, facts: &mut QueryFacts) {
    let mut values = facts.aliases.clone();
    if let ClientResult::Response {
        values: answered, ..
    } = &facts.result
    {
        values.extend_from_slice(answered);
    }
    for (source, left) in handle.address_holds(&values) {
        let owner = owner(&source, "");
        if facts.owners.contains(&owner) && facts.held.iter().all(|(it, _)| *it != owner) {
            facts.held.push((owner, left));
        }
    }
}

/// Describes the `resources` and `namespaces` limits of a directive, or returns `None` if it has
/// none.
fn describe_scope(config: &KubernetesConfig) -> Option<String> {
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

/// Returns the source handles of all `k8s_gateway` directives.
fn handles(layout: &ConfigLayout) -> impl Iterator<Item = &Arc<KubernetesHandle>> {
    layout
        .sources
        .iter()
        .filter_map(|it| it.inspector.kubernetes())
}

/// Returns the errors that prevent one source from watching its cluster.
fn errors_of(handle: &KubernetesHandle) -> impl Iterator<Item = KubernetesFailure> {
    handle.errors().into_iter().map(|source_error| {
        let (forbidden, detail) = match source_error {
            KubernetesSourceError::Unreachable(error, hint) => {
                (None, format!("{hint} ({error:.160})"))
            }
            KubernetesSourceError::Forbidden(kind) => (Some(kind.name()), kind.rule()),
        };
        KubernetesFailure {
            cluster: handle.cluster().to_string(),
            forbidden,
            detail,
        }
    })
}
