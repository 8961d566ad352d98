//! The `any` directive: answers queries of type ANY with one small record.

use portolan_corefile::form::DirectiveForm;
use portolan_corefile::position::Located;
use portolan_corefile::scope::DirectiveScope;
use portolan_corefile::token::RawDirective;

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
