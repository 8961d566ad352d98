//! The template lexer, which splits a template into literal text and tokenized actions.

use std::borrow::Cow;

use crate::{TemplateError, TemplateErrorKind};

/// A run of literal template text or one `{{ … }}` action, with its line number.
#[derive(Debug)]
pub(crate) struct TemplateSegment<'a> {
    /// The 1-based line on which the segment starts.
    pub(crate) line: usize,
    pub(crate) kind: TemplateSegmentKind<'a>,
}

/// The content of a template segment.
#[derive(Debug)]
pub(crate) enum TemplateSegmentKind<'a> {
    Text(&'a str),
    /// The tokens between `{{` and `}}`.
    Action(Vec<TokenWithSpacing<'a>>),
}

/// A token of a `{{ … }}` template action, and whether white space precedes it.
#[derive(Debug)]
pub(crate) struct TokenWithSpacing<'a> {
    pub(crate) token: Token<'a>,
    pub(crate) follows_space: bool,
}

/// A lexical token within a `{{ … }}` template action.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Token<'a> {
    /// A string literal, without its quotes.
    Text(Cow<'a, str>),
    /// An integer literal.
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

/// The closing delimiter of an action and the text after it.
struct ActionCloseDelimiter<'a> {
    /// The template text after the closing delimiter.
    rest: &'a str,
    /// Whether white space after the action is trimmed (`-}}`).
    trims: bool,
}

/// Splits a template into literal text and actions.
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
            let kind = TemplateSegmentKind::Text(before);
            pieces.push(TemplateSegment { line: begin, kind });
        }
        let scanned = match skip_comment(body) {
            Some(ending) => ending,
            None => tokens(body).map(|(words, ending)| {
                let kind = TemplateSegmentKind::Action(words);
                pieces.push(TemplateSegment { line, kind });
                ending
            }),
        };
        let ending = scanned.map_err(|fault| TemplateError { line, fault })?;
        let action = after.get(..after.len() - ending.rest.len());
        line += count_lines(action.unwrap_or_default());
        rest = ending.rest;
        trims = ending.trims;
    }
    let last = trim(rest, trims, false);
    let kind = TemplateSegmentKind::Text(last);
    pieces.push(TemplateSegment { line, kind });
    Ok(pieces)
}

/// Trims white space from the beginning or end of `text`, as requested.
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

/// Skips a comment action. Returns `None` if `body` does not start with a comment.
fn skip_comment(body: &str) -> Option<Result<ActionCloseDelimiter<'_>, TemplateErrorKind>> {
    let comment = body.trim_start_matches(is_space).strip_prefix("/*")?;
    let ending = comment
        .split_once("*/")
        .ok_or(TemplateErrorKind::UnclosedAction);
    Some(ending.and_then(|(_, rest)| {
        match_action_end(rest).ok_or(TemplateErrorKind::Expected("'}}' after a comment"))
    }))
}

/// Matches the closing delimiter of an action at the start of `text`.
fn match_action_end(text: &str) -> Option<ActionCloseDelimiter<'_>> {
    let body = text.trim_start_matches(is_space);
    if let Some(rest) = body.strip_prefix(CLOSE) {
        return Some(ActionCloseDelimiter { rest, trims: false });
    }
    let rest = body.strip_prefix('-')?.strip_prefix(CLOSE)?;
    (body.len() < text.len()).then_some(ActionCloseDelimiter { rest, trims: true })
}

/// Tokenizes an action up to its closing delimiter.
fn tokens(
    body: &str,
) -> Result<(Vec<TokenWithSpacing<'_>>, ActionCloseDelimiter<'_>), TemplateErrorKind> {
    let mut words = Vec::new();
    let mut rest = body;
    loop {
        if let Some(ending) = match_action_end(rest) {
            return Ok((words, ending));
        }
        let next = rest.trim_start_matches(is_space);
        let follows_space = next.len() < rest.len();
        let (token, after) = next_token(next)?;
        words.push(TokenWithSpacing {
            token,
            follows_space,
        });
        rest = after;
    }
}

/// Returns the first token of `text` and the remaining text.
fn next_token(text: &str) -> Result<(Token<'_>, &str), TemplateErrorKind> {
    // Inside a double-quoted YAML string, the template's own quotes are escaped.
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

/// Lexes a number. Floats become string tokens, because there is no floating-point arithmetic.
fn number(text: &str, first: char) -> Result<(Token<'_>, &str), TemplateErrorKind> {
    let digits = text.trim_prefix(['-', '+']);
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
    let unsigned = text.trim_prefix(['-', '+']);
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

/// Lexes a double-quoted string after its opening quote. Returns the token and the remaining text.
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
                // Other escapes are irrelevant to host names and are kept verbatim.
                c => unescaped.extend(['\\', c]),
            },
            c => unescaped.push(c),
        }
        rest = chars.as_str();
    }
}

/// Splits `text` after the longest prefix whose characters satisfy `accepts`.
fn split_while(text: &str, accepts: impl Fn(char) -> bool) -> (&str, &str) {
    let end = text.find(|c| !accepts(c)).unwrap_or(text.len());
    text.split_at_checked(end).unwrap_or_default()
}

fn count_lines(text: &str) -> usize {
    text.bytes().filter(|&octet| octet == b'\n').count()
}

fn is_name(c: char) -> bool {
    c == '_' || c.is_alphanumeric()
}

/// Whether a character is white space to Go's templates.
fn is_space(c: char) -> bool {
    matches!(c, ' ' | '\t' | '\r' | '\n')
}

/// The punctuation tokens, longest first.
const PUNCTUATION: &[(&str, Token<'static>)] = &[
    (":=", Token::Declare),
    ("=", Token::Assign),
    ("(", Token::Open),
    (")", Token::Close),
    ("|", Token::Pipe),
    (",", Token::Comma),
];

/// The opening delimiter of an action.
const OPEN: &str = "{{";

/// The closing delimiter of an action.
const CLOSE: &str = "}}";
