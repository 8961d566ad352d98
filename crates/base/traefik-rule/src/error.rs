//! Errors and limits of the rule parser.

/// The error for a malformed router rule. Traefik would reject the rule too.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum RuleError {
    /// The rule is longer than [`MAX_RULE`].
    #[error("longer than {MAX_RULE} bytes")]
    TooLong,
    /// Parentheses are nested more than [`MAX_DEPTH`] levels deep.
    #[error("parentheses are nested more than {MAX_DEPTH} levels deep")]
    TooDeep,
    /// An invalid character outside of quotes.
    #[error("unexpected character {0:?}")]
    Character(char),
    /// A string in single quotes.
    #[error("names must be enclosed in backticks or double quotes, not single quotes")]
    SingleQuote,
    /// A string has no closing quote.
    #[error("a quote is not closed")]
    OpenQuote,
    /// A matcher or an opening parenthesis was expected.
    #[error("a matcher such as Host(`example.org`) is missing")]
    NoMatcher,
    /// A matcher name is not followed by parentheses.
    #[error("a matcher has no parentheses")]
    NoArguments,
    /// A matcher's arguments are not comma-separated strings.
    #[error("the arguments of a matcher must be enclosed in backticks or double quotes")]
    BadArguments,
    /// A host matcher has no arguments.
    #[error("a host matcher contains no name")]
    NoName,
    /// Two operands have no operator between them.
    #[error("'&&' or '||' is missing")]
    NoOperator,
    /// A closing parenthesis has no matching opening one.
    #[error("a closing parenthesis has no opening one")]
    StrayClose,
    /// A parenthesis is not closed.
    #[error("a parenthesis is not closed")]
    OpenGroup,
}

/// Maximum length of a rule in bytes.
pub const MAX_RULE: usize = 64 * 1024;

/// Maximum nesting depth of parentheses.
pub const MAX_DEPTH: usize = 256;
