//! Splitting and unquoting of hand-typed lists.

/// Splits a list at commas and white space, removing quotes around the whole list or a word.
///
/// Meant for names, addresses and similar values, which never contain quotes.
pub fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| c == ',' || c.is_whitespace())
        .map(unquoted)
        .filter(|word| !word.is_empty())
}

/// Trims white space and quotes from both ends of `text`.
pub fn unquoted(text: &str) -> &str {
    text.trim_matches(|c: char| c.is_whitespace() || is_quote(c))
}

/// Returns whether a character is a straight or typographic quote.
pub fn is_quote(c: char) -> bool {
    matches!(
        c,
        '"' | '\'' | '\u{2018}'..='\u{201f}' | '\u{ab}' | '\u{bb}' | '\u{2039}' | '\u{203a}'
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_are_separated_by_commas_or_white_space() {
        for text in [
            "a b c",
            "a,b,c",
            "a, b,\tc,",
            " ,a ,, b\nc",
            "\"a, b, c\"",
            "\"a\", 'b' \"c\"",
            "\u{201c}a\u{201d} \u{2018}b\u{2019} \u{201e}c\u{201c}",
            "\u{ab}a\u{bb}\u{a0}b,\u{2039}c\u{203a}",
        ] {
            assert_eq!(words(text).collect::<Vec<_>>(), ["a", "b", "c"], "{text:?}");
        }
        for text in ["", " , ", "\"\"", "' '"] {
            assert_eq!(words(text).count(), 0, "{text:?}");
        }
    }
}
