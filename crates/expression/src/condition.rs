//! Conditions as they are evaluated.

use std::borrow::Cow;
use std::cmp::Ordering;

use ipnet::IpNet;
use regex::Regex;

use crate::ExpressionInput;
use crate::property::ConnectionSide;
use crate::property::NumberProperty;
use crate::property::TextProperty;

/// What is true or false of a query.
#[derive(Clone, Debug)]
pub(crate) enum QueryCondition {
    /// Always true, or never.
    Always(bool),
    /// `do()`: the client wants signatures.
    DnssecOk,
    /// `!`
    Not(Box<Self>),
    /// `&&`
    All(Vec<Self>),
    /// `||`
    Any(Vec<Self>),
    /// Whether two are both true, or neither is.
    Same(Box<Self>, Box<Self>),
    /// `incidr()`
    InNetwork(ConnectionSide, IpNet),
    /// Compares texts.
    Texts(TextOperand, ComparisonOp, TextOperand),
    /// Compares numbers.
    Numbers(NumberOperand, ComparisonOp, NumberOperand),
    /// Looks for a pattern in a text.
    Matches(TextOperand, Regex),
    /// Looks for a text in another one.
    Substring(TextOperand, MatchPosition, TextOperand),
}

/// A text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum TextOperand {
    /// One that is written in the condition.
    Literal(String),
    /// One that the query has.
    Property(TextProperty),
}

/// A number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NumberOperand {
    /// One that is written in the condition.
    Literal(i64),
    /// One that the query has.
    Property(NumberProperty),
}

/// How two values are compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ComparisonOp {
    /// `==`
    Equal,
    /// `!=`
    Unequal,
    /// `<`
    Less,
    /// `<=`
    AtMost,
    /// `>`
    More,
    /// `>=`
    AtLeast,
}

/// Where in a text another one stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MatchPosition {
    /// `startsWith`
    Start,
    /// `endsWith`
    End,
    /// `contains`
    Anywhere,
}

// === impl Condition ===

impl QueryCondition {
    /// Whether it is true of a query.
    pub(crate) fn holds(&self, input: &ExpressionInput<'_>) -> bool {
        match self {
            Self::Always(outcome) => *outcome,
            Self::DnssecOk => input.query.dnssec_ok(),
            Self::Not(one) => !one.holds(input),
            Self::All(conditions) => conditions.iter().all(|one| one.holds(input)),
            Self::Any(conditions) => conditions.iter().any(|one| one.holds(input)),
            Self::Same(one, other) => one.holds(input) == other.holds(input),
            Self::InNetwork(end, network) => network.contains(&input.address(*end)),
            Self::Texts(one, relation, other) => {
                relation.holds(one.evaluate(input).cmp(&other.evaluate(input)))
            }
            Self::Numbers(one, relation, other) => {
                relation.holds(one.evaluate(input).cmp(&other.evaluate(input)))
            }
            Self::Matches(text, pattern) => pattern.is_match(&text.evaluate(input)),
            Self::Substring(text, position, part) => {
                let (text, part) = (text.evaluate(input), part.evaluate(input));
                match position {
                    MatchPosition::Start => text.starts_with(&*part),
                    MatchPosition::End => text.ends_with(&*part),
                    MatchPosition::Anywhere => text.contains(&*part),
                }
            }
        }
    }
}

// === impl Text ===

impl TextOperand {
    /// What it is for a query.
    fn evaluate(&self, input: &ExpressionInput<'_>) -> Cow<'_, str> {
        match self {
            Self::Literal(text) => text.into(),
            Self::Property(fact) => input.text(*fact),
        }
    }
}

// === impl Number ===

impl NumberOperand {
    /// What it is for a query.
    fn evaluate(self, input: &ExpressionInput<'_>) -> i64 {
        match self {
            Self::Literal(number) => number,
            Self::Property(fact) => input.number(fact),
        }
    }
}

// === impl Relation ===

impl ComparisonOp {
    /// Whether two values that compare so are in this relation.
    fn holds(self, ordering: Ordering) -> bool {
        match self {
            Self::Equal => ordering.is_eq(),
            Self::Unequal => ordering.is_ne(),
            Self::Less => ordering.is_lt(),
            Self::AtMost => ordering.is_le(),
            Self::More => ordering.is_gt(),
            Self::AtLeast => ordering.is_ge(),
        }
    }
}
