//! Configuration errors and warnings.
//!
//! Loading does not stop at the first error: errors and warnings are collected in [`Diagnostics`],
//! and the loader decides at the end.

use std::collections::BTreeMap;
use std::fmt;

use portolan_memory::MemoryBudget;

use crate::abbreviate::abbreviate;
use crate::position::SourcePosition;
use crate::secrets::ConfigSecrets;
use crate::token::Token;

/// An error that keeps a configuration from being used.
///
/// `Display` uses the format of CoreDNS, with a column added: `plugin/NAME: FILE:LINE:COLUMN -
/// Error during parsing: MESSAGE`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigError {
    /// The directive with the invalid arguments, or `None` for an error in the file's structure.
    plugin: Option<&'static str>,
    position: SourcePosition,
    kind: ConfigErrorKind,
    /// The description of the error, with the fix if it is known.
    message: String,
}

/// All errors of a configuration, in file order. Never empty.
///
/// `Display` writes one line per error.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub struct ConfigErrors {
    errors: Vec<ConfigError>,
    /// The warnings, which may explain an error: an unset variable, for example.
    warnings: Vec<ConfigWarning>,
}

/// A warning about something in the configuration that is valid but probably unintended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigWarning {
    /// The position that the warning refers to.
    pub position: SourcePosition,
    /// The text of the warning.
    pub message: String,
}

/// A directive, or a part of one, that has no effect. A [`ConfigWarning`] at the same position
/// gives the reason.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IgnoredDirective {
    /// The name of the directive.
    pub directive: &'static str,
    /// Whether the whole directive or only a part is ignored.
    pub extent: IgnoredDirectiveExtent,
    /// The position of the ignored text.
    pub position: SourcePosition,
}

/// The extent to which a directive is ignored: wholly or in part.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IgnoredDirectiveExtent {
    /// The whole directive.
    Whole,
    /// Only one argument, property or line of the directive is ignored.
    Part,
}

/// Collects the errors and warnings found while a configuration is loaded.
#[derive(Debug, Default)]
pub struct Diagnostics {
    /// The errors, in the order in which they were found.
    errors: Vec<ConfigError>,
    /// The warnings, in the order in which they were found.
    warnings: Vec<ConfigWarning>,
    /// The number of comments found in the configuration text.
    comments: usize,
    has_stopped: bool,
    /// The directives and words that have no effect.
    pub ignored: Vec<IgnoredDirective>,
    /// The input that has been read so far, counted against its limits.
    pub budget: ConfigExpansionBudget,
    /// The secrets that [`finish`](Self::finish) redacts from the messages.
    pub secrets: ConfigSecrets,
}

/// The prefix of an error message, which follows the two forms that CoreDNS uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ConfigErrorKind {
    /// `Error during parsing: …`
    Parsing,
    /// `Syntax error: …`
    Syntax,
}

/// The number of words, bytes and zones that a configuration has expanded to so far through
/// imports, variables and address ranges. [`crate::budget`] limits them.
#[derive(Debug, Default)]
pub struct ConfigExpansionBudget {
    /// The number of words.
    pub words: usize,
    /// The size of the words in bytes.
    pub bytes: usize,
    /// The number of zones.
    pub zones: usize,
    /// The memory that the words and zones will take.
    pub memory: MemoryBudget,
}

impl ConfigError {
    /// Creates an error about the structure of the file.
    pub fn parsing(position: &SourcePosition, message: impl Into<String>) -> Self {
        Self {
            plugin: None,
            position: position.clone(),
            kind: ConfigErrorKind::Parsing,
            message: abbreviate(message.into()),
        }
    }

    /// Creates a syntax error for an unexpected token.
    pub fn syntax(token: &Token, expecting: &str, why: &str) -> Self {
        let found = if token.text == expecting {
            "end of file".to_owned()
        } else {
            format!("token '{}'", token.text)
        };
        Self {
            plugin: None,
            position: token.position.clone(),
            kind: ConfigErrorKind::Syntax,
            message: abbreviate(format!("Unexpected {found}, expecting '{expecting}'{why}")),
        }
    }

    /// Creates an error in the directive `plugin`.
    pub fn plugin(
        plugin: &'static str,
        position: &SourcePosition,
        message: impl Into<String>,
    ) -> Self {
        Self {
            plugin: Some(plugin),
            ..Self::parsing(position, message)
        }
    }

    /// Returns the position of the error.
    pub fn position(&self) -> &SourcePosition {
        &self.position
    }

    /// Returns the error message, without the position.
    pub fn message(&self) -> &str {
        &self.message
    }

    /// Returns the directive that contains the error, or `None` for an error in the file's
    /// structure.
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

impl ConfigErrors {
    /// Iterates over the errors, in file order.
    pub fn iter(&self) -> impl Iterator<Item = &ConfigError> {
        self.errors.iter()
    }

    /// Returns the warnings found along with the errors, in file order.
    pub fn warnings(&self) -> &[ConfigWarning] {
        &self.warnings
    }

    /// Returns the error with every secret removed from its message.
    pub fn redacted(mut self, secrets: &ConfigSecrets) -> Self {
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

impl fmt::Display for ConfigWarning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} - Warning: {}", self.position, self.message)
    }
}

impl Diagnostics {
    /// Records an error, unless it is a duplicate or no more errors are accepted.
    pub fn error(&mut self, error: ConfigError) {
        if self.accepts_errors() && !self.errors.contains(&error) {
            self.errors.push(error);
        }
    }

    /// Records a warning, unless it is a duplicate or the limit is reached.
    pub fn warn(&mut self, position: &SourcePosition, message: impl Into<String>) {
        let warning = ConfigWarning {
            position: position.clone(),
            message: abbreviate(message.into()),
        };
        if self.warnings.len() < MAX_DIAGNOSTICS && !self.warnings.contains(&warning) {
            self.warnings.push(warning);
        }
    }

    /// Warns that a directive, or a part of it, has no effect.
    pub fn warn_ignored(
        &mut self,
        directive: &'static str,
        extent: IgnoredDirectiveExtent,
        position: &SourcePosition,
        message: impl Into<String>,
    ) {
        self.warn(position, message);
        if self.ignored.len() < MAX_DIAGNOSTICS
            && self.ignored.iter().all(|known| known.position != *position)
        {
            self.ignored.push(IgnoredDirective {
                directive,
                extent,
                position: position.clone(),
            });
        }
    }

    /// Records the error for an exceeded configuration size limit, and stops loading. Later errors
    /// would only follow from this one, and are dropped.
    pub fn stop(&mut self, error: ConfigError) {
        if !std::mem::replace(&mut self.has_stopped, true) {
            self.errors.push(error);
        }
    }

    /// Returns whether loading has stopped because the configuration exceeded a size limit.
    pub fn has_stopped(&self) -> bool {
        self.has_stopped
    }

    /// Returns whether a further error would be reported.
    pub fn accepts_errors(&self) -> bool {
        self.errors.len() < MAX_DIAGNOSTICS && !self.has_stopped
    }

    /// Returns the value of `result`, or records its error and returns `None`.
    pub fn ok_or_record<T>(&mut self, result: Result<T, ConfigError>) -> Option<T> {
        result.map_err(|error| self.error(error)).ok()
    }

    /// Adds to the number of comments found in the configuration. Converting it to another format
    /// would lose them.
    pub fn count_comments(&mut self, count: usize) {
        self.comments += count;
    }

    /// Returns the number of comments found in the configuration so far.
    pub fn comments(&self) -> usize {
        self.comments
    }

    /// Returns whether any error has been recorded.
    pub fn has_errors(&self) -> bool {
        !self.errors.is_empty()
    }

    /// Returns `value` and the warnings, or all errors if there are any. Diagnostics are sorted by
    /// position and redacted.
    pub fn finish<T>(mut self, value: T) -> Result<(T, Vec<ConfigWarning>), ConfigErrors> {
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

    /// Iterates over the positions of all errors and then all warnings.
    fn positions(&self) -> impl Iterator<Item = &SourcePosition> {
        let errors = self.errors.iter().map(|error| &error.position);
        let warnings = self.warnings.iter().map(|warning| &warning.position);
        errors.chain(warnings)
    }
}

/// The maximum number of errors, and of warnings, that are reported. A file that is not a
/// configuration at all would otherwise fill the screen.
const MAX_DIAGNOSTICS: usize = 100;
