//! Regular expressions in a configuration.

use regex::Regex;

use crate::diagnostic::ConfigError;
use crate::token::Token;
use crate::words::ArgumentCursor;

/// Compiles a word as a regular expression.
///
/// A configuration keeps the text of the result rather than the word: where Go reads the word
/// differently from the `regex` crate, that text is its translation.
pub(crate) fn compile(words: &ArgumentCursor<'_>, pattern: &Token) -> Result<Regex, ConfigError> {
    portolan_expression::compile_regex(&pattern.text).map_err(|reason| {
        let message = format!("error parsing regexp: {reason}: `{}`", pattern.text);
        words.error_at(pattern, message)
    })
}
