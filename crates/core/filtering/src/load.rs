//! Reads a whole list as a stream, and decides whether it is usable.

use std::io::{self, ErrorKind, Read};
use std::sync::Arc;
use std::time::Duration;

use hyper::StatusCode;
use portolan_memory::{MemoryBudget, NotEnoughMemory, ensure_room};

use crate::lines::{ListLineReader, MAX_LINE_BYTES, NumberedLine};
use crate::rule::{ListAuthor, SkipReason, parse_line};
use crate::rule_set::{RuleId, RuleSet, RuleSetBuilder};
use crate::service_catalog::parse_catalog;

/// The number of patterns and regular expressions that all lists together may have.
pub const MAX_PATTERNS: usize = 5_000;

/// The number of skipped lines of a list that are logged.
const MAX_LOGGED_LINES: usize = 10;

/// The number of characters of a line that are shown.
const MAX_SHOWN_CHARACTERS: usize = 200;

/// The resources that a new version of a list may use, apart from the free memory.
#[derive(Debug)]
pub struct ListAllowance {
    /// The version in use. The names that both have take their memory only once.
    pub previous: Arc<RuleSet>,
    /// The number of patterns and regular expressions.
    pub patterns: usize,
}

/// The limits of one load, and what it has used of them.
pub(crate) struct LoadMeter<'a> {
    pub(crate) allowance: ListAllowance,
    /// Charges a number of bytes to the memory budget.
    pub(crate) spend: &'a mut dyn FnMut(usize) -> Result<(), NotEnoughMemory>,
    /// The memory of the rules that has been charged so far.
    charged: usize,
}

/// A list that has been read completely.
#[derive(Debug)]
pub struct ParsedList {
    /// The rules of the lines that were understood.
    pub rules: RuleSet,
    /// The number of lines that were not understood.
    pub skipped_lines: usize,
    /// The number of skipped lines that are regular expressions for addresses.
    pub address_regexes: usize,
    /// The first skipped lines.
    pub examples: Vec<SkippedLine>,
    /// The first line that matches a whole common suffix such as `com`, with that suffix.
    pub suffix_rule: Option<(ListLine, &'static str)>,
    /// Whether the last line has an ending.
    pub has_whole_lines: bool,
}

/// A line of a list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListLine {
    /// The line number, starting at 1.
    pub number: usize,
    /// The text, shortened to 200 characters. It comes from the list's publisher.
    pub text: String,
}

/// A line that was not understood.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SkippedLine {
    /// The number and the text of the line.
    pub line: ListLine,
    /// The reason why it is skipped.
    pub reason: SkipReason,
}

/// The reason why a version of a list is not used.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum ListLoadError {
    /// The list did not arrive. The text says why.
    #[error("{0}")]
    Download(String),
    /// The server asks for the next attempt after this time.
    #[error("the server answers {0}")]
    RetryLater(StatusCode, Duration),
    #[error("it has shrunk from {before} rules to {now}")]
    Shrunk { before: usize, now: usize },
    #[error("it would block {blocked} of {asked} domains that clients use{}", example(line.as_ref()))]
    BlocksMost {
        blocked: usize,
        asked: usize,
        line: Option<ListLine>,
    },
    #[error("{0}")]
    Read(io::Error),
    #[error("it is an HTML page, not a list")]
    Html,
    #[error("it is in {0} format, which is not supported")]
    OtherFormat(&'static str),
    #[error("it contains no rules")]
    NoRules,
    /// The catalog of services is not usable. The text says why.
    #[error("{0}")]
    NoCatalog(String),
    #[error("it is larger than 128 MiB")]
    TooLarge,
    #[error("the lists would have more than {MAX_PATTERNS} patterns and regular expressions")]
    TooManyPatterns,
    #[error("its regular expressions are too complex together")]
    ComplexRegexes,
    #[error(transparent)]
    OutOfMemory(#[from] NotEnoughMemory),
}

/// The format of a file or a download.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum ListFormat {
    /// Lines with rules.
    Rules,
    /// The catalog of services.
    Services,
}

impl ListLoadError {
    /// Returns whether the list has arrived, and its content is the cause.
    pub fn is_refusal(&self) -> bool {
        !matches!(
            self,
            Self::Download(_) | Self::RetryLater(..) | Self::Read(_)
        )
    }

    /// Returns whether the list did not fit into the memory, and no more is free now than at that time.
    pub fn still_lacks_memory(&self) -> bool {
        let Self::OutOfMemory(error) = self else {
            return false;
        };
        let more_bytes = error.free_mib.saturating_add(1).saturating_mul(1 << 20);
        ensure_room(more_bytes.try_into().unwrap_or(usize::MAX)).is_err()
    }
}

impl ListFormat {
    /// Reads a list in this format that may use `allowance` and the free memory. Blocks.
    pub fn parse(
        self,
        source: &mut dyn Read,
        allowance: ListAllowance,
        author: ListAuthor,
    ) -> Result<ParsedList, ListLoadError> {
        let mut budget = MemoryBudget::default();
        let mut spend = |bytes| budget.spend(bytes);
        let meter = LoadMeter::new(allowance, &mut spend);
        match self {
            Self::Rules => parse(source, meter, author),
            Self::Services => parse_catalog(source, meter),
        }
    }

    /// Returns the words for such a list in a sentence.
    pub const fn noun(self) -> &'static str {
        match self {
            Self::Rules => "list",
            Self::Services => "catalog of services",
        }
    }
}

impl Default for ListAllowance {
    /// Returns the allowance for the first version of the only list.
    fn default() -> Self {
        Self {
            previous: Arc::default(),
            patterns: MAX_PATTERNS,
        }
    }
}

impl<'a> LoadMeter<'a> {
    fn new(
        allowance: ListAllowance,
        spend: &'a mut dyn FnMut(usize) -> Result<(), NotEnoughMemory>,
    ) -> Self {
        Self {
            allowance,
            spend,
            charged: 0,
        }
    }

    /// Counts the rules that were added since the last call, and fails if they exceed a limit.
    pub(crate) fn charge(&mut self, builder: &RuleSetBuilder) -> Result<(), ListLoadError> {
        if builder.pattern_count() > self.allowance.patterns {
            return Err(ListLoadError::TooManyPatterns);
        }
        let bytes = builder.bytes();
        if bytes > self.charged {
            (self.spend)(bytes - self.charged)?;
            self.charged = bytes;
        }
        Ok(())
    }
}

fn example(line: Option<&ListLine>) -> String {
    line.map_or_else(String::new, |line| {
        format!(", for example by line {}, {}", line.number, line.text)
    })
}

/// Reads the first version of a downloaded list. Blocks.
#[cfg(any(test, fuzzing))]
pub(crate) fn parse_list(mut source: impl Read) -> Result<ParsedList, ListLoadError> {
    ListFormat::Rules.parse(&mut source, ListAllowance::default(), ListAuthor::Publisher)
}

/// Reads a list. One of nothing but comments is valid here, because a user may have emptied a file.
/// A local file, unlike a publisher's list, may block everything.
fn parse(
    source: impl Read,
    mut meter: LoadMeter<'_>,
    author: ListAuthor,
) -> Result<ParsedList, ListLoadError> {
    let mut lines = ListLineReader::new(source)?;
    let mut builder = RuleSetBuilder::new(&meter.allowance.previous, author == ListAuthor::User);
    let mut skipped_lines = 0;
    let mut examples = Vec::new();
    let mut foreign_lines = 0;
    let mut other_format = None;
    // Even a regular expression that is skipped takes time to compile.
    let mut skipped_regexes = 0;
    let mut address_regexes = 0;
    let mut is_at_start = true;
    let mut suffix_rule = None;
    while let Some(line) = lines.next_line()? {
        if is_at_start && let Some(&first) = line.text.trim_ascii_start().first() {
            is_at_start = false;
            if first == b'<' {
                return Err(ListLoadError::Html);
            }
        }
        if let Err(reason) = add_line(line.text, author, &mut builder) {
            skipped_lines += 1;
            skipped_regexes +=
                usize::from(matches!(reason, SkipReason::Regex | SkipReason::TooBroad));
            address_regexes += usize::from(reason == SkipReason::AddressRegex);
            if let SkipReason::OtherFormat(format) = reason {
                foreign_lines += 1;
                other_format = Some(format);
            }
            if examples.len() < MAX_LOGGED_LINES {
                let line = shown(&line);
                examples.push(SkippedLine { line, reason });
            }
        }
        if let Some(suffix) = builder.matched_suffix.take() {
            suffix_rule.get_or_insert_with(|| (shown(&line), suffix));
        }
        if skipped_regexes > MAX_PATTERNS {
            return Err(ListLoadError::TooManyPatterns);
        }
        meter.charge(&builder)?;
    }
    let rules = builder
        .finish()
        .map_err(|_| ListLoadError::ComplexRegexes)?;
    match other_format {
        Some(format) if foreign_lines > rules.len() => Err(ListLoadError::OtherFormat(format)),
        _ if rules.is_empty() && skipped_lines > 0 => Err(ListLoadError::NoRules),
        _ => Ok(ParsedList {
            rules,
            skipped_lines,
            address_regexes,
            examples,
            suffix_rule,
            has_whole_lines: !lines.has_partial_line,
        }),
    }
}

/// Finds the first line of a list that contains a rule. Blocks.
pub fn find_line(source: &mut dyn Read, id: RuleId) -> io::Result<Option<ListLine>> {
    let mut lines = ListLineReader::new(source)?;
    while let Some(line) = lines.next_line()? {
        let mut is_found = false;
        // An invalid name on a hosts line does not affect the others.
        let _: Result<(), SkipReason> = parse_line(line.text, ListAuthor::Publisher, &mut |rule| {
            is_found |= !rule.is_badfilter && RuleId::of(&rule) == id;
        });
        if is_found && line.text.len() <= MAX_LINE_BYTES {
            return Ok(Some(shown(&line)));
        }
    }
    Ok(None)
}

fn add_line(
    text: &[u8],
    author: ListAuthor,
    builder: &mut RuleSetBuilder,
) -> Result<(), SkipReason> {
    if text.len() > MAX_LINE_BYTES {
        return Err(SkipReason::TooLong);
    }
    let mut added = Ok(());
    parse_line(text, author, &mut |rule| {
        // A rule that is skipped does not keep the other rules of its line out.
        let result = builder.add(rule);
        added = added.and(result);
    })?;
    added
}

/// Shortens a line for display, and replaces its control characters.
fn shown(line: &NumberedLine<'_>) -> ListLine {
    let text = String::from_utf8_lossy(line.text.trim_ascii());
    let printable = text.chars().map(|character| match character {
        '\t' => ' ',
        _ if character.is_control() => char::REPLACEMENT_CHARACTER,
        _ => character,
    });
    ListLine {
        number: line.number,
        text: printable.take(MAX_SHOWN_CHARACTERS).collect(),
    }
}

impl From<io::Error> for ListLoadError {
    fn from(error: io::Error) -> Self {
        match error.kind() {
            ErrorKind::FileTooLarge => Self::TooLarge,
            _ => Self::Read(error),
        }
    }
}

#[cfg(test)]
mod tests;
