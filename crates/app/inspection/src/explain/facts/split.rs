//! Gathers the facts about names that exist both locally and in public DNS.

use std::collections::BTreeSet;

use portolan_namespace::is_in_public_domain;
use portolan_proto::{Qname, Rcode, Rtype};
use portolan_server::{PublicAlias, QueryTrace, QueryTraceRequest};

use super::rows::attributed;
use super::{HiddenRecordTypes, PublicAliasTarget};
use crate::ServerView;
use crate::active::block::ActiveServerBlock;
use crate::text::display_name;

/// Returns details of the directive that keeps queries for other types of a local name, such as MX,
/// from being forwarded. Returns `None` if none does, or if the name cannot have public records.
pub(crate) fn hidden_types(
    block: &ActiveServerBlock,
    trace: &QueryTrace,
) -> Option<HiddenRecordTypes> {
    let layer = block
        .layers
        .iter()
        .find(|it| Some(it.layer) == trace.local.decider)?;
    let is_forwarded_elsewhere = block.resolver.is_some() && trace.stanza.is_none();
    // Every type follows an alias, and a zone has records of all types itself.
    if layer.source.name != trace.plugin
        || is_forwarded_elsewhere
        || !is_in_public_domain(trace.effective_name.labels())
        || !trace.local.aliases.is_empty()
        || block.zones.enclosing(&trace.effective_name).is_some()
    {
        return None;
    }
    let qname = Qname::from(&trace.effective_name);
    let lacks_fallthrough = !layer.source.has_fallthrough_for(&qname)
        && !layer
            .source
            .kind
            .has(|traits| traits.falls_through_if_followed);
    let is_held_back = block
        .layers
        .iter()
        .any(|layer| layer.source.holds_back(&qname, Rtype::MX));
    let is_hidden = is_held_back || block.resolver.is_none() && !layer.fallthrough_unsupported;
    is_hidden.then_some(HiddenRecordTypes { lacks_fallthrough })
}

/// Returns the first target in the CNAME chain of a forwarded answer that this server resolves
/// differently. A local name counts only if its records are not those of the upstream.
pub(crate) async fn alias_target(
    view: &ServerView,
    trace_request: &QueryTraceRequest,
    trace: &QueryTrace,
    host: &str,
) -> Option<PublicAliasTarget> {
    let name = match trace.public_alias.as_ref()? {
        PublicAlias::Local(name) => name,
        PublicAlias::Forwarded(name) => {
            return Some(PublicAliasTarget::Forwarded(display_name(name)));
        }
        PublicAlias::Followed(name) => {
            return Some(PublicAliasTarget::Followed(display_name(name)));
        }
    };
    let values = |trace: &QueryTrace| -> BTreeSet<String> {
        trace
            .answers()
            .iter()
            .filter(|record| record.rtype == trace_request.qtype)
            .map(|record| record.value.trim_end_matches('.').to_owned())
            .collect()
    };
    let target = QueryTraceRequest {
        qname: name.clone(),
        ..trace_request.clone()
    };
    let local = view.server.trace(&target, Some(trace.listener))?;
    let local_values = values(&local);
    let differs = local.rcode() == Some(Rcode::NOERROR) && local_values != values(trace);
    if !differs || is_forwarded(&local) {
        return None;
    }
    let answering = attributed(view, &local, None, host)
        .await
        .into_iter()
        .find(|entry| Some(entry.row.layer) == local.local.decider && entry.row.hidden.is_none());
    Some(PublicAliasTarget::Local {
        owner: answering.map(|entry| Box::new(entry.owner)),
        name: display_name(name),
        values: local_values.into_iter().collect(),
    })
}

pub(super) fn is_forwarded(trace: &QueryTrace) -> bool {
    trace.cached.is_some() || trace.preview.is_some()
}
