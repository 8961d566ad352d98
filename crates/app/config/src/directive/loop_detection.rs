//! The `loop` directive: detects forwarding loops.
//!
//! It is accepted for compatibility; loops are always detected.

use crate::directive::debug;
use crate::form::DirectiveForm;
use crate::position::Located;
use crate::scope::DirectiveScope;
use crate::token::RawDirective;

pub(crate) const FORM: DirectiveForm = DirectiveForm::new("loop");

pub(crate) fn setup(
    scope: &mut DirectiveScope<'_>,
    written: &[&RawDirective],
) -> Option<Located<()>> {
    debug::setup(scope, written)
}
