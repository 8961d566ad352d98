//! The lexer for expressions.

use std::iter::Peekable;
use std::str::Chars;

use crate::ExpressionError;

/// A token of an expression, with its source position.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Token {
    /// The start position, in characters.
    pub(crate) at: usize,
    pub(crate) kind: TokenKind,
}

/// The kind and value of an expression token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum TokenKind {
    /// An identifier or a keyword such as `and` or `in`.
    Name(String),
    /// A string literal.
    Text(String),
    /// An integer literal.
    Number(i64),
    /// An operator or punctuation, such as `&&` or `(`.
    Symbol(&'static str),
}

/// A character cursor that tracks its position in the expression.
struct Lexer<'t> {
    rest: Peekable<Chars<'t>>,
    /// The number of characters consumed.
    at: usize,
}

/// Splits an expression into tokens.
pub(crate) fn tokens(text: &str) -> Result<Vec<Token>, ExpressionError> {
    let mut lexer = Lexer {
        rest: text.chars().peekable(),
        at: 0,
    };
    let mut words = Vec::new();
    loop {
        let at = lexer.at;
        let Some(first) = lexer.next_char() else {
            return Ok(words);
        };
        let kind = match first {
            _ if first.is_whitespace() => continue,
            '\'' | '"' | '`' => lexer.text(first, at)?,
            '0'..='9' => lexer.number(first, at)?,
            _ if is_part_of_name(first) => {
                let mut name = String::from(first);
                name.extend(std::iter::from_fn(|| lexer.next_char_if(is_part_of_name)));
                TokenKind::Name(name)
            }
            _ => lexer.sign(first, at)?,
        };
        words.push(Token { at, kind });
    }
}

impl TokenKind {
    /// Returns the text of an identifier or symbol, or `None` for a literal.
    pub(crate) fn plain(&self) -> Option<&str> {
        match self {
            Self::Name(name) => Some(name),
            Self::Symbol(sign) => Some(sign),
            Self::Text(_) | Self::Number(_) => None,
        }
    }

    /// Formats the token for an error message.
    pub(crate) fn to_display(&self) -> String {
        match self {
            Self::Name(name) => name.clone(),
            Self::Text(text) => format!("'{text}'"),
            Self::Number(number) => number.to_string(),
            Self::Symbol(sign) => (*sign).to_owned(),
        }
    }
}

impl Lexer<'_> {
    /// Lexes a string literal up to its closing quote.
    fn text(&mut self, quote: char, at: usize) -> Result<TokenKind, ExpressionError> {
        let mut text = String::new();
        loop {
            match self.next_char() {
                None => return Err(error(at, "this quote is never closed")),
                Some(next) if next == quote => return Ok(TokenKind::Text(text)),
                Some('\\') if quote != '`' => match self.next_char() {
                    Some('n') => text.push('\n'),
                    Some('r') => text.push('\r'),
                    Some('t') => text.push('\t'),
                    Some(escaped @ ('\\' | '\'' | '"' | '`')) => text.push(escaped),
                    // Regex escapes such as `\.` are kept; CoreDNS requires a double backslash for
                    // them.
                    Some(other) => text.extend(['\\', other]),
                    None => {}
                },
                Some(next) => text.push(next),
            }
        }
    }

    /// Lexes an integer literal.
    fn number(&mut self, first: char, at: usize) -> Result<TokenKind, ExpressionError> {
        let mut digits = String::from(first);
        let is_part = |next: char| next == '.' || is_part_of_name(next);
        digits.extend(std::iter::from_fn(|| self.next_char_if(is_part)));
        digits
            .replace('_', "")
            .parse()
            .map(TokenKind::Number)
            .map_err(|_| {
                let remedy = "numbers must be integers, and a string needs quotes";
                error(
                    at,
                    format!("'{digits}' is not a valid number: {remedy}: '...'"),
                )
            })
    }

    /// Lexes a symbol of one or two characters.
    fn sign(&mut self, first: char, at: usize) -> Result<TokenKind, ExpressionError> {
        let second = self.rest.peek().copied();
        let pair = SYMBOLS.iter().find(|sign| {
            let mut signs = sign.chars();
            signs.next() == Some(first) && signs.next().is_some_and(|next| Some(next) == second)
        });
        if let Some(pair) = pair {
            self.next_char();
            return Ok(TokenKind::Symbol(pair));
        }
        SYMBOLS
            .iter()
            .find(|sign| sign.chars().eq([first]))
            .map(|sign| TokenKind::Symbol(sign))
            .ok_or_else(|| {
                let message = format!("'{first}' is not supported in conditions on queries");
                error(at, message)
            })
    }

    fn next_char(&mut self) -> Option<char> {
        let next = self.rest.next()?;
        self.at += 1;
        Some(next)
    }

    fn next_char_if(&mut self, is_wanted: impl Fn(char) -> bool) -> Option<char> {
        self.rest.peek().copied().filter(|next| is_wanted(*next))?;
        self.next_char()
    }
}

pub(crate) fn error(at: usize, what: impl Into<String>) -> ExpressionError {
    ExpressionError {
        at,
        what: what.into(),
    }
}

/// Returns whether a character is valid in an identifier.
fn is_part_of_name(character: char) -> bool {
    character == '_' || character.is_ascii_alphanumeric()
}

/// All operators and punctuation.
const SYMBOLS: [&str; 14] = [
    "&&", "||", "==", "!=", "<=", ">=", "<", ">", "!", "(", ")", "[", "]", ",",
];
