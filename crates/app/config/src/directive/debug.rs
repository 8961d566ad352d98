//! The `debug` directive: enables debug logging. If any block contains it, it applies to the whole
//! process.

use portolan_corefile::form::DirectiveSyntax;
pub(crate) use portolan_corefile::values::read_flag as setup;

pub(crate) const FORM: DirectiveSyntax = DirectiveSyntax::new("debug");
