//! The `rewrite` directive: rewrites queries and their responses.

use std::sync::Arc;

use portolan_config as config;
use portolan_config::ServerBlock;
use portolan_server::AliasRewrite;
use portolan_server::NameMatch;
use portolan_server::NameRewrite;
use portolan_server::NameSubstitution;
use portolan_server::OptionAction;
use portolan_server::OptionData;
use portolan_server::OptionRewrite;
use portolan_server::QueryFilter;
use portolan_server::RewriteFilter;
use portolan_server::RewriteRule;
use portolan_server::RewriteStep;
use portolan_server::TtlRange;
use regex::Regex;

/// Returns the filter that applies a block's `rewrite` rules in order, or `None` if there are none.
pub(super) fn query_filter(block: &ServerBlock) -> Option<Arc<dyn QueryFilter>> {
    let rules = block.rewrite.iter();
    let rules: Vec<_> = rules.filter_map(|rule| rewrite_rule(&rule.value)).collect();
    (!rules.is_empty()).then(|| Arc::new(RewriteFilter { rules }) as _)
}

/// Translates a `rewrite` rule. Its patterns were validated with the configuration, so `None` is
/// not expected.
fn rewrite_rule(from: &config::Rewrite) -> Option<RewriteRule> {
    let step = match &from.step {
        config::RewriteAction::Name { from, to, answers } => {
            let substitution = |pattern: &str, to: &str| {
                let (pattern, to) = (Regex::new(pattern).ok()?, to.to_owned());
                Some(NameSubstitution { pattern, to })
            };
            let owners = answers.iter().filter_map(|answer| match answer {
                config::AnswerRule::Name(pattern, to) => substitution(pattern, to),
                _ => None,
            });
            let targets = answers.iter().filter_map(|answer| match answer {
                config::AnswerRule::Value(pattern, to) => substitution(pattern, to),
                _ => None,
            });
            RewriteStep::Name(NameRewrite {
                from: name_match(from)?,
                to: to.clone(),
                // CoreDNS reverts exact-name rewrites in the response automatically.
                reverts: from.kind == config::NameMatchKind::Exact
                    || answers.contains(&config::AnswerRule::Auto),
                owners: owners.collect(),
                targets: targets.collect(),
            })
        }
        config::RewriteAction::Type(from, to) => RewriteStep::Type(*from, *to),
        config::RewriteAction::Class(from, to) => RewriteStep::Class(*from, *to),
        config::RewriteAction::Ttl(from, min, max) => {
            let (min, max) = (*min, *max);
            RewriteStep::Ttl(name_match(from)?, TtlRange { min, max })
        }
        config::RewriteAction::Alias { from, to } => RewriteStep::Alias(AliasRewrite {
            from: name_match(from)?,
            to: to.clone(),
        }),
        config::RewriteAction::Option(rule) => RewriteStep::Option(option_rule(rule)),
        config::RewriteAction::Rcode(from, before, after) => {
            RewriteStep::Rcode(name_match(from)?, *before, *after)
        }
    };
    Some(RewriteRule {
        continues: from.continues,
        step,
    })
}

/// Translates a rule that rewrites EDNS options.
fn option_rule(from: &config::EdnsOptionRule) -> OptionRewrite {
    OptionRewrite {
        code: from.code,
        action: match from.action {
            config::OptionAction::Set => OptionAction::Set,
            config::OptionAction::Append => OptionAction::Append,
            config::OptionAction::Replace => OptionAction::Replace,
            config::OptionAction::Unset => OptionAction::Unset,
        },
        data: match &from.data {
            config::OptionData::Octets(octets) => OptionData::Octets(octets.clone()),
            config::OptionData::Subnet(v4, v6) => OptionData::Subnet(*v4, *v6),
            config::OptionData::Variable(variable) => match variable {
                config::OptionVariable::Qname => OptionData::Qname,
                config::OptionVariable::Qtype => OptionData::Qtype,
                config::OptionVariable::ClientIp => OptionData::ClientIp,
                config::OptionVariable::ClientPort => OptionData::ClientPort,
                config::OptionVariable::Protocol => OptionData::Protocol,
                config::OptionVariable::ServerIp => OptionData::ServerIp,
                config::OptionVariable::ServerPort => OptionData::ServerPort,
            },
        },
    }
}

/// Translates a name pattern. Returns `None` if its regular expression is invalid.
fn name_match(from: &config::NamePattern) -> Option<NameMatch> {
    let text = from.text.clone();
    Some(match from.kind {
        config::NameMatchKind::Exact => NameMatch::Exact(text),
        config::NameMatchKind::Prefix => NameMatch::Prefix(text),
        config::NameMatchKind::Suffix => NameMatch::Suffix(text),
        config::NameMatchKind::Substring => NameMatch::Substring(text),
        config::NameMatchKind::Regex => NameMatch::Pattern(Regex::new(&text).ok()?),
    })
}
