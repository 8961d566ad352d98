//! The mistakes that the parsers of nginx and Caddy report, and the counting of their lines.

/// A mistake that ends the reading of a file. It quotes nothing, because the file may have secrets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SyntaxError {
    pub(crate) line: u32,
    pub(crate) kind: SyntaxErrorKind,
}

/// The kinds of mistake in the files of nginx and Caddy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum SyntaxErrorKind {
    #[error("this '{{' is never closed")]
    UnclosedBlock,
    #[error("this '}}' closes no block")]
    ExtraBrace,
    #[error("this quote or heredoc is never closed")]
    UnclosedQuote,
    #[error("this directive does not end with ';'")]
    MissingSemicolon,
    #[error("blocks are nested more than {} deep", crate::MAX_DEPTH)]
    TooDeep,
    #[error("the file has too many words, so split it")]
    TooManyWords,
    #[error("the file has zeros in place of text, as after a power cut")]
    Zeros,
}

impl SyntaxErrorKind {
    pub(crate) fn at(self, line: u32) -> SyntaxError {
        SyntaxError { line, kind: self }
    }
}

/// Returns the length of the text before its first zero byte, and the error for that byte if there is one.
pub(crate) fn length_before_zeros(text: &[u8]) -> (usize, Option<SyntaxError>) {
    let Some(length) = memchr::memchr(0, text) else {
        return (text.len(), None);
    };
    let line = count_lines(&text[..length]).saturating_add(1);
    (length, Some(SyntaxErrorKind::Zeros.at(line)))
}

/// Returns the number of line feeds in `text`.
pub(crate) fn count_lines(text: &[u8]) -> u32 {
    let count = memchr::memchr_iter(b'\n', text).count();
    count.try_into().unwrap_or(u32::MAX)
}
