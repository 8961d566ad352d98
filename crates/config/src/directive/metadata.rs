//! `metadata`: what is known of a query beside its message.
//!
//! It is known with and without this directive.

use crate::form::Form;
use crate::form::Part;
use crate::position::Located;
use crate::scope::Scope;
use crate::token::Directive;

/// How it is written.
pub(crate) const FORM: Form = Form::new("metadata [ZONES...]").arguments(&[Part::words("zones")]);

/// Reads the occurrences of `metadata`.
pub(crate) fn setup(scope: &mut Scope<'_>, written: &[&Directive]) -> Option<Located<()>> {
    for directive in written {
        scope.valid_zones(&directive.arguments);
        scope.no_properties(directive);
    }
    let first = written.first()?;
    Some(Located::new((), &first.name.position))
}
