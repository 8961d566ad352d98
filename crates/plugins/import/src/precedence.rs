//! Keeps the outcome of rules that contradict each other.
//!
//! In Pi-hole and AdGuard Home, the rule with the highest rank wins. Here, the longest name wins,
//! then the narrowest audience, then `allow`, and a regular expression comes last. Where that would
//! change an answer, a rule is added, rewritten or removed, or the difference is reported.

use std::collections::BTreeMap;
use std::rc::Rc;

use anyhow::ensure;
use portolan_clients::{ClientId, ClientName, ClientPattern};
use portolan_household::Audience;
use portolan_household::client::Client;
use portolan_household::expression::Expression;
use portolan_household::group::default_name;
use portolan_household::rule::{NamePattern, RuleAction, dotted};
use portolan_proto::SuffixMap;
use regex::bytes::RegexSet;

use super::draft::SetupDraft;
use super::notes::Importance;
use super::rules::{ImportedRule, SourceRank};

/// How many of the names of a weaker rule a stronger one matches.
#[derive(Clone, Copy, PartialEq, Eq)]
enum NameOverlap {
    None,
    /// A regular expression might match some.
    Unknown,
    Some,
    All,
}

/// The maximum number of pairs of rules that are compared.
const MAX_COMPARISONS: usize = 1_000_000;

/// Adjusts the rules, from the weakest up, because an adjustment may add a stronger rule.
pub(super) fn preserve(draft: &mut SetupDraft) {
    use SourceRank::{Allow, Deny, ImportantAllow, ImportantDeny};
    let mut comparisons = 0;
    let result = [Deny, Allow, ImportantDeny, ImportantAllow]
        .into_iter()
        .try_for_each(|rank| adjust_rank(draft, rank, &mut comparisons));
    if let Err(advice) = result {
        draft.notes.differs(
            Importance::Answer,
            "rules that contradict each other",
            advice,
        );
    }
}

fn adjust_rank(
    draft: &mut SetupDraft,
    rank: SourceRank,
    comparisons: &mut usize,
) -> anyhow::Result<()> {
    let mut by_name = SuffixMap::default();
    let mut expressions = Vec::new();
    for rule in draft
        .rules
        .all()
        .filter(|it| it.source.rank > rank && it.source.rank.action() != rank.action())
    {
        match rule.names.name() {
            Some(name) => by_name
                .get_or_insert_with(name, Vec::new)
                .push(Rc::clone(rule)),
            None => expressions.push(Rc::clone(rule)),
        }
    }

    let weak_rules = |draft: &SetupDraft| {
        draft
            .rules
            .all()
            .filter(|rule| rule.source.rank == rank)
            .cloned()
            .collect::<Vec<_>>()
    };
    let mut count = |pairs| {
        *comparisons += pairs;
        ensure!(
            *comparisons <= MAX_COMPARISONS,
            "there are too many to compare, so the longest name wins; check important names with portolan explain"
        );
        Ok(())
    };

    for weak in weak_rules(draft) {
        let Some(name) = weak.names.name() else {
            continue;
        };
        for strong in by_name.enclosing(name.as_wire()).flatten() {
            count(1)?;
            adjust(
                draft,
                strong,
                &weak,
                overlap(&strong.names, None, &weak.names),
            );
        }
    }

    for strong in &expressions {
        // Only one expression is compiled at a time, to bound the memory.
        let regex = strong.names.expression().and_then(Expression::compile);
        let weak_rules = weak_rules(draft);
        count(weak_rules.len())?;
        for weak in &weak_rules {
            adjust(
                draft,
                strong,
                weak,
                overlap(&strong.names, regex.as_ref(), &weak.names),
            );
        }
    }
    Ok(())
}

/// Makes `strong` win over `weak` wherever both apply, or reports that it does not.
fn adjust(
    draft: &mut SetupDraft,
    strong: &ImportedRule,
    weak: &Rc<ImportedRule>,
    overlap: NameOverlap,
) {
    if overlap == NameOverlap::None {
        return;
    }
    let shared = if includes(&draft.clients, &strong.audience, &weak.audience) {
        &weak.audience
    } else if includes(&draft.clients, &weak.audience, &strong.audience) {
        &strong.audience
    } else {
        if shares_client(&draft.clients, &strong.audience, &weak.audience)
            || shares_client(&draft.clients, &weak.audience, &strong.audience)
        {
            let advice = format_args!(
                "{} may now win for the clients that both rules select; check them with portolan explain",
                weak.source.text
            );
            draft.notes.differs(
                Importance::Answer,
                format_args!("rule {}", strong.source.text),
                advice,
            );
        }
        return;
    };
    let rules = &mut draft.rules;
    let source = &strong.source;
    let wins_ties = source.rank.action() == RuleAction::Allow
        || shared.narrowness() > weak.audience.narrowness();
    let is_preserved = match (overlap, weak.names.name()) {
        (NameOverlap::All, _) if *shared == weak.audience => {
            rules.remove(weak);
            let advice = format_args!(
                "it had no effect, because {} won; it wins if you add it with portolan block",
                source.text
            );
            return draft.notes.skipped(
                Importance::Minor,
                format_args!("rule {} for {shared}", weak.source.text),
                advice,
            );
        }
        _ if !wins_ties => false,
        (NameOverlap::All, _) => rules.insert(source, &weak.names, shared).is_ok(),
        (_, name) if name == strong.names.name() => {
            rules.insert(source, &strong.names, shared).is_ok()
        }
        // As a regular expression, the rule loses against every name, which suits only this rank.
        (NameOverlap::Some, Some(name)) if weak.source.rank == SourceRank::Deny => {
            let regex = NamePattern::Regex(Expression::unchecked(&format!(
                r"(^|\.){}$",
                regex::escape(&dotted(name))
            )));
            rules.insert(&weak.source, &regex, &weak.audience).is_ok() && {
                rules.remove(weak);
                rules.insert(source, &strong.names, shared).is_ok()
            }
        }
        _ => false,
    };
    if !is_preserved {
        let action = source.rank.action().as_str();
        let opposite = weak.source.rank.action().as_str();
        let advice = format_args!(
            "one of your {opposite} rules now wins if it matches the same name; where that matters, run portolan block {action} NAME"
        );
        draft.notes.differs(
            Importance::Answer,
            format_args!("rule {}", source.text),
            advice,
        );
    }
}

/// Compares the names of two rules. A name in `strong` must enclose the name in `weak`.
fn overlap(strong: &NamePattern, regex: Option<&RegexSet>, weak: &NamePattern) -> NameOverlap {
    let matches = |name: &str| regex.is_some_and(|regex| regex.is_match(name.as_bytes()));
    let may_end_alike = |one: &str, other: &str| one.ends_with(other) || other.ends_with(one);
    match (strong, weak) {
        _ if strong == weak => NameOverlap::All,
        (NamePattern::Subdomains(_), _) => NameOverlap::All,
        (NamePattern::Exact(name), _) if Some(name) == weak.name() => NameOverlap::Some,
        (NamePattern::Regex(text), _) if *text == Expression::everything() => NameOverlap::All,
        (NamePattern::Regex(_), NamePattern::Exact(name)) if matches(&dotted(name)) => {
            NameOverlap::All
        }
        (NamePattern::Regex(text), NamePattern::Subdomains(name)) => {
            let name = dotted(name);
            let suffix = literal_suffix(text);
            if !may_end_alike(&format!(".{name}"), &suffix) {
                NameOverlap::None
            } else if !suffix.is_empty()
                || matches(&name)
                || text.syntax().is_ok_and(|syntax| syntax.mentions(&name))
            {
                NameOverlap::Some
            } else {
                NameOverlap::Unknown
            }
        }
        (NamePattern::Regex(one), NamePattern::Regex(other))
            if may_end_alike(&literal_suffix(one), &literal_suffix(other)) =>
        {
            NameOverlap::Unknown
        }
        _ => NameOverlap::None,
    }
}

/// Returns a text with which every match of a regular expression ends, which may be empty.
fn literal_suffix(expression: &Expression) -> String {
    expression
        .syntax()
        .map(|syntax| syntax.suffix())
        .unwrap_or_default()
}

/// Returns whether every client of `inner` is in `outer`, as far as the named clients show.
fn includes(clients: &BTreeMap<ClientName, Client>, outer: &Audience, inner: &Audience) -> bool {
    let named = |name: &str| clients.get(&ClientName::parse(name)?);
    match (outer, inner.pattern()) {
        _ if outer == inner || *outer == Audience::All => true,
        (Audience::Group(group), Some(ClientPattern::Name(name))) => {
            named(name).is_some_and(|it| it.group == *group)
        }
        (Audience::Group(group), Some(ClientPattern::Id(id))) => {
            let owner = clients
                .values()
                .find(|it| it.ids.iter().any(|own| contains(own, id)));
            owner.map_or_else(default_name, |client| client.group) == *group
        }
        (Audience::Clients(ClientPattern::Id(range)), Some(ClientPattern::Id(id))) => {
            contains(range, id)
        }
        (Audience::Clients(ClientPattern::Id(range)), Some(ClientPattern::Name(name))) => {
            named(name).is_some_and(|it| it.ids.iter().all(|id| contains(range, id)))
        }
        (Audience::Clients(ClientPattern::Name(name)), Some(ClientPattern::Id(id))) => {
            named(name).is_some_and(|it| it.ids.iter().any(|own| contains(own, id)))
        }
        _ => false,
    }
}

/// Returns whether `range` selects by ID, and contains an ID of a named client in `other`.
fn shares_client(
    clients: &BTreeMap<ClientName, Client>,
    range: &Audience,
    other: &Audience,
) -> bool {
    let Some(ClientPattern::Id(range)) = range.pattern() else {
        return false;
    };
    let is_in_range = |client: &Client| client.ids.iter().any(|id| contains(range, id));
    match other {
        Audience::Group(group) => clients
            .values()
            .any(|client| client.group == *group && is_in_range(client)),
        Audience::Clients(ClientPattern::Name(name)) => ClientName::parse(name)
            .and_then(|name| clients.get(&name))
            .is_some_and(is_in_range),
        Audience::All | Audience::Clients(_) => false,
    }
}

/// Returns whether two IDs are equal, or the first is a range that contains the second.
pub(super) fn contains(outer: &ClientId, inner: &ClientId) -> bool {
    match (outer, inner) {
        (ClientId::Network(outer), ClientId::Network(inner)) => outer.contains(inner),
        _ => outer == inner,
    }
}
