//! Splits a file of nginx into words and punctuation.

use crate::syntax_error::{SyntaxError, SyntaxErrorKind, count_lines};

/// One element of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Token<'a> {
    /// A word without its quotes. Its escapes remain, because neither names nor paths have any.
    Word(&'a [u8]),
    Semicolon,
    OpenBrace,
    CloseBrace,
}

/// The unread part of a file.
pub(super) struct Lexer<'a> {
    rest: &'a [u8],
    line: u32,
}

impl<'a> Lexer<'a> {
    pub(super) fn new(text: &'a [u8]) -> Self {
        Self {
            rest: text,
            line: 1,
        }
    }

    /// Returns the next token with its line, or `None` at the end.
    pub(super) fn next_token(&mut self) -> Result<Option<(Token<'a>, u32)>, SyntaxError> {
        loop {
            let line = self.line;
            let token = match self.rest {
                [] => return Ok(None),
                [b'#', ..] => {
                    self.skip_line();
                    continue;
                }
                [octet, ..] if octet.is_ascii_whitespace() => {
                    self.advance(1);
                    continue;
                }
                [b';', ..] => self.take_punctuation(Token::Semicolon),
                [b'{', ..] => self.take_punctuation(Token::OpenBrace),
                [b'}', ..] => self.take_punctuation(Token::CloseBrace),
                [b'"' | b'\'', ..] => Token::Word(self.take_quoted()?),
                _ => Token::Word(self.take_word()),
            };
            return Ok(Some((token, line)));
        }
    }

    /// Skips the code of a directive such as `access_by_lua_block`, and its closing brace. Lua has other
    /// comments and strings than nginx.
    pub(super) fn skip_lua(&mut self) -> Result<(), SyntaxError> {
        let unclosed = SyntaxErrorKind::UnclosedBlock.at(self.line);
        let mut depth = 1_usize;
        while depth > 0 {
            match self.rest {
                [] => return Err(unclosed),
                [b'-', b'-', ..] => {
                    self.advance(2);
                    if !self.skip_long_brackets() {
                        self.skip_line();
                    }
                }
                [b'"' | b'\'', ..] => {
                    self.take_quoted()?;
                }
                [b'[', ..] => {
                    if !self.skip_long_brackets() {
                        self.advance(1);
                    }
                }
                [octet, ..] => {
                    match octet {
                        b'{' => depth += 1,
                        b'}' => depth -= 1,
                        _ => {}
                    }
                    self.advance(1);
                }
            }
        }
        Ok(())
    }

    /// Skips a text of Lua such as `[[…]]` or `[==[…]==]`, and returns whether one starts here.
    fn skip_long_brackets(&mut self) -> bool {
        let Some(inner) = self.rest.strip_prefix(b"[") else {
            return false;
        };
        let level = inner.iter().take_while(|octet| **octet == b'=').count();
        if inner.get(level) != Some(&b'[') {
            return false;
        }
        let end = format!("]{}]", "=".repeat(level));
        let found = memchr::memmem::find(self.rest, end.as_bytes());
        self.advance(found.map_or(self.rest.len(), |start| start + end.len()));
        true
    }

    fn take_punctuation(&mut self, token: Token<'a>) -> Token<'a> {
        self.advance(1);
        token
    }

    /// Takes a word, in which `#`, `}` and quotes are ordinary characters.
    fn take_word(&mut self) -> &'a [u8] {
        let mut length = 0;
        loop {
            length += match self.rest.get(length..).unwrap_or_default() {
                [b'\\', _, ..] | [b'$', b'{', ..] => 2,
                [] | [b';' | b'{', ..] => break,
                [octet, ..] if octet.is_ascii_whitespace() => break,
                _ => 1,
            };
        }
        self.advance(length)
    }

    /// Takes a string that starts with a quote, and returns its content.
    fn take_quoted(&mut self) -> Result<&'a [u8], SyntaxError> {
        let unclosed = SyntaxErrorKind::UnclosedQuote.at(self.line);
        let quote = self.advance(1).first();
        let mut length = 0;
        loop {
            length += match self.rest.get(length) {
                None => return Err(unclosed),
                Some(b'\\') => 2,
                octet if octet == quote => break,
                Some(_) => 1,
            };
        }
        let content = self.advance(length);
        self.advance(1);
        Ok(content)
    }

    fn skip_line(&mut self) {
        self.advance(memchr::memchr(b'\n', self.rest).unwrap_or(self.rest.len()));
    }

    fn advance(&mut self, length: usize) -> &'a [u8] {
        let (taken, rest) = self.rest.split_at(length.min(self.rest.len()));
        self.rest = rest;
        self.line += count_lines(taken);
        taken
    }
}
