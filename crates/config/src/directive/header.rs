//! `header`: bits in the header of queries and responses.

use portolan_proto::Flags;

use crate::diagnostic::ConfigError;
use crate::form::DirectiveForm;
use crate::form::PropertyForm;
use crate::position::Located;
use crate::scope::DirectiveScope;
use crate::token::RawDirective;
use crate::words::ArgumentCursor;

/// How it is written.
pub(crate) const FORM: DirectiveForm = DirectiveForm::new("header").properties(&[
    PropertyForm::choice("query set|clear aa|ra|rd..."),
    PropertyForm::choice("response set|clear aa|ra|rd..."),
]);

/// Bits that are changed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HeaderChanges {
    /// Those of queries.
    pub query: HeaderBits,
    /// Those of responses.
    pub response: HeaderBits,
}

/// Bits that are set, and others that are cleared.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HeaderBits {
    /// Those that are set.
    pub set: u16,
    /// Those that are cleared.
    pub clear: u16,
}

/// What it does for queries.
pub(crate) fn note(_: &HeaderChanges) -> String {
    "changes flags of queries and responses".to_owned()
}

/// Reads the occurrences of `header`.
pub(crate) fn setup(
    scope: &mut DirectiveScope<'_>,
    written: &[&RawDirective],
) -> Option<Located<HeaderChanges>> {
    let first = written.first()?;
    let mut header = HeaderChanges::default();
    for directive in written {
        scope.warn_of_arguments(directive);
        scope.properties(directive, |words, _| {
            let bits = match words.current().text.as_str() {
                "query" => &mut header.query,
                "response" => &mut header.response,
                _ => return Err(words.unknown_property()),
            };
            read_bits(words, bits)
        });
    }
    Some(Located::new(header, &first.name.position))
}

/// Reads `set|clear FLAG...`. Of two lines about a bit the later one counts.
fn read_bits(words: &mut ArgumentCursor<'_>, bits: &mut HeaderBits) -> Result<(), ConfigError> {
    let action = words.expect()?;
    for token in words.expect_rest()? {
        let bit = match token.text.to_ascii_lowercase().as_str() {
            "aa" => Flags::AUTHORITATIVE,
            "ra" => Flags::RECURSION_AVAILABLE,
            "rd" => Flags::RECURSION_DESIRED,
            other => {
                let message = format!("unknown header flag '{other}' (valid: aa, ra, rd)");
                return Err(words.error_at(token, message));
            }
        };
        let (on, off) = match action.text.as_str() {
            "set" => (&mut bits.set, &mut bits.clear),
            "clear" => (&mut bits.clear, &mut bits.set),
            other => {
                let message = format!("unknown action '{other}' (valid: set, clear)");
                return Err(words.error_at(action, message));
            }
        };
        *on |= bit;
        *off &= !bit;
    }
    Ok(())
}
