//! `local`: names of this very host.

use crate::form::DirectiveForm;
use crate::form::PropertyForm;
use crate::position::Located;
use crate::scope::DirectiveScope;
use crate::token::RawDirective;

/// How it is written.
pub(crate) const FORM: DirectiveForm =
    DirectiveForm::new("local").properties(&[PropertyForm::switch("localhost_prefix on|off")]);

/// Names of this very host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LocalhostSettings {
    /// Whether `localhost` with any domain behind it is this host as well. Default yes.
    pub localhost_prefix: bool,
}

/// What it does for queries.
pub(crate) fn note(_: &LocalhostSettings) -> String {
    "answers for localhost".to_owned()
}

/// Reads the occurrences of `local`.
pub(crate) fn setup(
    scope: &mut DirectiveScope<'_>,
    written: &[&RawDirective],
) -> Option<Located<LocalhostSettings>> {
    let directive = scope.last(written)?;
    scope.warn_of_arguments(directive);
    let mut local = LocalhostSettings {
        localhost_prefix: true,
    };
    scope.properties(directive, |words, _| {
        if words.current().text != "localhost_prefix" {
            return Err(words.unknown_property());
        }
        local.localhost_prefix = match words.expect()?.text.as_str() {
            "on" => true,
            "off" => false,
            other => {
                let message = format!("localhost_prefix is 'on' or 'off', not '{other}'");
                return Err(words.error(message));
            }
        };
        words.end()
    });
    Some(Located::new(local, &directive.name.position))
}
