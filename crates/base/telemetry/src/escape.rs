//! Escaping of control characters that a terminal or viewer would interpret instead of display.

use std::borrow::Cow;
use std::fmt::Write as _;

/// Escapes the control and bidirectional characters that a JSON encoder leaves in strings.
///
/// They cannot occur outside of strings, so the value of the document stays the same.
pub fn json(document: &str) -> Cow<'_, str> {
    let is_left = |character: char| character >= '\x7f' && is_unsafe(character);
    replace(document, is_left, "\\u")
}

/// Escapes the control and bidirectional characters in Prometheus's text format.
///
/// The format has no escape sequence for them, so a label gets a literal backslash and the code.
pub(crate) fn exposition(text: &str) -> Cow<'_, str> {
    replace(text, |it| it != '\n' && is_unsafe(it), "\\\\u")
}

/// Returns whether a character is a Unicode line end or changes the direction of text.
pub(crate) fn changes_layout(character: char) -> bool {
    matches!(
        character,
        '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}' | '\u{200e}' | '\u{200f}' | '\u{061c}'
    )
}

fn is_unsafe(character: char) -> bool {
    character.is_control() || changes_layout(character)
}

fn replace<'t>(text: &'t str, selects: impl Fn(char) -> bool, prefix: &str) -> Cow<'t, str> {
    if !text.contains(&selects) {
        return Cow::Borrowed(text);
    }
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        if selects(character) {
            // Writing to a string does not fail.
            let _ = write!(escaped, "{prefix}{:04x}", u32::from(character));
        } else {
            escaped.push(character);
        }
    }
    Cow::Owned(escaped)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_escaped_document_has_the_same_value() {
        let value = serde_json::json!({"\u{9b}é": "\\\u{202e}\x7f\x1b\n\u{2028}"});
        let pretty = format!("{value:#}");
        let escaped = json(&pretty);
        assert!(!escaped.contains(|it| it != '\n' && is_unsafe(it)));
        let read: serde_json::Value = serde_json::from_str(&escaped).unwrap();
        assert_eq!(read, value);
    }
}
