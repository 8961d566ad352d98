//! `ready`: an HTTP endpoint that reports whether every stage is ready to answer queries.

use portolan_corefile::address::ListenAddress;
use portolan_corefile::form::{ArgumentSyntax, DirectiveSyntax, PropertySyntax};
use portolan_corefile::position::Located;
use portolan_corefile::scope::DirectiveParseContext;
use portolan_corefile::token::RawDirective;
use portolan_corefile::values::read_endpoint;
pub use portolan_runtime::readiness::ReadinessMode;

pub(crate) const FORM: DirectiveSyntax = DirectiveSyntax::new("ready [ADDRESS]")
    .arguments(&[ArgumentSyntax::word("address")])
    .properties(&[PropertySyntax::word("monitor until-ready|continuously")]);

/// The settings of the `ready` directive, which serves the readiness endpoint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReadinessSettings {
    /// The listen address. Defaults to `:8181`.
    pub address: ListenAddress,
    /// Whether the endpoint keeps checking a directive's readiness after it has been ready once.
    pub monitor: ReadinessMode,
}

/// Parses the `ready` directive of a server block.
pub(crate) fn setup(
    scope: &mut DirectiveParseContext<'_>,
    written: &[&RawDirective],
) -> Option<Located<ReadinessSettings>> {
    let directive = scope.once(written)?;
    let address = read_endpoint(directive, scope);
    let address = scope
        .sink
        .ok_or_record(address)
        .flatten()
        .unwrap_or_else(|| ListenAddress::any(8181));
    let mut ready = ReadinessSettings {
        address,
        monitor: ReadinessMode::default(),
    };
    scope.properties(directive, |words, scope| {
        match words.current().text.as_str() {
            "monitor" => {
                let token = words.expect()?;
                ready.monitor = match token.text.as_str() {
                    "until-ready" => ReadinessMode::UntilReady,
                    "continuously" => ReadinessMode::Continuously,
                    other => {
                        return Err(words.error(format!(
                        "monitor type '{other}' not supported (valid: until-ready, continuously)"
                    )));
                    }
                };
                words.end()
            }
            _ => {
                scope.ignore_property(words);
                Ok(())
            }
        }
    });
    Some(Located::new(ready, &directive.name.position))
}
