//! Limits on a TOML text, which apply before the `toml` crate builds its tables.

use portolan_memory::{NotEnoughMemory, ensure_room};
use toml_parser::Source;
use toml_parser::lexer::TokenKind;

/// The reason why a TOML text is not parsed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TomlSizeError {
    /// The text exceeds a limit.
    #[error("more than {MAX_TOKENS} tokens, or {MAX_TABLES} tables and arrays: split the file")]
    TooComplex,
    /// Its tables would not fit into the memory limit.
    #[error(transparent)]
    Memory(#[from] NotEnoughMemory),
}

const MAX_TOKENS: usize = 2_000_000;

const MAX_TABLES: usize = 100_000;

/// The memory that parsing takes for a token. White space counts as one.
const TOKEN_BYTES: usize = 150;

/// The memory that parsing takes for a table, however few entries it has.
const TABLE_BYTES: usize = 2_000;

/// Checks that `text` can be parsed within the limits. The `toml` crate itself limits the nesting.
///
/// # Errors
///
/// See [`TomlSizeError`].
pub fn check_size(text: &str) -> Result<(), TomlSizeError> {
    let mut tokens = 0;
    let mut tables = 0;
    for token in Source::new(text).lex() {
        tokens += 1;
        // A dotted key makes a table for each dot.
        tables += usize::from(matches!(
            token.kind(),
            TokenKind::Dot | TokenKind::LeftCurlyBracket | TokenKind::LeftSquareBracket
        ));
        if tokens > MAX_TOKENS || tables > MAX_TABLES {
            return Err(TomlSizeError::TooComplex);
        }
    }
    Ok(ensure_room(
        text.len() + tokens * TOKEN_BYTES + tables * TABLE_BYTES,
    )?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn brackets_count_as_tables_unless_they_are_in_a_string() {
        let tables = "{},".repeat(MAX_TABLES);
        assert_eq!(
            check_size(&format!("a = [{tables}]")),
            Err(TomlSizeError::TooComplex)
        );
        assert_eq!(check_size(&format!("a = '{tables}'")), Ok(()));
    }
}
