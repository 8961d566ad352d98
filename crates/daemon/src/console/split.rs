//! Gathers the facts about names that exist both locally and in public DNS.

use std::collections::BTreeSet;

use portolan_console::{Bypassed, HiddenTypes};
use portolan_proto::{Name, Rcode, Rtype};
use portolan_server::{AnswerRecord, Fallthrough, Inquiry, Server, Trace};
use portolan_table::MAX_CHAIN;

use super::plain;
use crate::at_work::BlockAtWork;

/// Returns what keeps other types of a local name from being forwarded, if anything does.
pub(super) fn hidden_types(block: &BlockAtWork, trace: &Trace) -> Option<HiddenTypes> {
    let mut layers = block.layers.iter();
    let layer = layers.find(|it| Some(it.layer) == trace.local.decider)?;
    let is_forwarded_elsewhere = block.resolver.is_some() && trace.stanza.is_none();
    // Every type follows an alias, and a zone has records of all types itself.
    if layer.plugin != trace.plugin
        || is_forwarded_elsewhere
        || !trace.local.aliases.is_empty()
        || block.zones.around(&trace.asked).is_some()
    {
        return None;
    }
    if !layer.is_hosts && layer.plugin != "docker-cluster" {
        return Some(HiddenTypes {
            missing: Vec::new(),
        });
    }
    let falls_through = matches!(&layer.fallthrough, Fallthrough::Within(zones)
        if zones.iter().any(|zone| trace.asked.is_within(zone)));
    let missing = [
        (!falls_through).then_some("fallthrough"),
        (!layer.fallthrough_unsupported).then_some("fallthrough_unsupported"),
    ];
    let missing: Vec<_> = missing.into_iter().flatten().collect();
    (!missing.is_empty()).then_some(HiddenTypes { missing })
}

/// Returns the first name in the CNAME chain of a forwarded answer for which this server has other
/// records than the upstream.
pub(super) fn bypassed(server: &Server, inquiry: &Inquiry, trace: &Trace) -> Option<Bypassed> {
    if !is_forwarded(trace) || inquiry.qtype == Rtype::CNAME {
        return None;
    }
    let answers = trace.answers();
    let values = |records: &[AnswerRecord]| -> BTreeSet<String> {
        let asked = records.iter().filter(|it| it.rtype == inquiry.qtype);
        asked
            .map(|it| it.value.trim_end_matches('.').to_owned())
            .collect()
    };
    let aliases = answers.iter().filter(|it| it.rtype == Rtype::CNAME);
    aliases.take(MAX_CHAIN).find_map(|alias| {
        let target = Inquiry {
            qname: alias.value.parse::<Name>().ok()?,
            ..inquiry.clone()
        };
        let local = server.trace(&target, Some(trace.listener))?;
        let is_local = !is_forwarded(&local) && !local.is_special;
        let local_values = values(&local.answers());
        let differs = local.rcode() == Some(Rcode::NOERROR) && local_values != values(&answers);
        (is_local && differs).then(|| Bypassed {
            name: plain(&target.qname),
            values: local_values.into_iter().collect(),
        })
    })
}

fn is_forwarded(trace: &Trace) -> bool {
    trace.kept.is_some() || trace.outlook.is_some()
}
