//! Splits a master file into entries: lines, joined by parentheses, without comments (RFC 1035
//! §5.1).

use super::{ParseErrorKind, TextPosition};

/// One word or quoted string of a master file entry.
#[derive(Clone, Copy, Debug)]
pub(crate) struct MasterFileToken<'t> {
    /// The token's bytes without surrounding quotes. Escapes are not decoded.
    pub(crate) text: &'t [u8],
    pub(crate) is_quoted: bool,
    /// Whether the token follows the previous one without whitespace.
    pub(crate) is_joined: bool,
    pub(crate) position: TextPosition,
}

/// A lexer that splits a master file into entries.
#[derive(Debug)]
pub(crate) struct MasterFileLexer<'t> {
    text: &'t [u8],
    /// The byte offset of the next unread byte.
    at: usize,
    /// The current line number, starting at 1.
    line: u32,
}

/// The tokens of one record or directive in a master file.
#[derive(Debug, Default)]
pub(crate) struct MasterFileEntry<'t> {
    /// Whether the entry starts with whitespace, which means that it has the owner of the previous
    /// record.
    pub(crate) is_indented: bool,
    /// Whether a string is written as `""text""`, as in some of Cloudflare's exports.
    pub(crate) has_doubled_quotes: bool,
    /// The tokens, of which there is at least one.
    pub(crate) tokens: Vec<MasterFileToken<'t>>,
}

impl MasterFileToken<'_> {
    /// Returns whether the token is unquoted and equals `text`, ignoring case.
    pub(crate) fn is(&self, text: &str) -> bool {
        !self.is_quoted && self.text.eq_ignore_ascii_case(text.as_bytes())
    }

    /// Returns the token as a string, for numbers and mnemonics. The string is empty if the token
    /// is not UTF-8.
    pub(crate) fn ascii(&self) -> &str {
        str::from_utf8(self.text).unwrap_or_default()
    }

    /// Returns the token for use in messages, escaped and truncated to [`MAX_EXCERPT_BYTES`].
    pub(crate) fn excerpt(&self) -> String {
        excerpt(self.text)
    }
}

/// Returns the beginning of `text` for use in messages, with unprintable characters escaped.
pub(super) fn excerpt(text: &[u8]) -> String {
    let start = String::from_utf8_lossy(text.get(..MAX_EXCERPT_BYTES).unwrap_or(text));
    let characters = start.chars().map(|character| match character {
        '\\' | '"' | '\'' => character.to_string(),
        _ => character.escape_debug().to_string(),
    });
    characters.collect()
}

impl<'t> MasterFileLexer<'t> {
    pub(crate) fn new(text: &'t [u8]) -> Self {
        Self {
            text,
            at: 0,
            line: 1,
        }
    }

    /// Returns the position of the next unread byte.
    pub(crate) fn position(&self) -> TextPosition {
        TextPosition {
            line: self.line,
            at: self.at,
        }
    }

    /// Reads the next entry into `entry`. Returns `Ok(false)` at the end of the text.
    pub(crate) fn next(
        &mut self,
        entry: &mut MasterFileEntry<'t>,
    ) -> Result<bool, (TextPosition, ParseErrorKind)> {
        entry.tokens.clear();
        entry.has_doubled_quotes = false;
        let mut open = Vec::new();
        let mut is_joined = false;
        self.begin_line(entry);
        while let Some(&octet) = self.text.get(self.at) {
            let position = self.position();
            match octet {
                b'\n' => {
                    self.at += 1;
                    self.line = self.line.saturating_add(1);
                    if open.is_empty() {
                        if !entry.tokens.is_empty() {
                            return Ok(true);
                        }
                        self.begin_line(entry);
                    }
                    is_joined = false;
                    continue;
                }
                b';' => {
                    self.at += self.rest().iter().take_while(|o| **o != b'\n').count();
                    continue;
                }
                b'(' => open.push(position),
                b')' if open.pop().is_none() => {
                    return Err((position, ParseErrorKind::UnmatchedParenthesis));
                }
                b')' => {}
                _ => {
                    let blank = blank_length(self.rest());
                    if blank > 0 {
                        self.at += blank;
                        is_joined = false;
                        continue;
                    }
                    let is_doubled = !is_joined && has_doubled_quotes(self.rest());
                    entry.has_doubled_quotes |= is_doubled;
                    self.at += usize::from(is_doubled);
                    let token = self.token(position, is_joined)?;
                    self.at += usize::from(is_doubled);
                    entry.tokens.push(token);
                    is_joined = true;
                    continue;
                }
            }
            self.at += 1;
            is_joined = false;
        }
        match open.pop() {
            Some(position) => Err((position, ParseErrorKind::UnclosedParenthesis)),
            None => Ok(!entry.tokens.is_empty()),
        }
    }

    fn rest(&self) -> &'t [u8] {
        self.text.get(self.at..).unwrap_or_default()
    }

    /// Records whether a line begins with whitespace. Zero-width characters, such as byte order
    /// marks in concatenated files, are skipped first.
    fn begin_line(&mut self, entry: &mut MasterFileEntry<'t>) {
        while first_char(self.rest()).is_some_and(is_zero_width) {
            self.at += first_char(self.rest()).map_or(0, char::len_utf8);
        }
        entry.is_indented = blank_length(self.rest()) > 0;
    }

    /// Reads the token at the current offset.
    fn token(
        &mut self,
        position: TextPosition,
        is_joined: bool,
    ) -> Result<MasterFileToken<'t>, (TextPosition, ParseErrorKind)> {
        let rest = self.rest();
        let quoted = match rest.first() {
            Some(b'"') => Some(quoted(rest).ok_or((position, ParseErrorKind::UnclosedQuote))?),
            _ => typographic(rest),
        };
        let (text, length) = quoted.unwrap_or_else(|| {
            let word = word(rest);
            (word, word.len())
        });
        self.at += length;
        Ok(MasterFileToken {
            text,
            is_quoted: quoted.is_some(),
            is_joined,
            position,
        })
    }
}

/// Returns the quoted string at the start of `rest` and its length including the quotes, or `None`
/// if it is not closed on the same line.
fn quoted(rest: &[u8]) -> Option<(&[u8], usize)> {
    let mut is_escaped = false;
    for (at, &octet) in rest.iter().enumerate().skip(1) {
        match octet {
            b'\n' => return None,
            _ if is_escaped => is_escaped = false,
            b'\\' => is_escaped = true,
            b'"' => return Some((rest.get(1..at)?, at + 1)),
            _ => {}
        }
    }
    None
}

/// Returns whether `rest` begins with `""text""`, as opposed to an empty string.
fn has_doubled_quotes(rest: &[u8]) -> bool {
    let [b'"', inner @ ..] = rest else {
        return false;
    };
    let starts_with_word = matches!(inner, [b'"', text @ ..] if !word(text).is_empty());
    starts_with_word && quoted(inner).is_some_and(|(_, length)| inner.get(length) == Some(&b'"'))
}

/// Returns the string in typographic quotes at the start of `rest`, and its length including the
/// quotes.
fn typographic(rest: &[u8]) -> Option<(&[u8], usize)> {
    let is_quote = |c: char| matches!(c, '\u{201c}'..='\u{201f}');
    let open = first_char(rest).filter(|c| is_quote(*c))?.len_utf8();
    let line = rest.split(|octet| *octet == b'\n').next()?;
    let line = str::from_utf8(line.trim_ascii_end()).ok()?;
    let inner = line.get(open..)?;
    let end = inner.find(is_quote)?;
    let close = inner.get(end..)?.chars().next()?.len_utf8();
    Some((inner.get(..end)?.as_bytes(), open + end + close))
}

/// Returns the unquoted word at the start of `rest`.
fn word(rest: &[u8]) -> &[u8] {
    let mut at = 0;
    while let Some(&octet) = rest.get(at) {
        match octet {
            // These are most of the bytes of a file.
            b'*'..=b':' | b'A'..=b'Z' | b'_'..=b'z' => at += 1,
            // A backslash escapes the next byte.
            b'\\' if rest.get(at + 1).is_some_and(|next| *next != b'\n') => at += 2,
            b'\n' | b';' | b'(' | b')' | b'"' => break,
            _ if blank_length(rest.get(at..).unwrap_or_default()) > 0 => break,
            _ => at += 1,
        }
    }
    rest.get(..at).unwrap_or(rest)
}

/// Returns the length of the whitespace character at the start of `rest`, or 0 if there is none. A
/// newline is not whitespace here, but the DOS end-of-file marker is.
fn blank_length(rest: &[u8]) -> usize {
    match rest.first() {
        Some(b' ' | b'\t' | b'\r' | 0x0b | 0x0c | 0x1a) => 1,
        Some(0xc2..) => match first_char(rest) {
            Some(c) if c.is_whitespace() || is_zero_width(c) => c.len_utf8(),
            _ => 0,
        },
        _ => 0,
    }
}

fn is_zero_width(c: char) -> bool {
    matches!(c, '\u{feff}' | '\u{200b}' | '\u{2060}')
}

/// Returns the first character of `rest`, if it is valid UTF-8.
fn first_char(rest: &[u8]) -> Option<char> {
    let first = *rest.first()?;
    if first.is_ascii() {
        return Some(first.into());
    }
    let start = rest.get(..4).unwrap_or(rest);
    start.utf8_chunks().next()?.valid().chars().next()
}

/// The maximum number of bytes of a token that a message quotes.
const MAX_EXCERPT_BYTES: usize = 64;

#[cfg(test)]
mod tests {
    use portolan_proto::{Class, Section};

    use super::*;

    #[test]
    fn errors_show_unprintable_characters_escaped() {
        for (record, expected) in [
            ("a. A \u{1b}[2J", r"'\u{1b}[2J'"),
            ("a. A b\u{202e}\\.\u{fc}", "'b\\u{202e}\\.\u{fc}'"),
            ("a. DNSKEY 257 3 15 AQ\u{1d}", r"'AQ\u{1d}'"),
            ("a. IPSECKEY 1 0 2 . AQ\u{1d}", r"'AQ\u{1d}'"),
            ("a. DS 1 13 2 ab\u{7}", r"'ab\u{7}'"),
        ] {
            let error = crate::read_record(record, Section::Answer, Class::IN).unwrap_err();
            assert!(error.to_string().ends_with(expected), "{error}");
        }
    }

    #[test]
    fn entries_are_split_into_tokens() {
        for (text, expected) in [
            ("a b\tc\n", vec![vec!["a", "b", "c"]]),
            ("a ( b ; c\n d ) e", vec![vec!["a", "b", "d", "e"]]),
            ("\n ; nothing\n\na\r\nb", vec![vec!["a"], vec!["b"]]),
            (
                r#"a "b;c ( d" "" e\;f\ g"#,
                vec![vec!["a", "b;c ( d", "", r"e\;f\ g"]],
            ),
            ("a\u{a0}b\u{2003}c", vec![vec!["a", "b", "c"]]),
            (
                "a \u{201c}b c\u{201d} \u{201e}d\u{201c}",
                vec![vec!["a", "b c", "d"]],
            ),
            ("alpn=\"h2\"x", vec![vec!["alpn=", "h2", "x"]]),
            ("a\n\u{1a}", vec![vec!["a"]]),
            ("", vec![]),
        ] {
            assert_eq!(words(text), Ok(expected), "{text:?}");
        }
    }

    #[test]
    fn leading_whitespace_is_detected() {
        for (text, is_indented) in [
            ("a b", false),
            (" a", true),
            ("\n\ta", true),
            ("\u{a0}a", true),
            ("\u{feff}a", false),
            (" ; a\na", false),
            ("( a\n b )", false),
        ] {
            let mut entry = MasterFileEntry::default();
            assert_eq!(
                MasterFileLexer::new(text.as_bytes()).next(&mut entry),
                Ok(true)
            );
            assert_eq!(entry.is_indented, is_indented, "{text:?}");
        }
    }

    #[test]
    fn unbalanced_delimiters_are_reported_at_their_position() {
        for (text, line, at, error) in [
            ("a\nb ( c\nd\n", 2, 4, ParseErrorKind::UnclosedParenthesis),
            ("a\nb )\n", 2, 4, ParseErrorKind::UnmatchedParenthesis),
            ("a \"b\nc\"", 1, 2, ParseErrorKind::UnclosedQuote),
        ] {
            assert_eq!(
                words(text),
                Err((TextPosition { line, at }, error)),
                "{text:?}"
            );
        }
    }

    /// Returns the tokens of all entries.
    fn words(text: &str) -> Result<Vec<Vec<&str>>, (TextPosition, ParseErrorKind)> {
        let mut entries = MasterFileLexer::new(text.as_bytes());
        let mut entry = MasterFileEntry::default();
        let mut found = Vec::new();
        while entries.next(&mut entry)? {
            let words = entry.tokens.iter();
            found.push(words.map(|t| str::from_utf8(t.text).unwrap()).collect());
        }
        Ok(found)
    }
}
