//! Splits a Caddyfile into words, braces and the ends of lines.

use crate::syntax_error::{SyntaxError, SyntaxErrorKind, count_lines};

/// One element of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Token<'a> {
    /// A word without its quotes. Its escapes remain, because neither names nor paths have any.
    Word(&'a str),
    OpenBrace,
    CloseBrace,
    EndOfLine,
}

/// The unread part of a file.
pub(super) struct Lexer<'a> {
    rest: &'a str,
    line: u32,
}

impl<'a> Lexer<'a> {
    pub(super) fn new(text: &'a str) -> Self {
        Self {
            rest: text,
            line: 1,
        }
    }

    /// Returns the next token with its line, or `None` at the end.
    pub(super) fn next_token(&mut self) -> Result<Option<(Token<'a>, u32)>, SyntaxError> {
        loop {
            let is_blank = |character: char| character != '\n' && character.is_whitespace();
            self.rest = self.rest.trim_start_matches(is_blank);
            let line = self.line;
            let unclosed = SyntaxErrorKind::UnclosedQuote.at(line);
            let token = match self.rest.as_bytes() {
                [] => return Ok(None),
                [b'#', ..] => {
                    self.advance(self.rest.find('\n').unwrap_or(self.rest.len()));
                    continue;
                }
                // A backslash continues the line.
                [b'\\', b'\n', ..] | [b'\\', b'\r', b'\n', ..] => {
                    self.take_until("\n");
                    continue;
                }
                [b'\n', ..] => {
                    self.advance(1);
                    Token::EndOfLine
                }
                [b'`', ..] => {
                    self.advance(1);
                    Token::Word(self.take_until("`").ok_or(unclosed)?)
                }
                [b'"', ..] => Token::Word(self.take_quoted().ok_or(unclosed)?),
                _ => match self.take_word() {
                    "{" => Token::OpenBrace,
                    "}" => Token::CloseBrace,
                    word => match self.heredoc_marker(word) {
                        Some(marker) => Token::Word(self.take_until(marker).ok_or(unclosed)?),
                        None => Token::Word(word),
                    },
                },
            };
            return Ok(Some((token, line)));
        }
    }

    /// Takes a word, in which `#`, braces and quotes are ordinary characters.
    fn take_word(&mut self) -> &'a str {
        let end = self.rest.find(char::is_whitespace);
        let (word, rest) = self.rest.split_at(end.unwrap_or(self.rest.len()));
        let is_continued = word.ends_with('\\') && is_at_end_of_line(rest);
        self.advance(word.len() - usize::from(is_continued))
    }

    /// Returns the marker if `word`, which has just been taken, starts a heredoc.
    fn heredoc_marker(&self, word: &'a str) -> Option<&'a str> {
        let marker = word.strip_prefix("<<")?;
        (!marker.is_empty() && is_at_end_of_line(self.rest)).then_some(marker)
    }

    /// Takes a string in double quotes, and returns its content.
    fn take_quoted(&mut self) -> Option<&'a str> {
        self.advance(1);
        let mut length = 0;
        loop {
            length += match self.rest.as_bytes().get(length)? {
                b'"' => break,
                b'\\' => 2,
                _ => 1,
            };
        }
        let content = self.advance(length);
        self.advance(1);
        Some(content)
    }

    /// Takes the text up to and including `end`, and returns it without that.
    fn take_until(&mut self, end: &str) -> Option<&'a str> {
        let content = self.advance(self.rest.find(end)?);
        self.advance(end.len());
        Some(content)
    }

    fn advance(&mut self, length: usize) -> &'a str {
        let (taken, rest) = self.rest.split_at(length);
        self.rest = rest;
        self.line += count_lines(taken.as_bytes());
        taken
    }
}

fn is_at_end_of_line(rest: &str) -> bool {
    rest.starts_with('\n') || rest.starts_with("\r\n")
}
