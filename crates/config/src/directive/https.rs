//! `https`: bounds on DNS over HTTPS.

use std::num::NonZeroU32;

use crate::form::DirectiveForm;
use crate::form::PropertyForm;
use crate::position::Located;
use crate::scope::DirectiveScope;
use crate::token::RawDirective;

/// How it is written.
pub(crate) const FORM: DirectiveForm =
    DirectiveForm::new("https").properties(&[PropertyForm::word("max_connections NUMBER")]);

/// Bounds on a listener. Of several blocks on one address the first that has it decides.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HttpsLimits {
    /// Most connections; `None` for the bounds of the server alone. Default 200.
    pub max_connections: Option<NonZeroU32>,
}

/// Reads the occurrences of `https`.
pub(crate) fn setup(
    scope: &mut DirectiveScope<'_>,
    written: &[&RawDirective],
) -> Option<Located<HttpsLimits>> {
    let directive = scope.once(written)?;
    scope.warn_of_arguments(directive);
    let mut https = HttpsLimits::default();
    scope.properties(directive, |words, _| {
        if words.current().text != "max_connections" {
            return Err(words.unknown_property());
        }
        https.max_connections = NonZeroU32::new(words.count("max_connections")?);
        words.end()
    });
    Some(Located::new(https, &directive.name.position))
}

// === impl Https ===

impl Default for HttpsLimits {
    fn default() -> Self {
        Self {
            max_connections: NonZeroU32::new(200),
        }
    }
}
