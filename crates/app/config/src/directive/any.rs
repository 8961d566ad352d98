//! The `any` directive: answers queries of type ANY with one small record.

use crate::form::DirectiveForm;
use crate::position::Located;
use crate::scope::DirectiveScope;
use crate::token::RawDirective;

pub(crate) const FORM: DirectiveForm = DirectiveForm::new("any");

pub(crate) fn note((): &()) -> String {
    "answers queries of type ANY with one small record".to_owned()
}

pub(crate) fn setup(
    scope: &mut DirectiveScope<'_>,
    written: &[&RawDirective],
) -> Option<Located<()>> {
    for directive in written {
        scope.warn_of_arguments(directive);
        scope.ignore_properties(directive);
    }
    let first = written.first()?;
    Some(Located::new((), &first.name.position))
}
