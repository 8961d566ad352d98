//! What makes a text no rule.

/// Why a text is not a rule. Traefik would not take it either.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum RuleError {
    /// It is longer than [`MAX_RULE`].
    #[error("longer than {MAX_RULE} bytes")]
    TooLong,
    /// More than [`MAX_DEPTH`] groups are in one another.
    #[error("parentheses are nested more than {MAX_DEPTH} levels deep")]
    TooDeep,
    /// A character that no rule has outside of quotes.
    #[error("unexpected character {0:?}")]
    Character(char),
    /// A text within single quotes.
    #[error("names must be enclosed in backticks or double quotes, not single quotes")]
    SingleQuote,
    /// A text does not end.
    #[error("a quote is not closed")]
    OpenQuote,
    /// A matcher or a group has to follow.
    #[error("a matcher such as Host(`example.org`) is missing")]
    NoMatcher,
    /// A word is not followed by its parentheses.
    #[error("a matcher has no parentheses")]
    NoArguments,
    /// Something else than texts and commas stands between parentheses.
    #[error("the arguments of a matcher must be enclosed in backticks or double quotes")]
    BadArguments,
    /// A matcher of names has none.
    #[error("a host matcher contains no name")]
    NoName,
    /// Two operands follow one another.
    #[error("'&&' or '||' is missing")]
    NoOperator,
    /// A parenthesis closes nothing.
    #[error("a closing parenthesis has no opening one")]
    StrayClose,
    /// A parenthesis is not closed.
    #[error("a parenthesis is not closed")]
    OpenGroup,
}

/// Longest rule that is read, in octets.
pub const MAX_RULE: usize = 64 * 1024;

/// How many groups may be in one another.
pub const MAX_DEPTH: usize = 256;
