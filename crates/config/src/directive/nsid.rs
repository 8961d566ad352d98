//! `nsid`: clients may ask for the name of the server.

use crate::form::ArgumentForm;
use crate::form::DirectiveForm;
use crate::position::Located;
use crate::scope::DirectiveScope;
use crate::token::RawDirective;

/// How it is written.
pub(crate) const FORM: DirectiveForm =
    DirectiveForm::new("nsid [NAME]").arguments(&[ArgumentForm::words("name")]);

/// What it does for queries.
pub(crate) fn note(name: &Option<String>) -> String {
    let name = name.as_deref().unwrap_or("the host name");
    format!("returns {name} as the server identifier (NSID) on request")
}

/// Reads the occurrences of `nsid`. `None` is the name of the host.
pub(crate) fn setup(
    scope: &mut DirectiveScope<'_>,
    written: &[&RawDirective],
) -> Option<Located<Option<String>>> {
    let directive = scope.once(written)?;
    scope.no_properties(directive);
    let words = directive.arguments.iter().map(|token| token.text.as_str());
    let mut name = words.collect::<Vec<_>>().join(" ");
    if let Some(first) = directive.arguments.first()
        && name.len() > MAX_NSID_LEN
    {
        let message = format!("the name is too long: only its first {MAX_NSID_LEN} bytes are sent");
        scope.warn_at(first, message);
        name.truncate(name.floor_char_boundary(MAX_NSID_LEN));
    }
    let name = (!name.is_empty()).then_some(name);
    Some(Located::new(name, &directive.name.position))
}

/// Longest name: a response of 512 octets has to have room for an answer.
const MAX_NSID_LEN: usize = 128;
