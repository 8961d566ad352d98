//! The `loop` directive: detects forwarding loops.
//!
//! It is accepted for compatibility; loops are always detected.

use portolan_corefile::form::DirectiveSyntax;
use portolan_corefile::position::Located;
use portolan_corefile::scope::DirectiveParseContext;
use portolan_corefile::token::RawDirective;
use portolan_corefile::values::read_flag;

pub(crate) const FORM: DirectiveSyntax = DirectiveSyntax::new("loop");

pub(crate) fn setup(
    scope: &mut DirectiveParseContext<'_>,
    written: &[&RawDirective],
) -> Option<Located<()>> {
    read_flag(scope, written)
}
