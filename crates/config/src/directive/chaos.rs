//! `chaos`: what the server says of itself to questions of class CH.

use crate::form::ArgumentFallback;
use crate::form::ArgumentForm;
use crate::form::DirectiveForm;
use crate::position::Located;
use crate::scope::DirectiveScope;
use crate::token::RawDirective;
use crate::words::ArgumentCursor;

/// How it is written.
pub(crate) const FORM: DirectiveForm = DirectiveForm::new("chaos [VERSION] [AUTHORS...]")
    .arguments(&[
        ArgumentForm::word("version").or(ArgumentFallback::Default("")),
        ArgumentForm::words("authors"),
    ]);

/// What the server says of itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChaosSettings {
    /// Its version; `None` for the true one.
    pub version: Option<String>,
    /// Who has made it.
    pub authors: Vec<String>,
}

/// What it does for queries.
pub(crate) fn note(_: &ChaosSettings) -> String {
    "answers CHAOS class queries such as version.bind".to_owned()
}

/// Reads the occurrences of `chaos`.
pub(crate) fn setup(
    scope: &mut DirectiveScope<'_>,
    written: &[&RawDirective],
) -> Option<Located<ChaosSettings>> {
    let directive = scope.last(written)?;
    let mut words = ArgumentCursor::arguments(scope.plugin, directive);
    let version = words.take().map(|token| token.text.clone());
    let authors = words.rest().iter().map(|token| token.text.clone());
    scope.ignore_properties(directive);
    let chaos = ChaosSettings {
        version: version.filter(|version| !version.is_empty()),
        authors: authors.collect(),
    };
    Some(Located::new(chaos, &directive.name.position))
}
