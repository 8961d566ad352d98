//! Imports the entries of the table `domainlist`.

use std::net::IpAddr;
use std::rc::Rc;

use anyhow::bail;
use portolan_household::Audience;
use portolan_household::expression::Expression;
use portolan_household::rule::{NamePattern, dotted};

use crate::draft::SetupDraft;
use crate::notes::Importance;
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
    let replies: Vec<_> = parts
        .map(|option| reply_option(option, &regex, rank))
        .collect::<anyhow::Result<_>>()?;
    let names = if is_regex {
        draft.rules.parse_regex(&regex)?
    } else {
        NamePattern::Exact(domain_name(text)?)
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
        draft.notes.differs(Importance::Answer, subject, "it gets the same response as other blocked names; for an address, run portolan record set");
    }
    draft
        .rules
        .add(SourceEntry::new(text, rank, comment), &names, audiences)
}

/// Returns whether entries of a `type` allow names.
pub(super) fn allows(kind: i64) -> bool {
    matches!(kind, 0 | 2)
}

/// Lets each allow rule win over the Corefile's `deny` lines for the names that it matches, as in Pi-hole.
pub(super) fn lift_special_domains(draft: &mut SetupDraft) {
    let denied: Vec<_> = draft.corefile.blocking.denied_names().collect();
    let allowing: Vec<_> = draft
        .rules
        .all()
        .filter(|rule| rule.source.rank == SourceRank::Allow)
        .map(Rc::clone)
        .collect();
    for rule in allowing {
        let regex = rule.names.expression().and_then(Expression::compile);
        for name in &denied {
            let is_outranked = match &rule.names {
                NamePattern::Exact(_) | NamePattern::Service(_) => false,
                NamePattern::Subdomains(domain) => name != domain && name.is_within(domain),
                NamePattern::Regex(_) => regex
                    .as_ref()
                    .is_some_and(|regex| regex.is_match(dotted(name).as_bytes())),
            };
            if is_outranked {
                let result = draft.rules.insert(
                    &rule.source,
                    &NamePattern::Exact(name.clone()),
                    &rule.audience,
                );
                draft.notes.check(
                    format_args!("rule {} for {}", rule.source.text, dotted(name)),
                    result,
                );
            }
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
