//! Parsing of the `header` directive.

use std::collections::BTreeMap;

use portolan_corefile::diagnostic::ConfigError;
use portolan_corefile::form::{DirectiveSyntax, PropertySyntax};
use portolan_corefile::position::Located;
use portolan_corefile::scope::DirectiveParseContext;
use portolan_corefile::token::{RawDirective, Token};
use portolan_corefile::words::ArgumentCursor;
use portolan_proto::Flags;

use super::{HeaderFlagChanges, HeaderFlagMasks};

pub(crate) const FORM: DirectiveSyntax = DirectiveSyntax::new("header").properties(&[
    PropertySyntax::choice("query set|clear aa|ra|rd..."),
    PropertySyntax::choice("response set|clear aa|ra|rd..."),
]);

pub(crate) fn setup(
    scope: &mut DirectiveParseContext<'_>,
    written: &[&RawDirective],
) -> Option<Located<HeaderFlagChanges>> {
    let first = written.first()?;
    let mut header = HeaderFlagChanges::default();
    let mut changes = BTreeMap::new();
    for directive in written {
        scope.warn_of_arguments(directive);
        scope.properties(directive, |words, scope| {
            let (message, bits) = match words.current().text.as_str() {
                "query" => ("query", &mut header.query),
                "response" => ("response", &mut header.response),
                _ => return Err(words.unknown_property()),
            };
            read_bits(words, bits, |action, bit, flag| {
                let change = (action.text.clone(), flag.clone());
                if let Some((earlier_action, earlier)) = changes.insert((message, bit), change)
                    && earlier_action != action.text
                {
                    let used = format!("'{message} {} {}'", action.text, flag.text);
                    scope.warn_replaced(&earlier, flag, &used);
                }
            })
        });
    }
    Some(Located::new(header, &first.name.position))
}

/// Parses `set|clear FLAG...`. If two lines name the same flag, the later one wins. Calls
/// `changed` with the action, the bit and the token of each flag.
fn read_bits(
    words: &mut ArgumentCursor<'_>,
    bits: &mut HeaderFlagMasks,
    mut changed: impl FnMut(&Token, u16, &Token),
) -> Result<(), ConfigError> {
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
        changed(action, bit, token);
    }
    Ok(())
}
