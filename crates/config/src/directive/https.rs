//! `https`: bounds on DNS over HTTPS.

use std::num::NonZeroU32;

use crate::form::Form;
use crate::form::Property;
use crate::position::Located;
use crate::scope::Scope;
use crate::token::Directive;

/// How it is written.
pub(crate) const FORM: Form =
    Form::new("https").properties(&[Property::word("max_connections NUMBER")]);

/// Bounds on a listener. Of several blocks on one address the first that has it decides.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Https {
    /// Most connections; `None` for the bounds of the server alone. Default 200.
    pub max_connections: Option<NonZeroU32>,
}

/// Reads the occurrences of `https`.
pub(crate) fn setup(scope: &mut Scope<'_>, written: &[&Directive]) -> Option<Located<Https>> {
    let directive = scope.once(written)?;
    scope.warn_of_arguments(directive);
    let mut https = Https::default();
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

impl Default for Https {
    fn default() -> Self {
        Self {
            max_connections: NonZeroU32::new(200),
        }
    }
}
