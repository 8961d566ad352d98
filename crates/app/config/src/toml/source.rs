//! Converts the values of a TOML file to Corefile tokens with source positions.

use std::sync::Arc;

use portolan_corefile::diagnostic::{ConfigError, Diagnostics};
use portolan_corefile::env::{EnvExpansion, expand_all};
use portolan_corefile::environment::Env;
use portolan_corefile::position::SourcePosition;
use portolan_corefile::token::Token;
use toml::Spanned;
use toml::de::{DeInteger, DeValue};

const STRIDE: usize = 128;

/// A TOML value with its span in the file.
pub(super) type TomlNode<'t> = Spanned<DeValue<'t>>;

/// The text of a TOML file, with what is needed to turn its values into tokens and report errors.
pub(super) struct TomlSource<'a> {
    file: Arc<str>,
    text: &'a str,
    /// The byte offset at which each line starts.
    line_starts: Vec<usize>,
    /// The number of characters before each multiple of [`STRIDE`] bytes. A whole array may be on
    /// one line, so columns cannot be counted from its start.
    characters: Vec<usize>,
    /// Whether environment variable references are expanded.
    references: EnvExpansion,
    env: Env<'a>,
    sink: &'a mut Diagnostics,
}

impl<'a> TomlSource<'a> {
    pub(super) fn new(
        file: &Arc<str>,
        text: &'a str,
        references: EnvExpansion,
        env: Env<'a>,
        sink: &'a mut Diagnostics,
    ) -> Self {
        let breaks = text.match_indices('\n').map(|(offset, _)| offset + 1);
        let line_starts = std::iter::once(0).chain(breaks).collect();
        let counts = text.as_bytes().chunks(STRIDE).scan(0, |sum, chunk| {
            *sum += count_characters(chunk);
            Some(*sum)
        });
        sink.secrets.search(text);
        Self {
            characters: std::iter::once(0).chain(counts).collect(),
            file: Arc::clone(file),
            text,
            line_starts,
            references,
            env,
            sink,
        }
    }

    /// Reports an error at a byte offset.
    pub(super) fn error(&mut self, offset: usize, message: impl Into<String>) {
        let position = self.position(offset);
        self.sink.error(ConfigError::parsing(&position, message));
    }

    /// Counts `bytes` added to a token toward the configuration's size limit. Returns whether
    /// parsing may continue.
    pub(super) fn count_bytes(&mut self, bytes: usize, word: &Token) -> bool {
        self.sink.count_words(0, bytes, &word.position)
    }

    /// Reports a warning at a byte offset.
    pub(super) fn warn(&mut self, offset: usize, message: String) {
        let position = self.position(offset);
        self.sink.warn(&position, message);
    }

    /// Reports that a value has the wrong type.
    pub(super) fn report_type_error(&mut self, node: &TomlNode<'_>, expected: &str) {
        let found = match node.get_ref() {
            DeValue::String(text) => format!("string {text:?}"),
            DeValue::Integer(number) => format!("integer `{number}`"),
            DeValue::Float(number) => format!("floating point `{}`", number.as_str()),
            DeValue::Boolean(yes) => format!("boolean `{yes}`"),
            DeValue::Datetime(time) => format!("time `{time}`"),
            DeValue::Array(_) => "array".to_owned(),
            DeValue::Table(_) => "table".to_owned(),
        };
        let message = format!("invalid type: {found}, expected {expected}");
        self.error(node.span().start, message);
    }

    /// Converts a byte offset to a line and column.
    pub(super) fn position(&self, offset: usize) -> SourcePosition {
        let line = self
            .line_starts
            .partition_point(|start| *start <= offset)
            .max(1);
        let start = self.line_starts.get(line - 1).copied().unwrap_or_default();
        let before = self
            .characters_before(offset)
            .saturating_sub(self.characters_before(start));
        let number = |count: usize| u32::try_from(count).unwrap_or(u32::MAX);
        SourcePosition {
            file: Arc::clone(&self.file),
            line: number(line),
            column: number(before).saturating_add(1),
        }
    }

    fn characters_before(&self, offset: usize) -> usize {
        let rest = self.text.as_bytes().get(offset - offset % STRIDE..offset);
        let counted = self.characters.get(offset / STRIDE).copied();
        counted.unwrap_or_default() + rest.map_or(0, count_characters)
    }

    /// Returns the text between the start of the line and a byte offset.
    pub(super) fn line_before(&self, offset: usize) -> &'a str {
        let lines = self.line_starts.partition_point(|start| *start <= offset);
        let start = self.line_starts.get(lines.saturating_sub(1)).copied();
        self.text
            .get(start.unwrap_or_default()..offset)
            .unwrap_or_default()
    }

    /// Returns the source text of a value, or `[...]` if it spans several lines.
    pub(super) fn source_text(&self, node: &TomlNode<'_>) -> &'a str {
        let written = self.text.get(node.span()).unwrap_or_default();
        if written.contains('\n') {
            "[...]"
        } else {
            written
        }
    }

    /// Creates a token at a byte offset. Environment variable references are expanded if enabled,
    /// but the result is always a single token.
    pub(super) fn word(&mut self, text: &str, offset: usize) -> Token {
        let token = Token {
            text: text.to_owned(),
            position: self.position(offset),
            first_on_line: false,
            literal: true,
        };
        if self.references == EnvExpansion::Kept {
            return token;
        }
        let empty = Token {
            text: String::new(),
            ..token.clone()
        };
        expand_all(vec![token], self.env, self.sink)
            .pop()
            .unwrap_or(empty)
    }

    /// Splits a string token into words, each of which keeps the file position of the original
    /// token.
    pub(super) fn split(&self, token: &Token) -> Vec<Token> {
        split_words(&token.text)
            .into_iter()
            .map(|(text, literal)| Token {
                // As in a Corefile, a variable may expand to several tokens here.
                literal: literal || self.references == EnvExpansion::Replaced,
                ..token.with_text(text)
            })
            .collect()
    }

    /// Returns a token's text with environment variable references expanded.
    pub(super) fn replaced(&self, token: &Token) -> String {
        let words = expand_all(vec![token.clone()], self.env, &mut Diagnostics::default());
        words.into_iter().map(|word| word.text).collect()
    }

    /// Converts a string or integer to a token. Reports an error and returns `None` for other
    /// types.
    pub(super) fn scalar_token(&mut self, node: &TomlNode<'_>) -> Option<Token> {
        let text = scalar_text(node);
        if text.is_none() {
            self.report_type_error(node, "a string or a whole number");
        }
        Some(self.word(&text?, node.span().start))
    }

    /// Converts a string, an integer or an array of them to tokens.
    pub(super) fn token_list(&mut self, node: &TomlNode<'_>) -> Vec<Token> {
        match node.get_ref() {
            DeValue::Array(nodes) => nodes
                .iter()
                .filter_map(|node| self.scalar_token(node))
                .collect(),
            _ if scalar_text(node).is_some() => self.scalar_token(node).into_iter().collect(),
            _ => {
                self.report_type_error(node, "a string, or an array of strings");
                Vec::new()
            }
        }
    }

    /// Returns a boolean value. Reports an error and returns `None` for other types.
    pub(super) fn flag(&mut self, node: &TomlNode<'_>) -> Option<bool> {
        let flag = node.get_ref().as_bool();
        if flag.is_none() {
            self.report_type_error(node, "a boolean");
        }
        flag
    }
}

/// Counts the characters that begin in a piece of UTF-8.
fn count_characters(bytes: &[u8]) -> usize {
    bytes.iter().filter(|byte| **byte & 0xc0 != 0x80).count()
}

/// Splits a line into words, each with whether it was quoted. As in a Corefile, text in double
/// quotes is one word, and so is a variable reference whose default contains spaces.
fn split_words(line: &str) -> Vec<(String, bool)> {
    let mut words = Vec::new();
    let mut rest = line.trim_start();
    let after_last_brace = line.rsplit('}').next().unwrap_or_default().len();
    while !rest.is_empty() {
        let quoted = rest.strip_prefix('"').and_then(|rest| {
            let (word, rest) = rest.split_once('"')?;
            let is_whole = rest.is_empty() || rest.starts_with(char::is_whitespace);
            is_whole.then_some((word, rest))
        });
        if let Some((word, after)) = quoted {
            words.push((word.to_owned(), true));
            rest = after.trim_start();
            continue;
        }
        let mut is_reference = false;
        let mut before = '\0';
        let end = rest.find(|c: char| {
            let begins = before == '{' && c == '$' && rest.len() > after_last_brace;
            is_reference = begins || is_reference && c != '}';
            before = c;
            c.is_whitespace() && !is_reference
        });
        let (word, after) = rest.split_at(end.unwrap_or(rest.len()));
        words.push((word.to_owned(), false));
        rest = after.trim_start();
    }
    words
}

/// Returns the text of a string or integer, or `None` for other types.
fn scalar_text(node: &TomlNode<'_>) -> Option<String> {
    match node.get_ref() {
        DeValue::String(text) => Some(text.clone().into_owned()),
        DeValue::Integer(number) => decimal(number),
        _ => None,
    }
}

/// Formats a TOML integer of any radix in decimal.
fn decimal(number: &DeInteger<'_>) -> Option<String> {
    let number = i64::from_str_radix(number.as_str(), number.radix()).ok()?;
    Some(number.to_string())
}
