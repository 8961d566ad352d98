//! The words of a condition.

use std::iter::Peekable;
use std::str::Chars;

use crate::ExpressionError;

/// A word, and how many characters come before it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Token {
    /// Where it begins.
    pub(crate) at: usize,
    /// What it is.
    pub(crate) kind: TokenKind,
}

/// What a word is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum TokenKind {
    /// A name, `and` and `in` among them.
    Name(String),
    /// A text between quotes.
    Text(String),
    /// A whole number.
    Number(i64),
    /// Anything else: `&&`, `(`.
    Symbol(&'static str),
}

/// Takes characters, and counts them.
struct Lexer<'t> {
    /// What is not read yet.
    rest: Peekable<Chars<'t>>,
    /// How many have been read.
    at: usize,
}

/// Reads the words of a text.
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

// === impl Kind ===

impl TokenKind {
    /// The name or the sign that it is.
    pub(crate) fn plain(&self) -> Option<&str> {
        match self {
            Self::Name(name) => Some(name),
            Self::Symbol(sign) => Some(sign),
            Self::Text(_) | Self::Number(_) => None,
        }
    }

    /// The word as it is shown in a message.
    pub(crate) fn to_display(&self) -> String {
        match self {
            Self::Name(name) => name.clone(),
            Self::Text(text) => format!("'{text}'"),
            Self::Number(number) => number.to_string(),
            Self::Symbol(sign) => (*sign).to_owned(),
        }
    }
}

// === impl Reader ===

impl Lexer<'_> {
    /// Reads a text to its closing quote.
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
                    // A pattern's own, such as `\.`: CoreDNS wants it twice there.
                    Some(other) => text.extend(['\\', other]),
                    None => {}
                },
                Some(next) => text.push(next),
            }
        }
    }

    /// Reads a whole number.
    fn number(&mut self, first: char, at: usize) -> Result<TokenKind, ExpressionError> {
        let mut digits = String::from(first);
        let is_part = |next: char| next == '.' || is_part_of_name(next);
        digits.extend(std::iter::from_fn(|| self.next_char_if(is_part)));
        let number = digits.replace('_', "").parse();
        number.map(TokenKind::Number).map_err(|_| {
            let remedy = "numbers must be integers, and a string needs quotes";
            error(
                at,
                format!("'{digits}' is not a valid number: {remedy}: '...'"),
            )
        })
    }

    /// Reads a sign of one character or two.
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
        let one = SYMBOLS.iter().find(|sign| sign.chars().eq([first]));
        one.map(|sign| TokenKind::Symbol(sign)).ok_or_else(|| {
            let message = format!("'{first}' is not supported in conditions on queries");
            error(at, message)
        })
    }

    /// Takes a character.
    fn next_char(&mut self) -> Option<char> {
        let next = self.rest.next()?;
        self.at += 1;
        Some(next)
    }

    /// Takes a character of a kind.
    fn next_char_if(&mut self, is_wanted: impl Fn(char) -> bool) -> Option<char> {
        self.rest.peek().copied().filter(|next| is_wanted(*next))?;
        self.next_char()
    }
}

/// A mistake at a place.
pub(crate) fn error(at: usize, what: impl Into<String>) -> ExpressionError {
    ExpressionError {
        at,
        what: what.into(),
    }
}

/// Whether a character may stand in a name.
fn is_part_of_name(character: char) -> bool {
    character == '_' || character.is_ascii_alphanumeric()
}

/// All signs that mean something.
const SYMBOLS: [&str; 14] = [
    "&&", "||", "==", "!=", "<=", ">=", "<", ">", "!", "(", ")", "[", "]", ",",
];
