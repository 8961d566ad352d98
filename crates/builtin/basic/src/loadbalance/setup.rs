//! Parsing of the `loadbalance` directive.

use std::time::Duration;

use portolan_corefile::diagnostic::{ConfigError, IgnoredDirectiveExtent};
use portolan_corefile::form::{ArgumentSyntax, DirectiveSyntax, PropertySyntax};
use portolan_corefile::position::Located;
use portolan_corefile::scope::DirectiveParseContext;
use portolan_corefile::token::RawDirective;
use portolan_corefile::values::network;
use portolan_corefile::words::ArgumentCursor;

use super::{LoadBalancePolicy, LoadBalanceSettings};

pub(crate) const FORM: DirectiveSyntax =
    DirectiveSyntax::new("loadbalance [round_robin | weighted WEIGHTFILE]")
        .arguments(&[ArgumentSyntax::word("policy"), ArgumentSyntax::word("file")])
        .properties(&[
            PropertySyntax::word("reload DURATION"),
            PropertySyntax::words("prefer CIDR..."),
        ]);

pub(crate) fn setup(
    scope: &mut DirectiveParseContext<'_>,
    written: &[&RawDirective],
) -> Option<Located<LoadBalanceSettings>> {
    let directive = scope.last(written)?;
    let policy = read_policy(
        &mut ArgumentCursor::arguments(scope.plugin, directive),
        scope,
    );
    let policy = scope
        .sink
        .ok_or_record(policy)
        .unwrap_or(LoadBalancePolicy::RoundRobin);
    let mut balance = LoadBalanceSettings {
        policy,
        prefer: Vec::new(),
    };
    scope.properties(directive, |words, scope| {
        match words.current().text.as_str() {
            "prefer" => {
                for token in words.expect_rest()? {
                    balance.prefer.push(network(words, token)?);
                }
                Ok(())
            }
            "reload" => {
                let LoadBalancePolicy::Weighted { reload, .. } = &mut balance.policy else {
                    let message = "reload is ignored: it belongs to 'loadbalance weighted FILE'";
                    scope.warn_ignored(words.current(), IgnoredDirectiveExtent::Part, message);
                    words.take();
                    return Ok(());
                };
                *reload = Some(words.duration("reload")?).filter(|interval| !interval.is_zero());
                words.end()
            }
            _ => Err(words.unknown_property()),
        }
    });
    Some(Located::new(balance, &directive.name.position))
}

/// Parses `[round_robin | weighted FILE]`.
fn read_policy(
    words: &mut ArgumentCursor<'_>,
    scope: &DirectiveParseContext<'_>,
) -> Result<LoadBalancePolicy, ConfigError> {
    let Some(token) = words.take() else {
        return Ok(LoadBalancePolicy::RoundRobin);
    };
    let policy = match token.text.as_str() {
        "round_robin" => LoadBalancePolicy::RoundRobin,
        "weighted" => {
            let file = words
                .take()
                .ok_or_else(|| words.error("missing weight file argument"))?;
            LoadBalancePolicy::Weighted {
                file: scope.path(&file.text),
                reload: Some(Duration::from_secs(30)),
            }
        }
        other => {
            return Err(words.error(format!(
                "unknown policy: {other} (valid: round_robin, weighted FILE)"
            )));
        }
    };
    words.end()?;
    Ok(policy)
}
