//! The words of a condition.

use std::iter::Peekable;
use std::str::Chars;

use crate::ExpressionError;

/// A word, and how many characters come before it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Word {
    /// Where it begins.
    pub(crate) at: usize,
    /// What it is.
    pub(crate) kind: Kind,
}

/// What a word is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// A name, `and` and `in` among them.
    Name(String),
    /// A text between quotes.
    Text(String),
    /// A whole number.
    Number(i64),
    /// Anything else: `&&`, `(`.
    Sign(&'static str),
}

/// Takes characters, and counts them.
struct Reader<'t> {
    /// What is not read yet.
    rest: Peekable<Chars<'t>>,
    /// How many have been read.
    at: usize,
}

/// Reads the words of a text.
pub(crate) fn words(text: &str) -> Result<Vec<Word>, ExpressionError> {
    let mut reader = Reader {
        rest: text.chars().peekable(),
        at: 0,
    };
    let mut words = Vec::new();
    loop {
        let at = reader.at;
        let Some(first) = reader.take() else {
            return Ok(words);
        };
        let kind = match first {
            _ if first.is_whitespace() => continue,
            '\'' | '"' | '`' => reader.text(first, at)?,
            '0'..='9' => reader.number(first, at)?,
            _ if is_part_of_name(first) => {
                let mut name = String::from(first);
                name.extend(std::iter::from_fn(|| reader.take_if(is_part_of_name)));
                Kind::Name(name)
            }
            _ => reader.sign(first, at)?,
        };
        words.push(Word { at, kind });
    }
}

// === impl Kind ===

impl Kind {
    /// The name or the sign that it is.
    pub(crate) fn plain(&self) -> Option<&str> {
        match self {
            Self::Name(name) => Some(name),
            Self::Sign(sign) => Some(sign),
            Self::Text(_) | Self::Number(_) => None,
        }
    }

    /// The word as it is shown in a message.
    pub(crate) fn shown(&self) -> String {
        match self {
            Self::Name(name) => name.clone(),
            Self::Text(text) => format!("'{text}'"),
            Self::Number(number) => number.to_string(),
            Self::Sign(sign) => (*sign).to_owned(),
        }
    }
}

// === impl Reader ===

impl Reader<'_> {
    /// Reads a text to its closing quote.
    fn text(&mut self, quote: char, at: usize) -> Result<Kind, ExpressionError> {
        let mut text = String::new();
        loop {
            match self.take() {
                None => return Err(error(at, "this quote is never closed")),
                Some(next) if next == quote => return Ok(Kind::Text(text)),
                Some('\\') if quote != '`' => match self.take() {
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
    fn number(&mut self, first: char, at: usize) -> Result<Kind, ExpressionError> {
        let mut digits = String::from(first);
        let is_part = |next: char| next == '.' || is_part_of_name(next);
        digits.extend(std::iter::from_fn(|| self.take_if(is_part)));
        let number = digits.replace('_', "").parse();
        number.map(Kind::Number).map_err(|_| {
            let remedy = "numbers must be integers, and a string needs quotes";
            error(
                at,
                format!("'{digits}' is not a valid number: {remedy}: '...'"),
            )
        })
    }

    /// Reads a sign of one character or two.
    fn sign(&mut self, first: char, at: usize) -> Result<Kind, ExpressionError> {
        let second = self.rest.peek().copied();
        let pair = SIGNS.iter().find(|sign| {
            let mut signs = sign.chars();
            signs.next() == Some(first) && signs.next().is_some_and(|next| Some(next) == second)
        });
        if let Some(pair) = pair {
            self.take();
            return Ok(Kind::Sign(pair));
        }
        let one = SIGNS.iter().find(|sign| sign.chars().eq([first]));
        one.map(|sign| Kind::Sign(sign)).ok_or_else(|| {
            let message = format!("'{first}' is not supported in conditions on queries");
            error(at, message)
        })
    }

    /// Takes a character.
    fn take(&mut self) -> Option<char> {
        let next = self.rest.next()?;
        self.at += 1;
        Some(next)
    }

    /// Takes a character of a kind.
    fn take_if(&mut self, is_wanted: impl Fn(char) -> bool) -> Option<char> {
        self.rest.peek().copied().filter(|next| is_wanted(*next))?;
        self.take()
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
const SIGNS: [&str; 14] = [
    "&&", "||", "==", "!=", "<=", ">=", "<", ">", "!", "(", ")", "[", "]", ",",
];
