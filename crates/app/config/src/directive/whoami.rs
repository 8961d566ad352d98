//! `whoami`: responds with the client's address and port.

use crate::directive::debug;
use crate::form::DirectiveForm;
use crate::position::Located;
use crate::scope::DirectiveScope;
use crate::token::RawDirective;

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
    debug::setup(scope, written)
}
