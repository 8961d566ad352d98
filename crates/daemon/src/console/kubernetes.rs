//! What people are told of Kubernetes: clusters that are away, objects that are left out.

use std::sync::Arc;

use portolan_console::{Facts, Heard, Known, KubernetesTrouble, SourceItem, Suspect, Suspicion};
use portolan_kubernetes::{Config, Handle, Reason, Trouble};
use portolan_proto::Rcode;
use portolan_server::Trace;
use portolan_table::{Census, Origin};

use super::owner::owner;
use crate::at_work::{BlockAtWork, Layout};

/// Adds the objects that have the name of a question and give it no record.
pub(super) fn add_facts(layout: &Layout, block: &BlockAtWork, trace: &Trace, facts: &mut Facts) {
    let (name, mut published) = (&trace.asked, Vec::new());
    for source in &layout.sources {
        let Some(handle) = source.tellers.kubernetes() else {
            continue;
        };
        let config = handle.config();
        if !config.covers(name) || !config.publish_only && !block.has(source.layer) {
            continue;
        }
        if !config.publish_only {
            add_held(handle, facts);
            facts.unread.extend(scope(config));
            facts.awaits_kubernetes |=
                handle.awaits(&name.into()) && trace.rcode() == Some(Rcode::SERVFAIL);
            facts.kubernetes = facts
                .kubernetes
                .take()
                .or_else(|| troubles_of(handle).next());
        }
        for (source, omission) in handle.about(name) {
            let (cause, remedy) = (omission.reason.label(), omission.remedy);
            let (list, why) = match omission.reason {
                Reason::OnlyPublished if facts.known != Known::Nothing => continue,
                Reason::OnlyPublished => (&mut published, omission.why.into_owned()),
                _ if config.publish_only => (
                    &mut published,
                    format!("it is not published: {}", omission.why),
                ),
                _ => (&mut facts.suspects, omission.why.into_owned()),
            };
            list.push(Suspect {
                owner: owner(&source, ""),
                why: Suspicion::LeftOut { cause, why, remedy },
            });
        }
    }
    facts.suspects.append(&mut published);
}

/// Whether names come from Kubernetes, and from no engine.
pub(super) fn replaces_docker(layout: &Layout) -> bool {
    !layout.has_docker() && handles(layout).next().is_some()
}

/// What keeps clusters from being followed, each once.
fn troubles(layout: &Layout) -> Vec<KubernetesTrouble> {
    let mut all: Vec<KubernetesTrouble> = Vec::new();
    for trouble in handles(layout).flat_map(|it| troubles_of(it)) {
        if !all
            .iter()
            .any(|it| it.cluster == trouble.cluster && it.forbidden == trouble.forbidden)
        {
            all.push(trouble);
        }
    }
    all
}

/// The clusters as sources of names.
pub(super) fn sources(layout: &Layout, census: &Census) -> Vec<SourceItem> {
    let (troubles, mut items) = (troubles(layout), Vec::<SourceItem>::new());
    for cluster in handles(layout).map(|it| it.cluster()) {
        if items.iter().any(|it| *it.name == **cluster) {
            continue;
        }
        let trouble = troubles.iter().find(|it| *it.cluster == **cluster);
        let (state, problem) = match trouble.map(|it| it.forbidden) {
            None => ("connected", None),
            Some(Some(kind)) => ("connected", Some(format!("forbids listing {kind}"))),
            Some(None) => ("away", Some("does not answer".to_owned())),
        };
        let names = census.origins.get(&Origin::Kubernetes(Arc::clone(cluster)));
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

/// Adds the owners of an answer that have lost its addresses.
fn add_held(handle: &Handle, facts: &mut Facts) {
    let mut values = facts.aliases.clone();
    if let Heard::Response { values: heard, .. } = &facts.heard {
        values.extend_from_slice(heard);
    }
    for (source, left) in handle.held(&values) {
        let owner = owner(&source, "");
        if facts.owners.contains(&owner) && facts.held.iter().all(|(it, _)| *it != owner) {
            facts.held.push((owner, left));
        }
    }
}

/// Which objects a directive lists, if it was told.
fn scope(config: &Config) -> Option<String> {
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

/// The sources of all `k8s_gateway` directives.
fn handles(layout: &Layout) -> impl Iterator<Item = &Arc<Handle>> {
    layout
        .sources
        .iter()
        .filter_map(|it| it.tellers.kubernetes())
}

/// What keeps one source from following its cluster.
fn troubles_of(handle: &Handle) -> impl Iterator<Item = KubernetesTrouble> {
    handle.troubles().into_iter().map(|trouble| {
        let (forbidden, detail) = match trouble {
            Trouble::Away(error, hint) => (None, format!("{hint} ({error:.160})")),
            Trouble::Forbidden(kind) => (Some(kind.name()), kind.rule()),
        };
        KubernetesTrouble {
            cluster: handle.cluster().to_string(),
            forbidden,
            detail,
        }
    })
}
