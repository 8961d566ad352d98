//! The text between actions, and the words within them.

use std::borrow::Cow;

use crate::TemplateError;
use crate::TemplateErrorKind;

/// A part of a template.
#[derive(Debug)]
pub(crate) struct TemplateSegment<'a> {
    /// Where it begins; the first line is 1.
    pub(crate) line: usize,
    /// What it is.
    pub(crate) kind: SegmentKind<'a>,
}

/// What a part of a template is.
#[derive(Debug)]
pub(crate) enum SegmentKind<'a> {
    /// Text.
    Text(&'a str),
    /// An action, by its words.
    Action(Vec<SpacedToken<'a>>),
}

/// A word of an action.
#[derive(Debug)]
pub(crate) struct SpacedToken<'a> {
    /// What it is.
    pub(crate) token: Token<'a>,
    /// Whether it is apart from the word before.
    pub(crate) follows_space: bool,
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
struct ActionEnd<'a> {
    /// What follows.
    rest: &'a str,
    /// Whether the white space after it goes (`-}}`).
    trims: bool,
}

/// Takes a template apart.
pub(crate) fn segments(text: &str) -> Result<Vec<TemplateSegment<'_>>, TemplateError> {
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
            let kind = SegmentKind::Text(before);
            pieces.push(TemplateSegment { line: begin, kind });
        }
        let ending = match skip_comment(body) {
            Some(ending) => ending,
            None => tokens(body).map(|(words, ending)| {
                let kind = SegmentKind::Action(words);
                pieces.push(TemplateSegment { line, kind });
                ending
            }),
        };
        let ending = ending.map_err(|error_kind| TemplateError {
            line,
            fault: error_kind,
        })?;
        let action = after.get(..after.len() - ending.rest.len());
        line += count_lines(action.unwrap_or_default());
        rest = ending.rest;
        trims = ending.trims;
    }
    let last = trim(rest, trims, false);
    let kind = SegmentKind::Text(last);
    pieces.push(TemplateSegment { line, kind });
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
fn skip_comment(body: &str) -> Option<Result<ActionEnd<'_>, TemplateErrorKind>> {
    let comment = body.trim_start_matches(is_space).strip_prefix("/*")?;
    let ending = comment
        .split_once("*/")
        .ok_or(TemplateErrorKind::UnclosedAction);
    Some(ending.and_then(|(_, rest)| {
        match_action_end(rest).ok_or(TemplateErrorKind::Expected("'}}' after a comment"))
    }))
}

/// The end of an action, if it is here.
fn match_action_end(text: &str) -> Option<ActionEnd<'_>> {
    let body = text.trim_start_matches(is_space);
    if let Some(rest) = body.strip_prefix(CLOSE) {
        return Some(ActionEnd { rest, trims: false });
    }
    let rest = body.strip_prefix('-')?.strip_prefix(CLOSE)?;
    (body.len() < text.len()).then_some(ActionEnd { rest, trims: true })
}

/// The words of an action.
fn tokens(body: &str) -> Result<(Vec<SpacedToken<'_>>, ActionEnd<'_>), TemplateErrorKind> {
    let mut words = Vec::new();
    let mut rest = body;
    loop {
        if let Some(ending) = match_action_end(rest) {
            return Ok((words, ending));
        }
        let next = rest.trim_start_matches(is_space);
        let follows_space = next.len() < rest.len();
        let (token, after) = next_token(next)?;
        words.push(SpacedToken {
            token,
            follows_space,
        });
        rest = after;
    }
}

/// The word that a text begins with; what follows.
fn next_token(text: &str) -> Result<(Token<'_>, &str), TemplateErrorKind> {
    // A text within the double quotes of YAML has its own escaped.
    for (quote, token) in [("\\\"", false), ("`", false), ("\"", true)] {
        if let Some(quoted) = text.strip_prefix(quote) {
            if token {
                return lex_quoted_string(quoted);
            }
            let (inner, rest) = quoted
                .split_once(quote)
                .ok_or(TemplateErrorKind::UnclosedQuote)?;
            return Ok((Token::Text(inner.into()), rest));
        }
    }
    for (sign, token) in PUNCTUATION {
        if let Some(rest) = text.strip_prefix(sign) {
            return Ok((token.clone(), rest));
        }
    }
    let first = text
        .chars()
        .next()
        .ok_or(TemplateErrorKind::UnclosedAction)?;
    let after = text.get(first.len_utf8()..).unwrap_or_default();
    match first {
        '.' => {
            let (name, rest) = split_while(after, is_name);
            let token = if name.is_empty() {
                Token::Dot
            } else {
                Token::Field(name)
            };
            Ok((token, rest))
        }
        '$' => {
            let (name, rest) = split_while(after, is_name);
            Ok((Token::Variable(name), rest))
        }
        '\'' => Err(TemplateErrorKind::SingleQuote),
        '0'..='9' | '-' | '+' => number(text, first),
        c if is_name(c) => {
            let (name, rest) = split_while(text, is_name);
            Ok((Token::Name(name), rest))
        }
        c => Err(TemplateErrorKind::Character(c)),
    }
}

/// A number. One that is not whole is a text: nobody counts with it.
fn number(text: &str, first: char) -> Result<(Token<'_>, &str), TemplateErrorKind> {
    let digits = text.strip_prefix(['-', '+']).unwrap_or(text);
    let (digits, rest) = split_while(digits, |c| c == '.' || is_name(c));
    let whole = text.get(..text.len() - rest.len()).unwrap_or_default();
    if let Some(number) = parse_integer(whole) {
        return Ok((Token::Number(number), rest));
    }
    if digits.starts_with(|c: char| c.is_ascii_digit()) && whole.parse::<f64>().is_ok() {
        return Ok((Token::Text(whole.into()), rest));
    }
    Err(TemplateErrorKind::Character(first))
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
fn lex_quoted_string(text: &str) -> Result<(Token<'_>, &str), TemplateErrorKind> {
    let end = text
        .find(['"', '\\'])
        .ok_or(TemplateErrorKind::UnclosedQuote)?;
    let (plain, mut rest) = text.split_at_checked(end).unwrap_or_default();
    if let Some(rest) = rest.strip_prefix('"') {
        return Ok((Token::Text(plain.into()), rest));
    }
    let mut unescaped = plain.to_owned();
    loop {
        let mut chars = rest.chars();
        match chars.next().ok_or(TemplateErrorKind::UnclosedQuote)? {
            '"' => return Ok((Token::Text(unescaped.into()), chars.as_str())),
            '\\' => match chars.next().ok_or(TemplateErrorKind::UnclosedQuote)? {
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
fn split_while(text: &str, accepts: impl Fn(char) -> bool) -> (&str, &str) {
    let end = text.find(|c| !accepts(c)).unwrap_or(text.len());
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
const PUNCTUATION: &[(&str, Token<'static>)] = &[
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
