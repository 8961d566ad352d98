//! The `metadata` directive: makes metadata about a query available to other directives.
//!
//! It is accepted for compatibility; the metadata is always available.

use portolan_corefile::form::{ArgumentSyntax, DirectiveSyntax};
use portolan_corefile::position::Located;
use portolan_corefile::scope::DirectiveParseContext;
use portolan_corefile::token::RawDirective;

pub(crate) const FORM: DirectiveSyntax =
    DirectiveSyntax::new("metadata [ZONES...]").arguments(&[ArgumentSyntax::words("zones")]);

pub(crate) fn setup(
    scope: &mut DirectiveParseContext<'_>,
    written: &[&RawDirective],
) -> Option<Located<()>> {
    for directive in written {
        scope.valid_zones(&directive.arguments);
        scope.no_properties(directive);
    }
    let first = written.first()?;
    Some(Located::new((), &first.name.position))
}
