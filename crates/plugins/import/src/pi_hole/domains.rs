//! Imports the entries of the table `domainlist`.

use std::collections::BTreeMap;
use std::iter::successors;
use std::net::IpAddr;

use anyhow::bail;
use portolan_household::Audience;
use portolan_household::rule::{NamePattern, dotted};
use portolan_proto::Name;

use crate::draft::SetupDraft;
use crate::records::domain_name;
use crate::rules::{SourceEntry, SourceRank};

/// Imports one entry, of the `type` in `kind`. The records must have been added.
pub(crate) fn import(
    text: &str,
    kind: i64,
    comment: &str,
    audiences: &[Audience],
    draft: &mut SetupDraft,
) -> anyhow::Result<()> {
    let (rank, is_regex) = match kind {
        0 => (SourceRank::Allow, false),
        1 => (SourceRank::Deny, false),
        2 => (SourceRank::Allow, true),
        3 => (SourceRank::Deny, true),
        _ => bail!("its type is unknown; add it with portolan block"),
    };
    let mut parts = text.split(';');
    let regex = without_comments(parts.next().unwrap_or_default());
    let replies = parts.map(|option| reply_option(option, &regex, rank));
    let replies: Vec<_> = replies.collect::<anyhow::Result<_>>()?;
    let names = match is_regex {
        true => draft.rules.parse_regex(&regex)?,
        false => NamePattern::Exact(domain_name(text)?),
    };
    let subject = format_args!("rule {text}");
    if rank == SourceRank::Deny && !replies.is_empty() {
        let is_address = |reply: &&str| reply.parse().is_ok_and(|it: IpAddr| !it.is_unspecified());
        if let Some(name) = names.name().map(ToString::to_string)
            && audiences == [Audience::All]
            && replies.iter().all(is_address)
        {
            return replies.iter().try_for_each(|address| match names {
                NamePattern::Exact(_) => draft.records.add(&name, address, None),
                _ => draft.records.add_domain(&name, address),
            });
        }
        draft.notes.differs(subject, "it gets the same response as other blocked names; for an address, run portolan record set");
    }
    if rank == SourceRank::Deny && names.name().is_some_and(|name| draft.records.covers(name)) {
        draft.notes.differs(subject, "the name has a local record, which is never blocked; remove that with portolan record delete");
    }
    draft
        .rules
        .add(SourceEntry::new(text, rank, comment), &names, audiences)
}

/// Reports the wildcards and regular expressions that blocked a name with a local record.
pub(super) fn report_unblocked_records(draft: &mut SetupDraft) {
    let texts = Vec::from_iter(draft.records.names().map(dotted));
    let denials = || {
        draft
            .rules
            .all()
            .filter(|rule| rule.source.rank == SourceRank::Deny)
    };
    // A name that has a record itself was reported with its entry.
    let domains = denials()
        .filter_map(|rule| rule.names.name())
        .filter(|name| !draft.records.covers(name));
    let mut record_below: BTreeMap<_, _> = domains.map(|name| (name, None)).collect();
    for (name, text) in draft.records.names().zip(&texts) {
        for parent in successors(name.parent(), Name::parent) {
            if let Some(record) = record_below.get_mut(&parent) {
                *record = Some(text);
            }
        }
    }
    for rule in denials() {
        let record = match &rule.names {
            NamePattern::Exact(_) => None,
            NamePattern::Subdomains(name) => record_below.get(name).copied().flatten(),
            NamePattern::Regex(regex) => regex
                .compile()
                .and_then(|regex| texts.iter().find(|text| regex.is_match(text.as_bytes()))),
        };
        if let Some(record) = record {
            let advice = format_args!(
                "it matches local records such as {record}, which are never blocked; remove them with portolan record delete"
            );
            draft
                .notes
                .differs(format_args!("rule {}", rule.source.text), advice);
        }
    }
}

/// Returns the value of `reply=`, which is the only option that a rule can do without.
fn reply_option<'a>(option: &'a str, regex: &str, rank: SourceRank) -> anyhow::Result<&'a str> {
    match option.split_once('=') {
        Some(("reply", reply)) => Ok(reply),
        Some(("querytype", types)) => {
            let separator = if types.starts_with('!') { "|~" } else { "|" };
            let types = types.replace(',', separator).replace('!', "~");
            let start = if rank == SourceRank::Allow { "@@" } else { "" };
            bail!(
                "only a list can select query types; put {start}/{regex}/$dnstype={types} into a file, and name that after 'blocklist' in the Corefile"
            )
        }
        _ if option == "invert" => bail!(
            "a rule cannot be inverted; add a rule for '*' and the opposite rule for this expression with portolan block"
        ),
        _ => bail!(
            "the option after the semicolon is unknown; add the rule without it with portolan block"
        ),
    }
}

/// Removes the comments of the form `(?#text)` from a regular expression.
fn without_comments(regex: &str) -> String {
    let mut parts = regex.split("(?#");
    let first = parts.next();
    // An unclosed comment leaves the expression invalid.
    let later = parts.map(|part| part.split_once(')').map_or("(?#", |(_, after)| after));
    first.into_iter().chain(later).collect()
}
