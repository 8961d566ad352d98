//! Imports the DNS rewrites, which become custom records.

use std::collections::BTreeMap;

use portolan_household::rule::dotted;
use portolan_proto::{Name, Rtype};

use super::setting;
use crate::draft::SetupDraft;
use crate::node::ConfigNode;
use crate::notes::Importance;
use crate::records::host_name;

/// The names and wildcards that keep the upstream's answer, each with its type if it does so for only one.
pub(super) type RewriteExceptions = BTreeMap<Name, Option<Rtype>>;

/// Adds the records, and returns the exceptions from them.
pub(super) fn import(config: ConfigNode<'_>, draft: &mut SetupDraft) -> RewriteExceptions {
    let are_rewrites_off = setting(config, "rewrites_enabled").is_off();
    let mut exceptions = RewriteExceptions::new();
    for rewrite in setting(config, "rewrites").items() {
        let name = rewrite.get("domain").text();
        let answer = rewrite.get("answer").text();
        let subject = format_args!("rewrite of {name} to {answer}");
        let only_type = match &*answer {
            "A" => Some(Rtype::A),
            "AAAA" => Some(Rtype::AAAA),
            _ => None,
        };
        if are_rewrites_off || rewrite.get("enabled").is_off() {
            let advice = "it is disabled; add it with portolan record set when you need it";
            draft.notes.skipped(Importance::Minor, subject, advice);
        } else if only_type.is_some() || answer.eq_ignore_ascii_case(&name) {
            let result = host_name(&name).map(|name| {
                let known = exceptions.entry(name).or_insert(only_type);
                known.take_if(|known| Some(*known) != only_type);
            });
            draft.notes.check(subject, result);
        } else {
            let result = draft.records.add(&name, &answer, None);
            draft.notes.check(subject, result);
        }
    }
    exceptions
}

/// Takes names out of the wildcards above them, with `forward` lines. All records must have been added.
pub(super) fn apply_exceptions(exceptions: &RewriteExceptions, draft: &mut SetupDraft) {
    for domain in draft.corefile.forward.domains() {
        if let Some(wildcard) = draft.records.wildcard_above(domain, |_| false) {
            let advice = format_args!(
                "its upstreams now win over the rewrite {}; remove its forward line to keep the rewrite",
                dotted(&wildcard)
            );
            draft.notes.differs(
                Importance::Answer,
                format_args!("domain {}", dotted(domain)),
                advice,
            );
        }
    }
    for (exception, only_type) in exceptions {
        let subject = format_args!("exception for {}", dotted(exception));
        let domain = match exception.parent() {
            Some(parent) if exception.is_wildcard() => parent,
            _ => exception.clone(),
        };
        if draft.records.has(exception) {
            let advice = "a name with a record cannot keep one type of the upstream's addresses; add a record for that type too";
            draft.notes.skipped(Importance::Answer, subject, advice);
            continue;
        }
        if let Some(rtype) = only_type {
            let advice = format_args!(
                "all types now get the upstream's answer, not only {rtype}; to hide one, add acl with 'filter type' to the Corefile"
            );
            draft.notes.differs(Importance::Answer, subject, advice);
        }
        if let Some(wildcard) = draft.records.wildcard_above(&domain, |_| false) {
            // The line also covers the names below the exception, which keep the wildcard's answer.
            let mut result = draft.corefile.forward.single_out(&domain);
            if !exception.is_wildcard() {
                result = result.and_then(|()| draft.records.repeat_wildcard(&wildcard, &domain));
            }
            draft.notes.check(subject, result);
        }
    }
}
