//! The `health` directive: an HTTP endpoint that reports that the process is alive.

use std::time::Duration;

use portolan_corefile::address::ListenAddress;
use portolan_corefile::form::{ArgumentSyntax, DirectiveSyntax, PropertySyntax};
use portolan_corefile::position::Located;
use portolan_corefile::scope::DirectiveParseContext;
use portolan_corefile::token::RawDirective;
use portolan_corefile::values::read_endpoint;

pub(crate) const FORM: DirectiveSyntax = DirectiveSyntax::new("health [ADDRESS]")
    .arguments(&[ArgumentSyntax::word("address")])
    .properties(&[PropertySyntax::word("lameduck DURATION")]);

/// The settings of the HTTP health endpoint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HealthSettings {
    /// The address to listen on. Default `:8080`.
    pub address: ListenAddress,
    /// The time for which the server keeps answering after the shutdown signal. Default zero.
    pub lameduck: Duration,
}

pub(crate) fn setup(
    scope: &mut DirectiveParseContext<'_>,
    written: &[&RawDirective],
) -> Option<Located<HealthSettings>> {
    let directive = scope.last(written)?;
    let address = read_endpoint(directive, scope);
    let address = scope
        .sink
        .ok_or_record(address)
        .flatten()
        .unwrap_or_else(|| ListenAddress::any(8080));
    let mut health = HealthSettings {
        address,
        lameduck: Duration::ZERO,
    };
    scope.properties(directive, |words, scope| {
        match words.current().text.as_str() {
            "lameduck" => {
                let token = words.expect()?;
                health.lameduck = scope.duration_or_zero(words, token).map_err(|error| {
                    words.error(format!(
                        "unable to parse lameduck duration value: '{}' : {}",
                        token.text,
                        error.message()
                    ))
                })?;
                words.end()
            }
            _ => Err(words.unknown_property()),
        }
    });
    Some(Located::new(health, &directive.name.position))
}
