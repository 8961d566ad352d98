//! The `errors` directive: logs failed queries.

use std::time::Duration;

use portolan_corefile::diagnostic::ConfigError;
use portolan_corefile::form::{ArgumentSyntax, DirectiveSyntax, PropertySyntax};
use portolan_corefile::pattern;
use portolan_corefile::position::Located;
use portolan_corefile::scope::DirectiveParseContext;
use portolan_corefile::token::{RawDirective, Token};
use portolan_corefile::words::ArgumentCursor;
pub use portolan_telemetry::errors::LogLevel;

pub(crate) const FORM: DirectiveSyntax = DirectiveSyntax::new("errors [stdout]").properties(&[
    PropertySyntax::flag("stacktrace"),
    PropertySyntax::tables(
        "consolidate DURATION REGEXP [warning|error|info|debug] [show_first]",
        &[
            ArgumentSyntax::word("period"),
            ArgumentSyntax::word("pattern"),
            ArgumentSyntax::word("level"),
            ArgumentSyntax::flag("show-first"),
        ],
    ),
]);

/// The settings of the `errors` directive, which logs failed queries.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct ErrorLogSettings {
    /// Whether a panic is logged with its stack.
    pub stacktrace: bool,
    /// The rules for errors that are counted instead of logged individually. The first one whose
    /// pattern matches applies.
    pub consolidate: Vec<Located<ErrorConsolidationRule>>,
}

/// A `consolidate` rule: matching errors are counted and logged as one report per period.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ErrorConsolidationRule {
    /// The time over which errors are counted before they are reported.
    pub period: Duration,
    /// The regular expression that selects the errors: already validated, and at most 10000
    /// characters.
    pub pattern: String,
    /// The log level of the report. Default error.
    pub level: LogLevel,
    /// Whether the first error of a period is logged as well.
    pub show_first: bool,
}

pub(crate) fn note(_: &ErrorLogSettings) -> String {
    "logs failed queries".to_owned()
}

pub(crate) fn setup(
    scope: &mut DirectiveParseContext<'_>,
    written: &[&RawDirective],
) -> Option<Located<ErrorLogSettings>> {
    let directive = scope.once(written)?;
    let arguments = read_arguments(&mut ArgumentCursor::arguments(scope.plugin, directive));
    scope.sink.ok_or_record(arguments);
    let mut log = ErrorLogSettings::default();
    scope.properties(directive, |words, scope| {
        match words.current().text.as_str() {
            "stacktrace" => {
                log.stacktrace = true;
                Ok(())
            }
            "consolidate" => {
                let position = words.current().position.clone();
                log.consolidate
                    .push(Located::new(read_consolidate(words, scope)?, &position));
                Ok(())
            }
            _ => Err(words.unknown_property()),
        }
    });
    Some(Located::new(log, &directive.name.position))
}

/// Parses `[stdout]`.
fn read_arguments(words: &mut ArgumentCursor<'_>) -> Result<(), ConfigError> {
    if let Some(token) = words.take() {
        words.end()?;
        if token.text != "stdout" {
            return Err(words.error(format!("invalid log file: {}", token.text)));
        }
    }
    Ok(())
}

/// Parses `DURATION REGEXP [LEVEL] [show_first]`.
fn read_consolidate(
    words: &mut ArgumentCursor<'_>,
    scope: &mut DirectiveParseContext<'_>,
) -> Result<ErrorConsolidationRule, ConfigError> {
    let [period, pattern, options @ ..] = words.rest() else {
        return Err(words.argument_error());
    };
    let mut consolidate = ErrorConsolidationRule {
        period: scope.duration_or_zero(words, period)?,
        pattern: read_pattern(words, pattern)?,
        level: LogLevel::default(),
        show_first: false,
    };
    let mut has_level = false;
    for option in options {
        let level = match option.text.as_str() {
            "warning" => LogLevel::Warning,
            "error" => LogLevel::Error,
            "info" => LogLevel::Info,
            "debug" => LogLevel::Debug,
            "show_first" if consolidate.show_first => return Err(words.argument_error()),
            "show_first" => {
                consolidate.show_first = true;
                continue;
            }
            other => {
                return Err(words.error_at(
                    option,
                    format!(
                        "unknown option in consolidate: {other} (quote a pattern that contains \
                         spaces)"
                    ),
                ));
            }
        };
        if has_level {
            return Err(words.error_at(option, "multiple log levels specified in consolidate"));
        }
        if consolidate.show_first {
            return Err(words.error_at(
                option,
                "log level must come before show_first in consolidate",
            ));
        }
        has_level = true;
        consolidate.level = level;
    }
    Ok(consolidate)
}

/// Validates the length and syntax of a pattern, and returns its text.
fn read_pattern(words: &ArgumentCursor<'_>, pattern: &Token) -> Result<String, ConfigError> {
    let length = pattern.text.chars().count();
    if length > MAX_PATTERN {
        return Err(words.error_at(
            pattern,
            format!("consolidate pattern of {length} characters is longer than {MAX_PATTERN}"),
        ));
    }
    // The log quotes the pattern as it was written.
    pattern::compile(words, pattern).map(|_| pattern.text.clone())
}

/// The maximum length of a pattern, in characters.
const MAX_PATTERN: usize = 10_000;
