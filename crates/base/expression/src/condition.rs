//! The compiled form of a condition, and its evaluation.

use std::borrow::Cow;
use std::cmp::Ordering;
use std::net::IpAddr;

use ipnet::IpNet;
use regex::Regex;

use crate::ExpressionInput;
use crate::property::{ConnectionSide, NumberQueryProperty, TextQueryProperty};

/// A compiled boolean expression over the properties of a query.
#[derive(Clone, Debug)]
pub(crate) enum QueryCondition {
    /// A condition that is always true or always false.
    Always(bool),
    /// `do()`: the query has the DO bit set.
    DnssecOk,
    /// Logical negation: `!`.
    Not(Box<Self>),
    /// `&&`: true if all of the conditions are true.
    All(Vec<Self>),
    /// `||`: true if any of the conditions is true.
    Any(Vec<Self>),
    /// `==` between two conditions.
    Same(Box<Self>, Box<Self>),
    /// `incidr()`: true if the client or server address is within the network.
    InNetwork(ConnectionSide, IpNet),
    /// A comparison of two string operands.
    Texts(TextOperand, ComparisonOp, TextOperand),
    /// A comparison of two integer operands.
    Numbers(NumberOperand, ComparisonOp, NumberOperand),
    /// `matches`: searches a string for a regular expression.
    Matches(TextOperand, Regex),
    /// `contains`, `startsWith` or `endsWith`.
    Substring(TextOperand, SubstringPosition, TextOperand),
}

/// A string operand of a comparison: a literal or a query property.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum TextOperand {
    Literal(String),
    Property(TextQueryProperty),
}

/// An integer operand of a comparison: a literal or a query property.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NumberOperand {
    Literal(i64),
    Property(NumberQueryProperty),
}

/// A comparison operator, such as `==` or `<`.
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

/// The position at which a substring must occur: start, end or anywhere.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SubstringPosition {
    /// `startsWith`
    Start,
    /// `endsWith`
    End,
    /// `contains`
    Anywhere,
}

impl QueryCondition {
    /// Returns networks outside of which the condition is false for every client, if it has any.
    pub(crate) fn client_networks(&self) -> Option<Vec<IpNet>> {
        const CLIENT: TextQueryProperty = TextQueryProperty::Address(ConnectionSide::Client);
        match self {
            Self::InNetwork(ConnectionSide::Client, network) => Some(vec![*network]),
            Self::Texts(
                TextOperand::Property(CLIENT),
                ComparisonOp::Equal,
                TextOperand::Literal(text),
            ) => Some(vec![text.parse::<IpAddr>().ok()?.into()]),
            Self::All(conditions) => conditions.iter().find_map(Self::client_networks),
            Self::Any(conditions) => conditions
                .iter()
                .map(Self::client_networks)
                .collect::<Option<Vec<_>>>()
                .map(|networks| networks.concat()),
            _ => None,
        }
    }

    /// Evaluates the condition for a query.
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
                let text = text.evaluate(input);
                let part = part.evaluate(input);
                match position {
                    SubstringPosition::Start => text.starts_with(&*part),
                    SubstringPosition::End => text.ends_with(&*part),
                    SubstringPosition::Anywhere => text.contains(&*part),
                }
            }
        }
    }
}

impl TextOperand {
    /// Returns the operand's value for a query.
    fn evaluate(&self, input: &ExpressionInput<'_>) -> Cow<'_, str> {
        match self {
            Self::Literal(text) => text.into(),
            Self::Property(fact) => input.text(*fact),
        }
    }
}

impl NumberOperand {
    /// Returns the operand's value for a query.
    fn evaluate(self, input: &ExpressionInput<'_>) -> i64 {
        match self {
            Self::Literal(number) => number,
            Self::Property(fact) => input.number(fact),
        }
    }
}

impl ComparisonOp {
    /// Returns whether an ordering satisfies this operator.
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
