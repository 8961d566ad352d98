//! `whoami`: responds with the client's address and port.

use portolan_corefile::form::DirectiveForm;
use portolan_corefile::position::Located;
use portolan_corefile::scope::DirectiveScope;
use portolan_corefile::token::RawDirective;
use portolan_corefile::values::read_flag;

pub(crate) const FORM: DirectiveForm = DirectiveForm::new("whoami");

/// Describes the directive's effect on queries in one line.
pub(crate) fn note((): &()) -> String {
    "answers".to_owned()
}

/// Parses the `whoami` directive of a server block.
pub(crate) fn setup(
    scope: &mut DirectiveScope<'_>,
    written: &[&RawDirective],
) -> Option<Located<()>> {
    read_flag(scope, written)
}
