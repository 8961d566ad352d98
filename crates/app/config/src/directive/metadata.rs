//! The `metadata` directive: makes metadata about a query available to other directives.
//!
//! It is accepted for compatibility; the metadata is always available.

use portolan_corefile::form::{ArgumentForm, DirectiveForm};
use portolan_corefile::position::Located;
use portolan_corefile::scope::DirectiveScope;
use portolan_corefile::token::RawDirective;

pub(crate) const FORM: DirectiveForm =
    DirectiveForm::new("metadata [ZONES...]").arguments(&[ArgumentForm::words("zones")]);

pub(crate) fn setup(
    scope: &mut DirectiveScope<'_>,
    written: &[&RawDirective],
) -> Option<Located<()>> {
    for directive in written {
        scope.valid_zones(&directive.arguments);
        scope.no_properties(directive);
    }
    let first = written.first()?;
    Some(Located::new((), &first.name.position))
}
