//! Escapes and truncates untrusted text for logging.

/// Maximum number of characters that are logged of a text.
const MAX_LOGGED_CHARS: usize = 48;

/// Maximum number of list items that are logged.
const MAX_LISTED: usize = 8;

/// Escapes and truncates `text` for logging.
pub(crate) fn escape_for_log(text: &str) -> String {
    let mut short: String = text
        .chars()
        .take(MAX_LOGGED_CHARS)
        .flat_map(char::escape_debug)
        .collect();
    if text.chars().nth(MAX_LOGGED_CHARS).is_some() {
        short.push_str("...");
    }
    short
}

/// Escapes and joins the first few texts for logging, followed by the number of omitted ones.
pub(crate) fn escape_list_for_log<'a>(texts: impl Iterator<Item = &'a str>) -> String {
    let mut texts = texts.fuse();
    let first: Vec<String> = texts
        .by_ref()
        .take(MAX_LISTED)
        .map(escape_for_log)
        .collect();
    match texts.count() {
        0 => first.join(", "),
        more => format!("{} and {more} more", first.join(", ")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn logged_texts_are_escaped_and_truncated() {
        assert_eq!(escape_for_log("a\n\u{1b}\"b"), "a\\n\\u{1b}\\\"b");
        assert_eq!(
            escape_for_log(&"x".repeat(10_000)).len(),
            MAX_LOGGED_CHARS + 3
        );
    }
}
