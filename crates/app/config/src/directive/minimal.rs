//! The `minimal` directive: removes unrequested records from responses.

use crate::directive::debug;
use crate::form::DirectiveForm;
use crate::position::Located;
use crate::scope::DirectiveScope;
use crate::token::RawDirective;

pub(crate) const FORM: DirectiveForm = DirectiveForm::new("minimal");

pub(crate) fn note((): &()) -> String {
    "leaves the authority and additional sections out of answers".to_owned()
}

pub(crate) fn setup(
    scope: &mut DirectiveScope<'_>,
    written: &[&RawDirective],
) -> Option<Located<()>> {
    debug::setup(scope, written)
}
