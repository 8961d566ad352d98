//! Parsing of the `local` directive.

use portolan_corefile::form::{DirectiveSyntax, PropertySyntax};
use portolan_corefile::position::Located;
use portolan_corefile::scope::DirectiveParseContext;
use portolan_corefile::token::RawDirective;

use super::LocalhostSettings;

pub(crate) const FORM: DirectiveSyntax =
    DirectiveSyntax::new("local").properties(&[PropertySyntax::switch("localhost_prefix on|off")]);

pub(crate) fn setup(
    scope: &mut DirectiveParseContext<'_>,
    written: &[&RawDirective],
) -> Option<Located<LocalhostSettings>> {
    let directive = scope.last(written)?;
    scope.warn_of_arguments(directive);
    let mut local = LocalhostSettings {
        localhost_prefix: true,
    };
    scope.properties(directive, |words, _| {
        if words.current().text != "localhost_prefix" {
            return Err(words.unknown_property());
        }
        local.localhost_prefix = match words.expect()?.text.as_str() {
            "on" => true,
            "off" => false,
            other => {
                let message = format!("localhost_prefix is 'on' or 'off', not '{other}'");
                return Err(words.error(message));
            }
        };
        words.end()
    });
    Some(Located::new(local, &directive.name.position))
}
