//! Regular expressions in a configuration.

use regex::Regex;

use crate::diagnostic::ConfigError;
use crate::token::Token;
use crate::words::ArgumentCursor;

/// Compiles a token as a regular expression.
///
/// Callers store the text of the compiled expression rather than the token, because syntax that
/// differs between Go and the `regex` crate is translated in it.
pub fn compile(words: &ArgumentCursor<'_>, pattern: &Token) -> Result<Regex, ConfigError> {
    portolan_expression::compile_regex(&pattern.text).map_err(|reason| {
        let message = format!("error parsing regexp: {reason}: `{}`", pattern.text);
        words.error_at(pattern, message)
    })
}
