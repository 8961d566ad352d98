//! Parsing of the `acl` directive.

use portolan_corefile::diagnostic::ConfigError;
use portolan_corefile::form::{
    ArgumentSyntax, DirectiveSyntax, DirectiveTomlShape, PropertySyntax,
};
use portolan_corefile::mnemonic;
use portolan_corefile::position::Located;
use portolan_corefile::scope::DirectiveParseContext;
use portolan_corefile::token::{RawDirective, Token};
use portolan_corefile::values::network;
use portolan_corefile::words::ArgumentCursor;

use super::{AclAction, AclPolicy, AclRule};

pub(crate) const FORM: DirectiveSyntax = DirectiveSyntax::new("acl [ZONES...]")
    .shaped(DirectiveTomlShape::Tables)
    .arguments(&[ArgumentSyntax::words("zones")])
    .properties(&[
        PropertySyntax::line("allow [type TYPE...] [net RANGE...]"),
        PropertySyntax::line("block [type TYPE...] [net RANGE...]"),
        PropertySyntax::line("filter [type TYPE...] [net RANGE...]"),
        PropertySyntax::line("drop [type TYPE...] [net RANGE...]"),
        PropertySyntax::lines("", "rules"),
    ]);

pub(crate) fn setup(
    scope: &mut DirectiveParseContext<'_>,
    written: &[&RawDirective],
) -> Vec<Located<AclRule>> {
    let mut rules = Vec::with_capacity(written.len());
    for directive in written {
        let mut words = ArgumentCursor::arguments(scope.plugin, directive);
        let tokens = words.rest();
        let zones = scope.zones_or_own(&words, tokens);
        let mut policies = Vec::new();
        scope.properties(directive, |words, _| {
            policies.push(read_policy(words)?);
            Ok(())
        });
        if let Some(zones) = scope.sink.ok_or_record(zones) {
            let rule = AclRule { zones, policies };
            rules.push(Located::new(rule, &directive.name.position));
        }
    }
    rules
}

/// Parses `ACTION [type TYPE...] [net RANGE...]`.
fn read_policy(words: &mut ArgumentCursor<'_>) -> Result<AclPolicy, ConfigError> {
    let Some(action) = AclAction::parse(&words.current().text) else {
        let word = &words.current().text;
        let message =
            format!("unexpected token {word:?}; expect 'allow', 'block', 'filter' or 'drop'");
        return Err(words.error(message));
    };
    let mut policy = AclPolicy {
        action,
        types: Vec::new(),
        networks: Vec::new(),
    };
    while let Some(section) = words.peek() {
        if AclAction::parse(&section.text).is_some() {
            break;
        }
        match section.text.to_ascii_lowercase().as_str() {
            "type" => {
                for token in read_section(words)? {
                    let found = mnemonic::record_type(&token.text).ok_or_else(|| {
                        words.error_at(token, format!("invalid RR type {}", token.text))
                    })?;
                    policy.types.push(found);
                }
            }
            "net" => {
                for token in read_section(words)? {
                    policy.networks.push(network(words, token)?);
                }
            }
            _ => {
                let word = &section.text;
                let message = format!("unexpected token {word:?}; expect 'type' or 'net'");
                return Err(words.error_at(section, message));
            }
        }
    }
    Ok(policy)
}

/// Consumes a `type` or `net` section and returns its values, or an empty list if one of them is
/// `*`.
fn read_section<'a>(words: &mut ArgumentCursor<'a>) -> Result<Vec<&'a Token>, ConfigError> {
    let name = words.expect()?;
    let ends = |token: &Token| {
        let text = token.text.to_ascii_lowercase();
        matches!(text.as_str(), "type" | "net") || AclAction::parse(&text).is_some()
    };
    let mut found = Vec::new();
    while let Some(token) = words.peek().filter(|token| !ends(token)) {
        found.push(token);
        words.take();
    }
    if found.is_empty() {
        let message = format!("no token specified in {:?} section", name.text);
        return Err(words.error_at(name, message));
    }
    if found.iter().any(|token| token.text == "*") {
        found.clear();
    }
    Ok(found)
}

impl AclAction {
    /// Parses the name of an action, ignoring case.
    fn parse(text: &str) -> Option<Self> {
        Some(match text.to_ascii_lowercase().as_str() {
            "allow" => Self::Allow,
            "block" => Self::Block,
            "filter" => Self::Filter,
            "drop" => Self::Drop,
            _ => return None,
        })
    }
}

#[cfg(test)]
mod tests {
    use portolan_proto::Rtype;

    use super::*;
    use crate::testing::{assert_refused, parse};

    #[test]
    fn acl_has_actions_types_and_networks() {
        let block = parse(
            "acl a.org { allow net 192.0.2.0/24 2001:db8::1 ; filter type AAAA HTTPS ; block type ANY net * ; drop }",
        );
        let rule = &block.acl.first().expect("a rule").value;
        assert_eq!(rule.zones, ["a.org".parse().expect("a name")]);
        let found: Vec<_> = rule
            .policies
            .iter()
            .map(|policy| {
                let networks = policy
                    .networks
                    .iter()
                    .map(ToString::to_string)
                    .collect::<Vec<_>>()
                    .join(" ");
                (policy.action, policy.types.clone(), networks)
            })
            .collect();
        let networks = "192.0.2.0/24 2001:db8::1/128".to_owned();
        assert_eq!(
            found,
            [
                (AclAction::Allow, vec![], networks),
                (
                    AclAction::Filter,
                    vec![Rtype::AAAA, Rtype::HTTPS],
                    String::new()
                ),
                (AclAction::Block, vec![Rtype::ANY], String::new()),
                (AclAction::Drop, vec![], String::new()),
            ]
        );
    }

    #[test]
    fn errors_include_a_remedy() {
        for (text, fragment) in [
            (
                "acl { permit net 192.0.2.1 }",
                "unexpected token \"permit\"; expect 'allow', 'block', 'filter' or 'drop'",
            ),
            ("acl { block net }", "no token specified in \"net\" section"),
            (
                "acl { block net 300.0.0.0/8 }",
                "illegal CIDR notation \"300.0.0.0/8\"",
            ),
            ("acl { block type NONE }", "invalid RR type NONE"),
            ("acl { block 192.0.2.1 }", "expect 'type' or 'net'"),
        ] {
            assert_refused(text, fragment);
        }
    }
}
