//! What is wrong with a configuration, and what is doubtful.
//!
//! Loading never stops at the first mistake: errors and warnings are collected
//! in a [`Sink`], and the loader decides at the end.

use std::collections::BTreeMap;
use std::fmt;

use crate::abbreviate::abbreviate;
use crate::position::SourcePosition;
use crate::secrets::Secrets;
use crate::token::Token;

/// One mistake that keeps a configuration from being used.
///
/// `Display` gives CoreDNS's form, with a column:
/// `plugin/NAME: FILE:LINE:COLUMN - Error during parsing: MESSAGE`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigError {
    /// The directive whose arguments are wrong; none for the file's structure.
    plugin: Option<&'static str>,
    /// Where the mistake is.
    position: SourcePosition,
    /// Which of the two forms of text it has.
    kind: ConfigErrorKind,
    /// What is wrong, and the fix where it is known.
    message: String,
}

/// Every mistake of a configuration, in the order of the text. Never empty.
///
/// `Display` gives one line for each mistake.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub struct ConfigErrors {
    /// The mistakes.
    errors: Vec<ConfigError>,
    /// The doubts, which may explain a mistake: a variable that is not set.
    warnings: Vec<ConfigWarning>,
}

/// Something legal that is probably not what was meant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigWarning {
    /// Where it is.
    pub position: SourcePosition,
    /// What it is.
    pub message: String,
}

/// Something written that has no effect. A [`Warning`] at the same position says why.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IgnoredDirective {
    /// The name of the directive.
    pub directive: &'static str,
    /// How much of the directive has no effect.
    pub extent: IgnoredExtent,
    /// Where it is.
    pub position: SourcePosition,
}

/// How much of a directive has no effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IgnoredExtent {
    /// All of it.
    Whole,
    /// An argument, a property or a line.
    Part,
}

/// Collects what is found while a configuration is read.
#[derive(Debug, Default)]
pub(crate) struct Diagnostics {
    /// Mistakes, in the order they were found.
    errors: Vec<ConfigError>,
    /// Doubts, in the order they were found.
    warnings: Vec<ConfigWarning>,
    /// How many comments there are.
    comments: usize,
    has_stopped: bool,
    pub(crate) ignored: Vec<IgnoredDirective>,
    pub(crate) budget: ExpansionBudget,
    /// What [`finish`](Self::finish) removes from the messages.
    pub(crate) secrets: Secrets,
}

/// The two forms of CoreDNS's error texts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ConfigErrorKind {
    /// `Error during parsing: …`
    Parsing,
    /// `Syntax error: …`
    Syntax,
}

/// The amounts that a configuration has expanded to so far. [`crate::budget`] limits them.
#[derive(Debug, Default)]
pub(crate) struct ExpansionBudget {
    pub(crate) words: usize,
    pub(crate) bytes: usize,
    pub(crate) zones: usize,
}

// === impl ConfigError ===

impl ConfigError {
    /// A mistake in the structure of the file.
    pub(crate) fn parsing(position: &SourcePosition, message: impl Into<String>) -> Self {
        Self {
            plugin: None,
            position: position.clone(),
            kind: ConfigErrorKind::Parsing,
            message: abbreviate(message.into()),
        }
    }

    /// A token that cannot stand where it does.
    pub(crate) fn syntax(token: &Token, expecting: &str, why: &str) -> Self {
        Self {
            plugin: None,
            position: token.position.clone(),
            kind: ConfigErrorKind::Syntax,
            message: abbreviate(format!(
                "Unexpected token '{}', expecting '{expecting}'{why}",
                token.text
            )),
        }
    }

    /// A mistake in a directive.
    pub(crate) fn plugin(
        plugin: &'static str,
        position: &SourcePosition,
        message: impl Into<String>,
    ) -> Self {
        Self {
            plugin: Some(plugin),
            ..Self::parsing(position, message)
        }
    }

    /// Where the mistake is.
    pub fn position(&self) -> &SourcePosition {
        &self.position
    }

    /// What is wrong, without the position.
    pub fn message(&self) -> &str {
        &self.message
    }

    /// The directive whose arguments are wrong, if it is that.
    pub fn directive(&self) -> Option<&'static str> {
        self.plugin
    }
}

impl fmt::Display for ConfigError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(plugin) = self.plugin {
            write!(f, "plugin/{plugin}: ")?;
        }
        let kind = match self.kind {
            ConfigErrorKind::Parsing => "Error during parsing",
            ConfigErrorKind::Syntax => "Syntax error",
        };
        write!(f, "{} - {kind}: {}", self.position, self.message)
    }
}

impl std::error::Error for ConfigError {}

// === impl Errors ===

impl ConfigErrors {
    /// The mistakes, in the order of the text.
    pub fn iter(&self) -> impl Iterator<Item = &ConfigError> {
        self.errors.iter()
    }

    /// What is doubtful besides, in the order of the text.
    pub fn warnings(&self) -> &[ConfigWarning] {
        &self.warnings
    }

    pub(crate) fn redacted(mut self, secrets: &Secrets) -> Self {
        let errors = self.errors.iter_mut().map(|it| &mut it.message);
        for message in errors.chain(self.warnings.iter_mut().map(|it| &mut it.message)) {
            *message = secrets.redact(message);
        }
        self
    }
}

impl From<ConfigError> for ConfigErrors {
    fn from(error: ConfigError) -> Self {
        Self {
            errors: vec![error],
            warnings: Vec::new(),
        }
    }
}

impl fmt::Display for ConfigErrors {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, error) in self.errors.iter().enumerate() {
            if index > 0 {
                writeln!(f)?;
            }
            write!(f, "{error}")?;
        }
        Ok(())
    }
}

// === impl Warning ===

impl fmt::Display for ConfigWarning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} - Warning: {}", self.position, self.message)
    }
}

// === impl Sink ===

impl Diagnostics {
    /// Notes a mistake.
    pub(crate) fn error(&mut self, error: ConfigError) {
        if self.accepts_errors() && !self.errors.contains(&error) {
            self.errors.push(error);
        }
    }

    /// Notes a doubt.
    pub(crate) fn warn(&mut self, position: &SourcePosition, message: impl Into<String>) {
        let warning = ConfigWarning {
            position: position.clone(),
            message: abbreviate(message.into()),
        };
        if self.warnings.len() < MAX_DIAGNOSTICS && !self.warnings.contains(&warning) {
            self.warnings.push(warning);
        }
    }

    /// Warns that a directive, or a part of it, has no effect.
    pub(crate) fn warn_ignored(
        &mut self,
        directive: &'static str,
        extent: IgnoredExtent,
        position: &SourcePosition,
        message: impl Into<String>,
    ) {
        self.warn(position, message);
        let is_new = || self.ignored.iter().all(|it| it.position != *position);
        if self.ignored.len() < MAX_DIAGNOSTICS && is_new() {
            self.ignored.push(IgnoredDirective {
                directive,
                extent,
                position: position.clone(),
            });
        }
    }

    /// Notes that a limit is exceeded. Later errors would follow from this one, and are dropped.
    pub(crate) fn stop(&mut self, error: ConfigError) {
        if !std::mem::replace(&mut self.has_stopped, true) {
            self.errors.push(error);
        }
    }

    /// Returns whether a limit has been exceeded.
    pub(crate) fn has_stopped(&self) -> bool {
        self.has_stopped
    }

    /// Returns whether a further error would be reported.
    pub(crate) fn accepts_errors(&self) -> bool {
        self.errors.len() < MAX_DIAGNOSTICS && !self.has_stopped
    }

    /// Notes the mistake of a failed step; gives the value of a good one.
    pub(crate) fn ok_or_record<T>(&mut self, result: Result<T, ConfigError>) -> Option<T> {
        result.map_err(|error| self.error(error)).ok()
    }

    /// Counts comments.
    pub(crate) fn count_comments(&mut self, count: usize) {
        self.comments += count;
    }

    /// How many comments have been counted.
    pub(crate) fn comments(&self) -> usize {
        self.comments
    }

    /// Whether a mistake has been noted.
    pub(crate) fn has_errors(&self) -> bool {
        !self.errors.is_empty()
    }

    /// Ends the collection: the value and the warnings, or every mistake.
    pub(crate) fn finish<T>(mut self, value: T) -> Result<(T, Vec<ConfigWarning>), ConfigErrors> {
        let mut files = BTreeMap::new();
        for position in self.positions() {
            let next = files.len();
            files.entry(position.file.to_string()).or_insert(next);
        }
        let rank = |position: &SourcePosition| {
            (
                files.get(&*position.file).copied(),
                position.line,
                position.column,
            )
        };
        self.errors.sort_by_key(|error| rank(&error.position));
        self.warnings.sort_by_key(|warning| rank(&warning.position));
        let Self {
            errors, warnings, ..
        } = self;
        let found = ConfigErrors { errors, warnings }.redacted(&self.secrets);
        if found.errors.is_empty() {
            Ok((value, found.warnings))
        } else {
            Err(found)
        }
    }

    /// Every position, in the order found.
    fn positions(&self) -> impl Iterator<Item = &SourcePosition> {
        let errors = self.errors.iter().map(|error| &error.position);
        errors.chain(self.warnings.iter().map(|warning| &warning.position))
    }
}

/// So many mistakes, or doubts, are reported; a file that is no configuration
/// at all would otherwise fill the screen.
const MAX_DIAGNOSTICS: usize = 100;
