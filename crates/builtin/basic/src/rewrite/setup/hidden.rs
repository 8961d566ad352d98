//! Warns of rules that an earlier rule without `continue` keeps from ever applying.

use std::collections::BTreeMap;

use portolan_corefile::diagnostic::IgnoredDirectiveExtent;
use portolan_corefile::position::Located;
use portolan_corefile::scope::DirectiveParseContext;

use crate::rewrite::{EdnsOptionAction, NameMatch, RewriteAction, RewriteRule};

/// The queries to which a rule applies.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum RuleCondition<'r> {
    Always,
    /// The match type, and its text or pattern.
    Name(&'static str, &'r str),
    Type(u16),
    Class(u16),
}

/// Warns of each rule whose queries all stop at an earlier, different rule.
pub(super) fn warn(scope: &mut DirectiveParseContext<'_>, rules: &[Located<RewriteRule>]) {
    let mut stops: BTreeMap<RuleCondition<'_>, &Located<RewriteRule>> = BTreeMap::new();
    for rule in rules {
        let condition = condition(&rule.action);
        let same = condition.as_ref().and_then(|it| stops.get(it));
        if let Some(&earlier) = same.or_else(|| stops.get(&RuleCondition::Always)) {
            if earlier != rule {
                let message = format!(
                    "this 'rewrite' has no effect: the one at {} is used, and ends the rules for \
                     its queries; write 'rewrite continue' there, or remove one",
                    earlier.position
                );
                scope.sink.warn_ignored(
                    "rewrite",
                    IgnoredDirectiveExtent::Whole,
                    &rule.position,
                    message,
                );
            }
        } else if !rule.continues {
            stops.extend(condition.map(|condition| (condition, rule)));
        } else if matches!(
            rule.action,
            RewriteAction::Name(_) | RewriteAction::Type(..) | RewriteAction::Class(..)
        ) {
            // The changed question may meet a condition that the original one did not.
            stops.clear();
        }
    }
}

/// Returns the queries to which a rule applies, or `None` if that depends on their EDNS options.
fn condition(action: &RewriteAction) -> Option<RuleCondition<'_>> {
    let names = match action {
        RewriteAction::Name(rewrite) => &rewrite.from,
        RewriteAction::Ttl(names, _) | RewriteAction::Rcode(names, ..) => names,
        RewriteAction::Type(from, _) => return Some(RuleCondition::Type(from.0)),
        RewriteAction::Class(from, _) => return Some(RuleCondition::Class(from.0)),
        // Whether a CNAME target matches is only known from the response.
        RewriteAction::Alias(_) => return Some(RuleCondition::Always),
        RewriteAction::Option(rule) => {
            return (rule.action == EdnsOptionAction::Set).then_some(RuleCondition::Always);
        }
    };
    Some(match names {
        NameMatch::Exact(text) => RuleCondition::Name("exact", text),
        NameMatch::Prefix(text) => RuleCondition::Name("prefix", text),
        NameMatch::Suffix(text) => RuleCondition::Name("suffix", text),
        NameMatch::Substring(text) => RuleCondition::Name("substring", text),
        NameMatch::Pattern(pattern) => RuleCondition::Name("regex", pattern.as_str()),
    })
}
