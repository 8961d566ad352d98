//! Parses a Caddyfile into lines and blocks.
//!
//! The meaning of a line depends on the place where its file is imported. So a file is kept as text, which is
//! much smaller than its lines, and is parsed again for each search.

use std::borrow::Cow;
use std::sync::Arc;

use super::lexer::{Lexer, Token};
use crate::environment::EnvVariables;
use crate::expansion::BYTES_PER_COST;
use crate::site::Place;
use crate::syntax_error::{SyntaxError, SyntaxErrorKind, length_before_zeros};
use crate::{MAX_DEPTH, MAX_VARIABLES};

/// A Caddyfile or a file that it imports, with the known variables filled in.
#[derive(Clone, Debug)]
pub(crate) struct CaddyFile {
    text: Box<str>,
    /// The number of its words and braces.
    word_count: usize,
    /// The variables whose defaults it uses in lines that can give names.
    pub(super) defaults: Box<[UsedDefault]>,
}

/// The default of a variable without a known value.
#[derive(Clone, Debug)]
pub(super) struct UsedDefault {
    pub(super) variable: Box<str>,
    pub(super) line: u32,
    /// Whether it is `localhost` or below it, and so gives no name.
    pub(super) is_localhost: bool,
}

/// The words of one line, with the block that they open. One without either is a [gap](Line::GAP).
#[derive(Clone, Debug, Default)]
pub(super) struct Line<'t> {
    pub(super) words: Vec<Word<'t>>,
    pub(super) block: Option<Vec<Self>>,
}

/// A word with its position.
#[derive(Clone, Debug)]
pub(super) struct Word<'t> {
    pub(super) text: Cow<'t, str>,
    pub(super) file: &'t Arc<str>,
    pub(super) line: u32,
}

/// The lines of a file so far.
#[derive(Default)]
struct Parser<'t> {
    /// The lines of the innermost open block.
    lines: Vec<Line<'t>>,
    words: Vec<Word<'t>>,
    outer: Vec<OpenBlock<'t>>,
    word_count: usize,
}

struct OpenBlock<'t> {
    lines_before: Vec<Line<'t>>,
    words: Vec<Word<'t>>,
    line: u32,
}

/// The maximum number of words and braces in a file.
const MAX_WORDS: usize = 400_000;

/// The maximum number of bytes by which placeholders can lengthen a text. Further ones stay unknown.
const MAX_GROWTH: usize = 1 << 20;

/// The most memory that a word takes in its line, which is when it has the line to itself.
pub(super) const WORD_BYTES: usize = size_of::<Word<'_>>() + 2 * size_of::<Line<'_>>();

impl CaddyFile {
    /// Fills in the variables of a file, and checks it. If it has a mistake, the lines before that are used.
    pub(crate) fn parse(text: &[u8], variables: &EnvVariables) -> (Self, Option<SyntaxError>) {
        let text = String::from_utf8_lossy(text);
        let defaults = used_defaults(&text, variables).into();
        // Caddy leaves out a variable that is not set, but we cannot tell whether it is.
        let text = replace_placeholders(&text, "{$", |reference| match reference.split_once(':') {
            Some((name, default)) => Some(variables.get(name).map_or(default, String::as_str)),
            None => variables.get(reference).map(String::as_str),
        });
        let path = Arc::default();
        let mut parser = Parser::default();
        let error = parser.read(&text, &path).err();
        let word_count = parser.word_count;
        drop(parser);
        let file = Self {
            text: text.into(),
            word_count,
            defaults,
        };
        (file, error)
    }

    /// Returns the cost of reading the file, in the unit of an expansion's budget.
    pub(super) fn cost(&self) -> usize {
        self.word_count + self.text.len() / BYTES_PER_COST
    }

    /// Estimates the memory of the file's [`lines`](Self::lines).
    pub(super) fn lines_memory(&self) -> usize {
        self.word_count * WORD_BYTES
    }

    /// Returns the size of the file in bytes.
    pub(crate) fn size(&self) -> usize {
        self.text.len()
    }

    /// Returns the top-level lines of the file, which is at `path`.
    pub(super) fn lines<'t>(&'t self, path: &'t Arc<str>) -> Vec<Line<'t>> {
        let mut parser = Parser::default();
        if parser.read(&self.text, path).is_err() {
            // The last line may be cut off.
            parser.words.clear();
            while !parser.outer.is_empty() {
                parser.lines.push(Line::GAP);
                parser.close_block();
            }
            parser.lines.push(Line::GAP);
        }
        parser.lines
    }
}

impl Line<'_> {
    /// Stands for lines that could not be read.
    pub(super) const GAP: Self = Self {
        words: Vec::new(),
        block: None,
    };

    pub(super) fn is_gap(&self) -> bool {
        self.words.is_empty() && self.block.is_none()
    }

    /// Returns the text of the first word, or an empty string.
    pub(super) fn first_word(&self) -> &str {
        self.words.first().map_or("", |word| &word.text)
    }

    /// Returns whether the line opens a block, and starts with a word that cannot be a directive or a matcher.
    pub(super) fn starts_site(&self) -> bool {
        let first = self.first_word();
        self.block.is_some()
            && !first.starts_with('@')
            && (first.contains(['.', ':', '(', '{']) || ["", "localhost"].contains(&first))
    }
}

impl Word<'_> {
    pub(super) fn place(&self) -> Place {
        Place::new(self.file, self.line)
    }

    /// Returns the text between `start` and `end`, if the word has them at its ends.
    pub(super) fn between(&self, start: &str, end: &str) -> Option<&str> {
        self.text.strip_circumfix(start, end)
    }
}

impl<'t> Parser<'t> {
    fn read(&mut self, text: &'t str, file: &'t Arc<str>) -> Result<(), SyntaxError> {
        let (length, zeros) = length_before_zeros(text.as_bytes());
        let (before_zeros, _) = text.split_at(length);
        let result = self.read_tokens(Lexer::new(before_zeros), file);
        if let Some(zeros) = zeros {
            return Err(zeros);
        }
        result?;
        self.end_line();
        Ok(())
    }

    fn read_tokens(&mut self, mut lexer: Lexer<'t>, file: &'t Arc<str>) -> Result<(), SyntaxError> {
        while let Some((token, line)) = lexer.next_token()? {
            self.word_count += usize::from(token != Token::EndOfLine);
            if self.word_count > MAX_WORDS {
                return Err(SyntaxErrorKind::TooManyWords.at(line));
            }
            match token {
                Token::Word(text) => {
                    let text = text.into();
                    self.words.push(Word { text, file, line });
                }
                Token::EndOfLine => self.end_line(),
                Token::OpenBrace if self.outer.len() == MAX_DEPTH => {
                    return Err(SyntaxErrorKind::TooDeep.at(line));
                }
                Token::OpenBrace => self.open_block(line),
                Token::CloseBrace => {
                    if !self.close_block() {
                        return Err(SyntaxErrorKind::ExtraBrace.at(line));
                    }
                }
            }
        }
        if let Some(block) = self.outer.last() {
            return Err(SyntaxErrorKind::UnclosedBlock.at(block.line));
        }
        Ok(())
    }

    fn end_line(&mut self) {
        if !self.words.is_empty() {
            let words = self.take_words();
            self.lines.push(Line { words, block: None });
        }
    }

    fn open_block(&mut self, line: u32) {
        let mut words = self.take_words();
        // The brace of a site may be on the line after its addresses.
        let has_addresses =
            |last: &mut Line<'_>| last.block.is_none() && last.first_word() != "import";
        if words.is_empty()
            && let Some(last) = self.lines.pop_if(has_addresses)
        {
            words = last.words;
        }
        self.outer.push(OpenBlock {
            lines_before: std::mem::take(&mut self.lines),
            words,
            line,
        });
    }

    /// Closes the innermost block, and returns whether there was one.
    fn close_block(&mut self) -> bool {
        self.end_line();
        let Some(OpenBlock {
            lines_before,
            words,
            ..
        }) = self.outer.pop()
        else {
            return false;
        };
        let mut block = std::mem::replace(&mut self.lines, lines_before);
        block.shrink_to_fit();
        self.lines.push(Line {
            words,
            block: Some(block),
        });
        true
    }

    /// Takes the words of the current line, without spare capacity.
    #[expect(clippy::drain_collect, reason = "the buffer serves the next line")]
    fn take_words(&mut self) -> Vec<Word<'t>> {
        self.words.drain(..).collect()
    }
}

/// Returns the variables without a value that have a default in a line which can give a name. The search cannot
/// find them, because their defaults are filled in before it.
fn used_defaults(text: &str, variables: &EnvVariables) -> Vec<UsedDefault> {
    let mut defaults = Vec::new();
    for (line, number) in text.lines().zip(1..) {
        if !line.contains("{$") || !may_give_name(line) {
            continue;
        }
        for piece in line.split("{$").skip(1) {
            let reference = piece.split('}').next().unwrap_or_default();
            if let Some((variable, default)) = reference.split_once(':')
                && !variables.contains_key(variable)
                && defaults.len() < MAX_VARIABLES
            {
                defaults.push(UsedDefault {
                    variable: variable.into(),
                    line: number,
                    is_localhost: default.ends_with("localhost"),
                });
            }
        }
    }
    defaults
}

/// Returns whether a line has the addresses of a site, a `host` matcher, an import or a bind. Other lines may have
/// secrets.
fn may_give_name(line: &str) -> bool {
    let words: Vec<_> = line.split_whitespace().take(4).collect();
    let without_matcher_name = match &words[..] {
        [name, rest @ ..] if name.starts_with('@') => rest,
        words => words,
    };
    match without_matcher_name {
        ["host" | "import" | "bind" | "default_bind", ..] | ["not", "host", ..] => true,
        // Directives and the names of headers have none of these characters.
        [first, ..] if without_matcher_name == words => {
            !first.starts_with(['#', '"', '`']) && first.contains(['.', ':', ','])
        }
        _ => false,
    }
}

/// Replaces each placeholder that begins with `start` and ends with `}`, if `value` knows the text in between.
pub(super) fn replace_placeholders<'a>(
    text: &'a str,
    start: &str,
    mut value: impl FnMut(&'a str) -> Option<&'a str>,
) -> Cow<'a, str> {
    if !text.contains(start) {
        return text.into();
    }
    let mut pieces = text.split(start);
    let mut result = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        let known = piece
            .split_once('}')
            .and_then(|(name, rest)| Some([value(name)?, rest]));
        match known {
            Some(parts) if result.len() < text.len() + MAX_GROWTH => result.extend(parts),
            _ => result.extend([start, piece]),
        }
    }
    result.into()
}
