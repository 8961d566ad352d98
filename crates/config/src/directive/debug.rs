//! `debug`: log messages of the debug level. The process as a whole has them
//! when one block asks.

use crate::form::DirectiveForm;
use crate::position::Located;
use crate::scope::DirectiveScope;
use crate::token::RawDirective;
use crate::words::ArgumentCursor;

/// How it is written.
pub(crate) const FORM: DirectiveForm = DirectiveForm::new("debug");

/// Reads the occurrences of `debug`, or of another directive that is either
/// there or not.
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
