//! `minimal`: answers without what nobody has asked for.

use crate::directive::debug;
use crate::form::DirectiveForm;
use crate::position::Located;
use crate::scope::DirectiveScope;
use crate::token::RawDirective;

/// How it is written.
pub(crate) const FORM: DirectiveForm = DirectiveForm::new("minimal");

/// What it does for queries.
pub(crate) fn note((): &()) -> String {
    "leaves the authority and additional sections out of answers".to_owned()
}

/// Reads the occurrences of `minimal`.
pub(crate) fn setup(
    scope: &mut DirectiveScope<'_>,
    written: &[&RawDirective],
) -> Option<Located<()>> {
    debug::setup(scope, written)
}
