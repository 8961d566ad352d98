//! Imports the custom filtering rules and the disallowed domains.

use std::collections::BTreeSet;

use anyhow::{anyhow, bail, ensure};
use portolan_clients::ClientName;
use portolan_filtering::rule::{NameScope, RuleTarget};
use portolan_household::Audience;
use portolan_household::rule::NamePattern;

use super::clients::{ImportedClients, Protection};
use super::syntax::{ClientSelector, USE_A_LIST, UserRule};
use crate::draft::SetupDraft;
use crate::node::ConfigNode;
use crate::notes::{ImportNotes, Importance};
use crate::records::{domain_name, hosts_line};
use crate::rules::{SourceEntry, SourceRank};

/// The default of `blocked_hosts`. These names are queried in class CH.
const SERVER_IDENTITIES: [&str; 3] = ["version.bind", "id.server", "hostname.bind"];

/// Imports the rules, and the clients, whose groups depend on them. Returns the protection of each group.
pub(super) fn import(
    config: ConfigNode<'_>,
    draft: &mut SetupDraft,
) -> anyhow::Result<Vec<(ClientName, Protection)>> {
    let lines = config.get("user_rules").lines();
    let rules = parse_rules(&lines, &mut draft.notes);
    let clients = ImportedClients::import(config, &rules, draft)?;
    for rule in &rules {
        let result = import_rule(rule, &clients.audiences(rule, draft), draft);
        draft
            .notes
            .check(format_args!("rule {}", rule.text), result);
    }
    let disallowed = config.get("dns.blocked_hosts").lines();
    for line in disallowed
        .iter()
        .filter(|line| !SERVER_IDENTITIES.contains(&line.as_str()))
    {
        let source = SourceEntry::new(line, SourceRank::Refuse, "");
        let names = UserRule::parse(line).and_then(|rule| {
            ensure!(rule.pattern == line, USE_A_LIST);
            parse_pattern(&rule, draft)
        });
        let result = names.and_then(|names| draft.rules.add(source, &names, &[Audience::All]));
        if let Err(advice) = result {
            let subject = format_args!("disallowed domain {line}");
            draft.notes.skipped(Importance::Protection, subject, advice);
        }
    }
    Ok(clients.protections())
}

/// Returns the rules that can be imported, and reports the others.
fn parse_rules<'a>(lines: &'a [String], notes: &mut ImportNotes) -> Vec<UserRule<'a>> {
    let cancelled: BTreeSet<_> = lines
        .iter()
        .filter_map(|line| line.strip_suffix("badfilter")?.strip_suffix(['$', ',']))
        .collect();
    let mut rules = Vec::new();
    for line in lines {
        let subject = format_args!("rule {line}");
        if cancelled.contains(line.as_str()) {
            let advice =
                "a rule with badfilter cancels it; add it with portolan block when you need it";
            notes.skipped(Importance::Minor, subject, advice);
        } else {
            notes.check(subject, UserRule::parse(line).map(|rule| rules.push(rule)));
        }
    }
    rules
}

fn import_rule(
    rule: &UserRule<'_>,
    audiences: &[Audience],
    draft: &mut SetupDraft,
) -> anyhow::Result<()> {
    let source = || SourceEntry::new(rule.text, rule.rank, "");
    if let Some((address, names)) = hosts_line(rule.text) {
        return names.into_iter().try_for_each(|name| {
            if address.is_unspecified() {
                draft
                    .rules
                    .add(source(), &NamePattern::Exact(domain_name(name)?), audiences)
            } else {
                draft.records.add(name, &address.to_string(), None)
            }
        });
    }
    if let Some(answer) = rule.answer {
        return import_rewrite(rule, answer, draft);
    }
    let names = parse_pattern(rule, draft)?;
    if rule.rank == SourceRank::Refuse {
        draft.notes.differs(Importance::Minor, format_args!("rule {}", rule.text), "it gets the same response as other blocked names; block_response in the Corefile selects that");
    }
    draft.rules.add(source(), &names, audiences)
}

fn import_rewrite(rule: &UserRule<'_>, answer: &str, draft: &mut SetupDraft) -> anyhow::Result<()> {
    ensure!(
        rule.selector == ClientSelector::default(),
        "a record applies to all clients; add a server block with a view to the Corefile"
    );
    let name = rule.pattern.trim_matches(['|', '^']);
    ensure!(
        domain_name(name.trim_start_matches("*.")).is_ok(),
        "a record needs a name or a wildcard; for a pattern, use template in the Corefile"
    );
    let is_exact = rule.pattern.starts_with('|') && !rule.pattern.starts_with("||");
    if is_exact || name.starts_with("*.") {
        draft.records.add(name, answer, None)
    } else {
        draft.records.add_domain(name, answer)
    }
}

fn parse_pattern(rule: &UserRule<'_>, draft: &mut SetupDraft) -> anyhow::Result<NamePattern> {
    let pattern = rule.pattern;
    ensure!(
        pattern.len() >= 3 || rule.selector != ClientSelector::default(),
        "the pattern is too short to be valid; for every name, use '*' with portolan block"
    );
    // Only a line with nothing but a name is exact. As an exception, the rest is read as a pattern.
    let is_plain = pattern == rule.text && !pattern.starts_with('*');
    let line = format!("{}{pattern}", if is_plain { "" } else { "@@" });
    let target = RuleTarget::of_line(&line)
        .map_err(|reason| anyhow!("{reason}; add a rule for the name with portolan block"))?;
    match target {
        Some(RuleTarget::Name(name, NameScope::Subdomains)) => Ok(NamePattern::Subdomains(name)),
        Some(RuleTarget::Name(name, _)) => Ok(NamePattern::Exact(name)),
        Some(RuleTarget::Regex(text)) => draft.rules.parse_regex(&text),
        Some(RuleTarget::Glob(glob)) => {
            let parts: Vec<_> = glob
                .literals()
                .map(|part| String::from_utf8_lossy(part).replace('.', r"\."))
                .collect();
            let start = if pattern.starts_with("||") {
                r"(^|\.)"
            } else {
                "^"
            };
            draft
                .rules
                .parse_regex(&format!("{start}{}$", parts.join(".*")))
        }
        Some(RuleTarget::Network(_)) => bail!(USE_A_LIST),
        None => bail!("this is not a rule; correct it, and import again"),
    }
}
