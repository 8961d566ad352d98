//! The `debug` directive: enables debug logging. If any block contains it, it applies to the whole
//! process.

use crate::form::DirectiveForm;
use crate::position::Located;
use crate::scope::DirectiveScope;
use crate::token::RawDirective;
use crate::words::ArgumentCursor;

pub(crate) const FORM: DirectiveForm = DirectiveForm::new("debug");

/// Parses the occurrences of `debug`, or of any other directive without arguments or properties.
pub(crate) fn setup(
    scope: &mut DirectiveScope<'_>,
    written: &[&RawDirective],
) -> Option<Located<()>> {
    for directive in written {
        let end = ArgumentCursor::arguments(scope.plugin, directive).end();
        scope.sink.ok_or_record(end);
        scope.no_properties(directive);
    }
    written
        .first()
        .map(|first| Located::new((), &first.name.position))
}
