//! The text between actions, and the words within them.

use std::borrow::Cow;

use crate::Fault;
use crate::TemplateError;

/// A part of a template.
#[derive(Debug)]
pub(crate) struct Piece<'a> {
    /// Where it begins; the first line is 1.
    pub(crate) line: usize,
    /// What it is.
    pub(crate) kind: PieceKind<'a>,
}

/// What a part of a template is.
#[derive(Debug)]
pub(crate) enum PieceKind<'a> {
    /// Text.
    Text(&'a str),
    /// An action, by its words.
    Action(Vec<Word<'a>>),
}

/// A word of an action.
#[derive(Debug)]
pub(crate) struct Word<'a> {
    /// What it is.
    pub(crate) token: Token<'a>,
    /// Whether it is apart from the word before.
    pub(crate) is_apart: bool,
}

/// What a word is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Token<'a> {
    /// A text, without its quotes.
    Text(Cow<'a, str>),
    /// A whole number.
    Number(i64),
    /// A keyword or the name of a function.
    Name(&'a str),
    /// `.Name`, without the dot.
    Field(&'a str),
    /// `$name`, without the `$`.
    Variable(&'a str),
    /// `.`.
    Dot,
    /// `(`.
    Open,
    /// `)`.
    Close,
    /// `|`.
    Pipe,
    /// `,`.
    Comma,
    /// `:=`.
    Declare,
    /// `=`.
    Assign,
}

/// The end of an action.
struct Ending<'a> {
    /// What follows.
    rest: &'a str,
    /// Whether the white space after it goes (`-}}`).
    trims: bool,
}

/// Takes a template apart.
pub(crate) fn pieces(text: &str) -> Result<Vec<Piece<'_>>, TemplateError> {
    let mut pieces = Vec::new();
    let mut rest = text;
    let mut line = 1;
    let mut trims = false;
    while let Some((before, after)) = rest.split_once(OPEN) {
        let begin = line;
        line += count_lines(before);
        let (body, trims_before) = match after.strip_prefix('-') {
            Some(body) if body.starts_with(is_space) => (body, true),
            _ => (after, false),
        };
        let before = trim(before, trims, trims_before);
        if !before.is_empty() {
            let kind = PieceKind::Text(before);
            pieces.push(Piece { line: begin, kind });
        }
        let ending = match skip_comment(body) {
            Some(ending) => ending,
            None => words(body).map(|(words, ending)| {
                let kind = PieceKind::Action(words);
                pieces.push(Piece { line, kind });
                ending
            }),
        };
        let ending = ending.map_err(|fault| TemplateError { line, fault })?;
        let action = after.get(..after.len() - ending.rest.len());
        line += count_lines(action.unwrap_or_default());
        rest = ending.rest;
        trims = ending.trims;
    }
    let last = trim(rest, trims, false);
    let kind = PieceKind::Text(last);
    pieces.push(Piece { line, kind });
    Ok(pieces)
}

/// Takes white space off a text.
fn trim(text: &str, begin: bool, end: bool) -> &str {
    let text = if begin {
        text.trim_start_matches(is_space)
    } else {
        text
    };
    if end {
        text.trim_end_matches(is_space)
    } else {
        text
    }
}

/// The end of an action that is a comment.
fn skip_comment(body: &str) -> Option<Result<Ending<'_>, Fault>> {
    let comment = body.trim_start_matches(is_space).strip_prefix("/*")?;
    let ending = comment.split_once("*/").ok_or(Fault::Open);
    Some(ending.and_then(|(_, rest)| end(rest).ok_or(Fault::Expected("'}}' after a comment"))))
}

/// The end of an action, if it is here.
fn end(text: &str) -> Option<Ending<'_>> {
    let body = text.trim_start_matches(is_space);
    if let Some(rest) = body.strip_prefix(CLOSE) {
        return Some(Ending { rest, trims: false });
    }
    let rest = body.strip_prefix('-')?.strip_prefix(CLOSE)?;
    (body.len() < text.len()).then_some(Ending { rest, trims: true })
}

/// The words of an action.
fn words(body: &str) -> Result<(Vec<Word<'_>>, Ending<'_>), Fault> {
    let mut words = Vec::new();
    let mut rest = body;
    loop {
        if let Some(ending) = end(rest) {
            return Ok((words, ending));
        }
        let next = rest.trim_start_matches(is_space);
        let is_apart = next.len() < rest.len();
        let (token, after) = word(next)?;
        words.push(Word { token, is_apart });
        rest = after;
    }
}

/// The word that a text begins with; what follows.
fn word(text: &str) -> Result<(Token<'_>, &str), Fault> {
    // A text within the double quotes of YAML has its own escaped.
    for (quote, token) in [("\\\"", false), ("`", false), ("\"", true)] {
        if let Some(quoted) = text.strip_prefix(quote) {
            if token {
                return escaped(quoted);
            }
            let (inner, rest) = quoted.split_once(quote).ok_or(Fault::OpenQuote)?;
            return Ok((Token::Text(inner.into()), rest));
        }
    }
    for (sign, token) in SIGNS {
        if let Some(rest) = text.strip_prefix(sign) {
            return Ok((token.clone(), rest));
        }
    }
    let first = text.chars().next().ok_or(Fault::Open)?;
    let after = text.get(first.len_utf8()..).unwrap_or_default();
    match first {
        '.' => {
            let (name, rest) = run(after, is_name);
            let token = if name.is_empty() {
                Token::Dot
            } else {
                Token::Field(name)
            };
            Ok((token, rest))
        }
        '$' => {
            let (name, rest) = run(after, is_name);
            Ok((Token::Variable(name), rest))
        }
        '\'' => Err(Fault::SingleQuote),
        '0'..='9' | '-' | '+' => number(text, first),
        c if is_name(c) => {
            let (name, rest) = run(text, is_name);
            Ok((Token::Name(name), rest))
        }
        c => Err(Fault::Character(c)),
    }
}

/// A number. One that is not whole is a text: nobody counts with it.
fn number(text: &str, first: char) -> Result<(Token<'_>, &str), Fault> {
    let digits = text.strip_prefix(['-', '+']).unwrap_or(text);
    let (digits, rest) = run(digits, |c| c == '.' || is_name(c));
    let whole = text.get(..text.len() - rest.len()).unwrap_or_default();
    if let Some(number) = parse_integer(whole) {
        return Ok((Token::Number(number), rest));
    }
    if digits.starts_with(|c: char| c.is_ascii_digit()) && whole.parse::<f64>().is_ok() {
        return Ok((Token::Text(whole.into()), rest));
    }
    Err(Fault::Character(first))
}

/// Reads an integer in Go's notation: decimal, or after `0x`, `0b`, `0o` or a leading zero.
pub fn parse_integer(text: &str) -> Option<i64> {
    let text = text.replace('_', "").to_ascii_lowercase();
    let unsigned = text.strip_prefix(['-', '+']).unwrap_or(&text);
    let sign = text.strip_suffix(unsigned)?;
    let (radix, digits) = match unsigned.split_at_checked(2) {
        Some(("0x", digits)) => (16, digits),
        Some(("0b", digits)) => (2, digits),
        Some(("0o", digits)) => (8, digits),
        // Go refuses 089, which can only be meant as decimal.
        _ if unsigned.starts_with('0') && !unsigned.contains(['8', '9']) => (8, unsigned),
        _ => (10, unsigned),
    };
    if digits.starts_with(['-', '+']) {
        return None;
    }
    i64::from_str_radix(&format!("{sign}{digits}"), radix).ok()
}

/// The rest of a text within double quotes; what follows.
fn escaped(text: &str) -> Result<(Token<'_>, &str), Fault> {
    let end = text.find(['"', '\\']).ok_or(Fault::OpenQuote)?;
    let (plain, mut rest) = text.split_at_checked(end).unwrap_or_default();
    if let Some(rest) = rest.strip_prefix('"') {
        return Ok((Token::Text(plain.into()), rest));
    }
    let mut unescaped = plain.to_owned();
    loop {
        let mut chars = rest.chars();
        match chars.next().ok_or(Fault::OpenQuote)? {
            '"' => return Ok((Token::Text(unescaped.into()), chars.as_str())),
            '\\' => match chars.next().ok_or(Fault::OpenQuote)? {
                'n' => unescaped.push('\n'),
                'r' => unescaped.push('\r'),
                't' => unescaped.push('\t'),
                c @ ('"' | '\\' | '\'') => unescaped.push(c),
                // No name has a use for the others: they stay as they are.
                c => unescaped.extend(['\\', c]),
            },
            c => unescaped.push(c),
        }
        rest = chars.as_str();
    }
}

/// The longest beginning of such characters; what follows.
fn run(text: &str, takes: impl Fn(char) -> bool) -> (&str, &str) {
    let end = text.find(|c| !takes(c)).unwrap_or(text.len());
    text.split_at_checked(end).unwrap_or_default()
}

/// Line feeds of a text.
fn count_lines(text: &str) -> usize {
    text.bytes().filter(|&octet| octet == b'\n').count()
}

/// Whether a character may be in a name.
fn is_name(c: char) -> bool {
    c == '_' || c.is_alphanumeric()
}

/// Whether a character is white space to Go's templates.
fn is_space(c: char) -> bool {
    matches!(c, ' ' | '\t' | '\r' | '\n')
}

/// Words that are signs; the longer ones first.
const SIGNS: &[(&str, Token<'static>)] = &[
    (":=", Token::Declare),
    ("=", Token::Assign),
    ("(", Token::Open),
    (")", Token::Close),
    ("|", Token::Pipe),
    (",", Token::Comma),
];

/// Begins an action.
const OPEN: &str = "{{";

/// Ends an action.
const CLOSE: &str = "}}";
