//! `chaos`: what the server says of itself to questions of class CH.

use crate::form::Form;
use crate::form::Missing;
use crate::form::Part;
use crate::position::Located;
use crate::scope::Scope;
use crate::token::Directive;
use crate::words::Words;

/// How it is written.
pub(crate) const FORM: Form = Form::new("chaos [VERSION] [AUTHORS...]").arguments(&[
    Part::word("version").or(Missing::Default("")),
    Part::words("authors"),
]);

/// What the server says of itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Chaos {
    /// Its version; `None` for the true one.
    pub version: Option<String>,
    /// Who has made it.
    pub authors: Vec<String>,
}

/// What it does for queries.
pub(crate) fn note(_: &Chaos) -> String {
    "answers CHAOS class queries such as version.bind".to_owned()
}

/// Reads the occurrences of `chaos`.
pub(crate) fn setup(scope: &mut Scope<'_>, written: &[&Directive]) -> Option<Located<Chaos>> {
    let directive = scope.last(written)?;
    let mut words = Words::arguments(scope.plugin, directive);
    let version = words.take().map(|token| token.text.clone());
    let authors = words.rest().iter().map(|token| token.text.clone());
    scope.ignore_properties(directive);
    let chaos = Chaos {
        version: version.filter(|version| !version.is_empty()),
        authors: authors.collect(),
    };
    Some(Located::new(chaos, &directive.name.position))
}
