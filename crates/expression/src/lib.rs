//! Conditions on queries, in the language that CoreDNS's `view` has them in.
//!
//! ```text
//! incidr(client_ip(), '10.0.0.0/8') && type() not in ['MX', 'TXT']
//! ```
//!
//! It is the part of the language (expr-lang) that is about queries: there is no
//! arithmetic, and there are no variables. A text is checked when it is read, and each
//! value has one type, so that a condition always has an outcome: there is nothing that
//! could fail when a query comes. A text that a fact is compared with is read as the fact is
//! written: `name() == 'Example.org'` is about `example.org.`.
//!
//! Regular expressions, address ranges and record types are read here for other directives too,
//! so that they mean the same throughout a configuration.

#![forbid(unsafe_code)]

mod compare;
mod condition;
mod go_regex;
mod lexer;
mod parser;
mod property;
mod range;
mod record_type;
mod regex_budget;

use condition::QueryCondition;

pub use go_regex::compile_regex;
pub use property::ExpressionInput;
pub use range::parse_range;
pub use record_type::record_type;
pub use regex_budget::with_regex_budget;

/// A condition on queries.
#[derive(Clone, Debug)]
pub struct Expression(QueryCondition);

/// Why a text is no condition.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{what}")]
pub struct ExpressionError {
    /// How many characters come before the mistake.
    pub at: usize,
    /// What is wrong, and what to write.
    pub what: String,
}

/// A part of a condition that is valid, but probably a mistake.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExpressionWarning {
    /// How many characters come before it.
    pub at: usize,
    /// How it is read, and what to write instead.
    pub what: String,
}

// === impl Expression ===

impl Expression {
    /// Reads a condition.
    ///
    /// # Errors
    ///
    /// The first mistake.
    pub fn parse(text: &str) -> Result<Self, ExpressionError> {
        Self::parse_with_warnings(text).map(|(expression, _)| expression)
    }

    /// Reads a condition, and returns the warnings about it as well.
    ///
    /// # Errors
    ///
    /// The first mistake.
    pub fn parse_with_warnings(
        text: &str,
    ) -> Result<(Self, Vec<ExpressionWarning>), ExpressionError> {
        parser::parse(text).map(|(condition, warnings)| (Self(condition), warnings))
    }

    /// Whether it is true of a query.
    pub fn holds(&self, facts: &ExpressionInput<'_>) -> bool {
        self.0.holds(facts)
    }
}

/// How deep conditions may be in one another.
pub const MAX_DEPTH: usize = 64;

#[cfg(test)]
mod tests;
