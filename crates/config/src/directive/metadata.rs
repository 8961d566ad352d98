//! `metadata`: what is known of a query beside its message.
//!
//! It is known with and without this directive.

use crate::form::ArgumentForm;
use crate::form::DirectiveForm;
use crate::position::Located;
use crate::scope::DirectiveScope;
use crate::token::RawDirective;

/// How it is written.
pub(crate) const FORM: DirectiveForm =
    DirectiveForm::new("metadata [ZONES...]").arguments(&[ArgumentForm::words("zones")]);

/// Reads the occurrences of `metadata`.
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
