//! A cursor over the RDATA tokens of a record, with helpers that are common to all types.

use data_encoding::HEXLOWER_PERMISSIVE;

use super::entry::MasterFileToken;
use super::name::read_name;
use super::{ParseErrorKind, TextPosition, time};

/// A parser that converts the RDATA tokens of one record to wire format.
#[derive(Debug)]
pub(crate) struct RdataParser<'e, 't> {
    /// The tokens that have not been consumed yet.
    pub(super) tokens: &'e [MasterFileToken<'t>],
    /// The origin that is appended to relative names.
    pub(super) origin: &'e [u8],
    /// The position of the last consumed token.
    pub(super) position: TextPosition,
    /// The wire-format RDATA written so far.
    pub(crate) out: Vec<u8>,
}

impl<'t> RdataParser<'_, 't> {
    /// Consumes the next token. `expected` describes it in the error if there is none.
    pub(crate) fn next(
        &mut self,
        expected: &'static str,
    ) -> Result<MasterFileToken<'t>, ParseErrorKind> {
        let (token, rest) = self
            .tokens
            .split_first()
            .ok_or(ParseErrorKind::Missing(expected))?;
        self.tokens = rest;
        self.position = token.position;
        Ok(*token)
    }

    pub(crate) fn peek(&self) -> Option<&MasterFileToken<'t>> {
        self.tokens.first()
    }

    /// Consumes the next token and converts it with `read`. `expected` describes it in errors.
    pub(crate) fn word<T>(
        &mut self,
        expected: &'static str,
        read: impl Fn(&str) -> Option<T>,
    ) -> Result<T, ParseErrorKind> {
        let token = self.next(expected)?;
        read(token.ascii()).ok_or_else(|| ParseErrorKind::Expected(expected, token.excerpt()))
    }

    pub(crate) fn number<T: std::str::FromStr>(
        &mut self,
        expected: &'static str,
    ) -> Result<T, ParseErrorKind> {
        self.word(expected, time::number)
    }

    /// Parses a domain name and appends it to the output.
    pub(crate) fn name(&mut self) -> Result<(), ParseErrorKind> {
        let token = self.next("a domain name")?;
        read_name(&token, self.origin, &mut self.out)
    }

    /// Appends `octets` with a one-octet length prefix.
    pub(crate) fn push_with_length(&mut self, octets: &[u8]) -> Result<(), ParseErrorKind> {
        let length = u8::try_from(octets.len()).map_err(|_| ParseErrorKind::LongText)?;
        self.out.push(length);
        self.out.extend_from_slice(octets);
        Ok(())
    }

    /// Consumes and concatenates all remaining tokens. An empty result is an error unless
    /// `expected` is empty.
    pub(crate) fn join_remaining(
        &mut self,
        expected: &'static str,
    ) -> Result<String, ParseErrorKind> {
        let mut text = String::new();
        while !self.tokens.is_empty() {
            text.push_str(self.next(expected)?.ascii());
        }
        if text.is_empty() && !expected.is_empty() {
            Err(ParseErrorKind::Missing(expected))
        } else {
            Ok(text)
        }
    }
}

/// Decodes upper- or lower-case hexadecimal digits, or returns `None` if `text` is not valid
/// hexadecimal.
pub(crate) fn hex(text: &str) -> Option<Vec<u8>> {
    HEXLOWER_PERMISSIVE.decode(text.as_bytes()).ok()
}
