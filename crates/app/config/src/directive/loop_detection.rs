//! The `loop` directive: detects forwarding loops.
//!
//! It is accepted for compatibility; loops are always detected.

use portolan_corefile::form::DirectiveForm;
use portolan_corefile::position::Located;
use portolan_corefile::scope::DirectiveScope;
use portolan_corefile::token::RawDirective;
use portolan_corefile::values::read_flag;

pub(crate) const FORM: DirectiveForm = DirectiveForm::new("loop");

pub(crate) fn setup(
    scope: &mut DirectiveScope<'_>,
    written: &[&RawDirective],
) -> Option<Located<()>> {
    read_flag(scope, written)
}
