//! Shortens diagnostics that quote the configuration.
//!
//! A word in a configuration can have any length: a wrong file may contain one of several
//! megabytes.

use std::borrow::Cow;

/// Shortens a long message by eliding the middle of its long words, and then of the whole message.
/// The text around a word, such as quotes and the suggested fix, is kept.
pub(crate) fn abbreviate(message: String) -> String {
    if message.len() <= MAX_UNABBREVIATED_LEN {
        return message;
    }
    let mut short = String::new();
    for piece in message.split_inclusive(char::is_whitespace) {
        short.push_str(&elide_middle(piece, MAX_WORD_CHARS));
    }
    elide_middle(&short, MAX_MESSAGE_CHARS).into_owned()
}

/// Returns `text` if it has at most `limit` characters, otherwise its beginning and end joined by
/// `...`.
fn elide_middle(text: &str, limit: usize) -> Cow<'_, str> {
    let tail = limit / 4;
    let mut from = text.char_indices().skip(limit - tail);
    let beginning = from.next().and_then(|(index, _)| text.get(..index));
    if from.nth(tail - 1).is_none() {
        return Cow::Borrowed(text);
    }
    let until = text.char_indices().nth_back(tail - 1);
    let end = until.and_then(|(index, _)| text.get(index..));
    Cow::Owned([beginning.unwrap_or(text), "...", end.unwrap_or_default()].concat())
}

/// Messages up to this length in bytes are never shortened.
const MAX_UNABBREVIATED_LEN: usize = 300;

/// The maximum number of characters kept of a word in a long message.
const MAX_WORD_CHARS: usize = 80;

/// The maximum number of characters kept of a message.
const MAX_MESSAGE_CHARS: usize = 1_000;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_of_ordinary_length_is_left_as_it_is() {
        let path = "/a".repeat(120);
        let message = format!("'{path}' cannot be read now: no such file");
        assert_eq!(abbreviate(message.clone()), message);
    }

    #[test]
    fn a_long_word_is_elided_and_the_text_around_it_is_kept() {
        let message = format!("unknown word '{}' (did you mean 'é'?)", "é".repeat(5_000));
        let start = "é".repeat(59);
        let end = "é".repeat(18);
        assert_eq!(
            abbreviate(message),
            format!("unknown word '{start}...{end}' (did you mean 'é'?)"),
        );
    }

    #[test]
    fn a_message_of_many_words_is_elided_as_a_whole() {
        let message = format!("unknown word '{}' (write 'a')", "a ".repeat(100_000));
        let short = abbreviate(message);
        assert_eq!(short.chars().count(), MAX_MESSAGE_CHARS + "...".len());
        assert!(short.starts_with("unknown word 'a a a "), "{short}");
        assert!(short.ends_with(" a a ' (write 'a')"), "{short}");
    }
}
