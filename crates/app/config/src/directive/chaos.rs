//! The `chaos` directive: the server's answers to queries of class CH, such as `version.bind`.

use portolan_corefile::form::ArgumentFallback;
use portolan_corefile::form::ArgumentForm;
use portolan_corefile::form::DirectiveForm;
use portolan_corefile::position::Located;
use portolan_corefile::scope::DirectiveScope;
use portolan_corefile::token::RawDirective;
use portolan_corefile::words::ArgumentCursor;

pub(crate) const FORM: DirectiveForm = DirectiveForm::new("chaos [VERSION] [AUTHORS...]")
    .arguments(&[
        ArgumentForm::word("version").or(ArgumentFallback::Default("")),
        ArgumentForm::words("authors"),
    ]);

/// The version and authors that the `chaos` directive reports.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChaosSettings {
    /// The version string to report, or `None` for the real version.
    pub version: Option<String>,
    /// The author names to report.
    pub authors: Vec<String>,
}

pub(crate) fn note(_: &ChaosSettings) -> String {
    "answers CHAOS class queries such as version.bind".to_owned()
}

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
