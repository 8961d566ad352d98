//! The words of the data of a record, read one after the other, whatever its type.

use data_encoding::HEXLOWER_PERMISSIVE;

use super::ParseErrorKind;
use super::TextPosition;
use super::entry::Token;
use super::name::read_name;
use super::time;

/// Reads the words of the data of one record.
#[derive(Debug)]
pub(crate) struct RdataParser<'e, 't> {
    /// The words that are not read yet.
    pub(super) tokens: &'e [Token<'t>],
    /// What follows a name without a final dot.
    pub(super) origin: &'e [u8],
    /// Where the last word that was read begins.
    pub(super) position: TextPosition,
    /// The data so far.
    pub(crate) out: Vec<u8>,
}

// === impl Data ===

impl<'t> RdataParser<'_, 't> {
    /// The next word; `expected` is what is missing if there is none.
    pub(crate) fn next(&mut self, expected: &'static str) -> Result<Token<'t>, ParseErrorKind> {
        let (token, rest) = self
            .tokens
            .split_first()
            .ok_or(ParseErrorKind::Missing(expected))?;
        self.tokens = rest;
        self.position = token.position;
        Ok(*token)
    }

    /// The next word, if there is one, without reading it.
    pub(crate) fn peek(&self) -> Option<&Token<'t>> {
        self.tokens.first()
    }

    /// Reads a word as what it stands for.
    pub(crate) fn word<T>(
        &mut self,
        expected: &'static str,
        read: impl Fn(&str) -> Option<T>,
    ) -> Result<T, ParseErrorKind> {
        let token = self.next(expected)?;
        read(token.ascii()).ok_or_else(|| ParseErrorKind::Expected(expected, token.excerpt()))
    }

    /// Reads a number.
    pub(crate) fn number<T: std::str::FromStr>(
        &mut self,
        expected: &'static str,
    ) -> Result<T, ParseErrorKind> {
        self.word(expected, time::number)
    }

    /// Reads a domain name.
    pub(crate) fn name(&mut self) -> Result<(), ParseErrorKind> {
        let token = self.next("a domain name")?;
        read_name(&token, self.origin, &mut self.out)
    }

    /// Appends octets behind their length.
    pub(crate) fn push_with_length(&mut self, octets: &[u8]) -> Result<(), ParseErrorKind> {
        let length = u8::try_from(octets.len()).map_err(|_| ParseErrorKind::LongText)?;
        self.out.push(length);
        self.out.extend_from_slice(octets);
        Ok(())
    }

    /// All words that are left, as one. There has to be one, if something is
    /// `expected`.
    pub(crate) fn join_remaining(
        &mut self,
        expected: &'static str,
    ) -> Result<String, ParseErrorKind> {
        let mut text = String::new();
        while !self.tokens.is_empty() {
            text.push_str(self.next(expected)?.ascii());
        }
        match text.is_empty() && !expected.is_empty() {
            true => Err(ParseErrorKind::Missing(expected)),
            false => Ok(text),
        }
    }
}

/// The octets of hexadecimal digits.
pub(crate) fn hex(text: &str) -> Option<Vec<u8>> {
    HEXLOWER_PERMISSIVE.decode(text.as_bytes()).ok()
}
