//! The `minimal` directive: removes unrequested records from responses.

use portolan_corefile::form::DirectiveForm;
use portolan_corefile::position::Located;
use portolan_corefile::scope::DirectiveScope;
use portolan_corefile::token::RawDirective;
use portolan_corefile::values::read_flag;

pub(crate) const FORM: DirectiveForm = DirectiveForm::new("minimal");

pub(crate) fn note((): &()) -> String {
    "leaves the authority and additional sections out of answers".to_owned()
}

pub(crate) fn setup(
    scope: &mut DirectiveScope<'_>,
    written: &[&RawDirective],
) -> Option<Located<()>> {
    read_flag(scope, written)
}
