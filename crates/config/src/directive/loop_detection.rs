//! `loop`: detection of forwarding loops.
//!
//! They are detected with and without this directive.

use crate::directive::debug;
use crate::form::DirectiveForm;
use crate::position::Located;
use crate::scope::DirectiveScope;
use crate::token::RawDirective;

/// How it is written.
pub(crate) const FORM: DirectiveForm = DirectiveForm::new("loop");

/// Reads the occurrences of `loop`.
pub(crate) fn setup(
    scope: &mut DirectiveScope<'_>,
    written: &[&RawDirective],
) -> Option<Located<()>> {
    debug::setup(scope, written)
}
