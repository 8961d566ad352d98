//! `bufsize`: how large responses over UDP may be.

use crate::diagnostic::ConfigError;
use crate::form::Form;
use crate::form::Part;
use crate::position::Located;
use crate::scope::Scope;
use crate::token::Directive;
use crate::words::Words;

/// How it is written.
pub(crate) const FORM: Form = Form::new("bufsize [OCTETS]").arguments(&[Part::word("octets")]);

/// What it does for queries.
pub(crate) fn note(octets: &u16) -> String {
    format!("limits UDP responses to {octets} bytes")
}

/// Reads the occurrences of `bufsize`.
pub(crate) fn setup(scope: &mut Scope<'_>, written: &[&Directive]) -> Option<Located<u16>> {
    let directive = scope.last(written)?;
    let octets = read(&mut Words::arguments(scope.plugin, directive));
    scope.ignore_properties(directive);
    let octets = scope.sink.keep(octets)?;
    Some(Located::new(octets, &directive.name.position))
}

/// Reads `[OCTETS]`.
fn read(words: &mut Words<'_>) -> Result<u16, ConfigError> {
    if words.left() == 0 {
        return Ok(DEFAULT);
    }
    let octets: u16 = words.count("bufsize")?;
    if !RANGE.contains(&octets) {
        let (least, most) = (RANGE.start(), RANGE.end());
        let message = format!("bufsize must be within {least} - {most}: {octets}");
        return Err(words.error(message));
    }
    words.end()?;
    Ok(octets)
}

/// What passes every path in one piece (RFC 9715).
const DEFAULT: u16 = 1232;

/// What a client may be told to take (RFC 6891 §6.2.5).
const RANGE: std::ops::RangeInclusive<u16> = 512..=4096;
