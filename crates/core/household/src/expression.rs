//! The regular expressions of rules and lists.

mod syntax;

use std::hash::{Hash, Hasher};

use regex::bytes::{RegexSet, RegexSetBuilder};

pub use self::syntax::ExpressionSyntax;

/// A regular expression that matches a name without its final dot, in any letter case.
///
/// Two expressions are equal if they differ only in what Go's syntax lets people leave unescaped.
/// A stored one keeps its spelling, because that is a part of its key.
#[derive(Clone, Debug)]
pub struct Expression {
    text: Box<str>,
    /// The spelling that the `regex` crate gets, if that differs.
    translated: Option<Box<str>>,
}

/// The reason why a text cannot be the regular expression of a new rule.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ExpressionError {
    /// The text exceeds [`MAX_EXPRESSION_BYTES`].
    #[error("a regular expression can have {MAX_EXPRESSION_BYTES} bytes: split it")]
    TooLong,
    /// The expression has white space, or matches only addresses.
    #[error("no name matches this, because names have no spaces or colons and are not addresses")]
    MatchesNoName,
    /// The expression requires a dot at the end.
    #[error("names are matched without their final dot: remove it")]
    FinalDot,
    /// The expression has a character that is not ASCII.
    #[error("names with other letters than a to z are matched in their xn-- form: write that")]
    NotAscii,
    /// The expression has one of Pi-hole's options, such as `;querytype=A`.
    #[error("Pi-hole's extensions are not supported: remove the part from the semicolon on")]
    PiHoleOption,
    /// The expression has the mistake that this text names.
    #[error(r"{0}: write a regular expression such as /^ads?\./")]
    Invalid(String),
}

/// The maximum length of the regular expression of a new rule.
pub const MAX_EXPRESSION_BYTES: usize = 500;

/// The size limit of all compiled regular expressions of a list, and of each thread's cache.
pub const MAX_AUTOMATON_BYTES: usize = 1 << 20;

/// The size limit of one compiled regular expression, which also bounds the time to compile it.
const MAX_COMPILED_BYTES: usize = 64 << 10;

/// The memory of a compiled expression without its states.
const EXPRESSION_BYTES: usize = 1_000;

/// The memory of a state, in both directions and with its share of the caches of queries.
const STATE_BYTES: usize = 160;

const MAX_NESTING: u32 = 32;

impl Expression {
    /// Parses and checks the expression of a new rule.
    ///
    /// # Errors
    ///
    /// See [`ExpressionError`].
    pub fn parse(text: &str) -> Result<Self, ExpressionError> {
        let invalid = |cause: &str| ExpressionError::Invalid(cause.to_owned());
        let expression = Self::unchecked(&from_go_syntax(text));
        if text.is_empty() || expression.text.is_empty() {
            return Err(invalid("the expression is empty"));
        } else if text.len() > MAX_EXPRESSION_BYTES {
            return Err(ExpressionError::TooLong);
        } else if text
            .contains(|character: char| character.is_whitespace() || character.is_control())
        {
            return Err(ExpressionError::MatchesNoName);
        }
        let syntax = expression.syntax()?;
        if !text.is_ascii() {
            Err(ExpressionError::NotAscii)
        } else if syntax.suffix().ends_with('.') {
            Err(ExpressionError::FinalDot)
        } else if syntax.has_pi_hole_option() {
            Err(ExpressionError::PiHoleOption)
        } else if syntax.matches_only_addresses() {
            Err(ExpressionError::MatchesNoName)
        } else if expression.compile().is_none() {
            Err(invalid("the expression is too complex"))
        } else {
            Ok(expression)
        }
    }

    /// Takes a text as it is: that of a stored rule, of a search for one, or of a line in a list.
    pub fn unchecked(text: &str) -> Self {
        let translated = Some(from_go_syntax(text)).filter(|translated| translated != text);
        Self {
            text: text.into(),
            translated: translated.map(Into::into),
        }
    }

    /// Returns the expression that matches every name.
    pub fn everything() -> Self {
        Self::unchecked(".")
    }

    /// Returns the text as it is stored.
    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// Returns the text in the syntax of the `regex` crate.
    pub fn pattern(&self) -> &str {
        self.translated.as_ref().unwrap_or(&self.text)
    }

    /// Parses the expression, to inspect what it matches.
    ///
    /// # Errors
    ///
    /// Fails if its syntax is invalid.
    pub fn syntax(&self) -> Result<ExpressionSyntax, ExpressionError> {
        ExpressionSyntax::parse(self.pattern())
    }

    /// Estimates the memory of the expression in the index of rules, where queries use it.
    pub fn memory(&self) -> usize {
        EXPRESSION_BYTES + STATE_BYTES * self.syntax().map_or(0, |syntax| syntax.state_count())
    }

    /// Compiles the expression, unless it is invalid or too complex.
    pub fn compile(&self) -> Option<RegexSet> {
        compile_one(self.pattern())
    }
}

impl PartialEq for Expression {
    fn eq(&self, other: &Self) -> bool {
        self.pattern() == other.pattern()
    }
}

impl Eq for Expression {}

impl Hash for Expression {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.pattern().hash(state);
    }
}

/// Compiles the [pattern](Expression::pattern) of one expression, unless it is invalid or too complex.
pub fn compile_one(pattern: &str) -> Option<RegexSet> {
    compile([pattern], MAX_COMPILED_BYTES).ok()
}

/// Compiles the [patterns](Expression::pattern) of several expressions.
///
/// # Errors
///
/// Fails if one is invalid, or if they need more than `size_limit` bytes together.
pub fn compile(
    patterns: impl IntoIterator<Item = impl AsRef<str>>,
    size_limit: usize,
) -> Result<RegexSet, regex::Error> {
    RegexSetBuilder::new(patterns)
        .unicode(false)
        .case_insensitive(true)
        .nest_limit(MAX_NESTING)
        .size_limit(size_limit)
        .dfa_size_limit(MAX_AUTOMATON_BYTES)
        .build()
}

/// Translates what Go accepts and the `regex` crate does not: `\Q...\E`, and a hyphen after a class
/// as in `[\w-.]`. The result is shown and stored as the key of a rule, so the translator for
/// Corefiles, which rewrites much more, cannot take its place.
fn from_go_syntax(text: &str) -> String {
    let mut translated = String::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once('\\') {
        let mut characters = after.chars();
        let escaped = characters.next();
        translated.push_str(before);
        rest = characters.as_str();
        if escaped == Some('Q') {
            let (literal, after) = rest.split_once(r"\E").unwrap_or((rest, ""));
            translated.push_str(&regex::escape(literal));
            rest = after;
            continue;
        }
        translated.push('\\');
        translated.extend(escaped);
        if matches!(escaped, Some('w' | 'd' | 's')) && rest.starts_with('-') {
            translated.push('\\');
        }
    }
    translated + rest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_spellings_are_equal_and_each_keeps_its_text() {
        let stored = Expression::unchecked(r"^[\w-]+$");
        let typed = Expression::parse(r"^[\w-]+$").unwrap();
        assert_eq!(stored, typed);
        assert_eq!(
            [stored.as_str(), typed.as_str()],
            [r"^[\w-]+$", r"^[\w\-]+$"]
        );
    }

    #[test]
    fn a_mistake_is_named() {
        for (text, cause) in [
            ("ad(s", "unclosed group"),
            (r"\Q\E", "empty"),
            ("a b", "no spaces"),
            (r"^a\.test\.$", "final dot"),
            ("bücher", "xn--"),
            ("^fe80:", "not addresses"),
            ("ads;querytype=A", "Pi-hole"),
            ("(a{200}){200}", "too complex"),
            (&"a".repeat(501), "500 bytes"),
        ] {
            let error = Expression::parse(text).unwrap_err().to_string();
            assert!(error.contains(cause), "{text}: {error}");
        }
    }
}
