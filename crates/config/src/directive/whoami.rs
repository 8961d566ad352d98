//! `whoami`: answers with the address and the port of who asks.

use crate::directive::debug;
use crate::form::DirectiveForm;
use crate::position::Located;
use crate::scope::DirectiveScope;
use crate::token::RawDirective;

/// How it is written.
pub(crate) const FORM: DirectiveForm = DirectiveForm::new("whoami");

/// What it does for queries.
pub(crate) fn note((): &()) -> String {
    "answers".to_owned()
}

/// Reads the occurrences of `whoami`.
pub(crate) fn setup(
    scope: &mut DirectiveScope<'_>,
    written: &[&RawDirective],
) -> Option<Located<()>> {
    debug::setup(scope, written)
}
